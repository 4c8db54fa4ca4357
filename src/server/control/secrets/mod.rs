//! The keys that a subcluster's secrets are encrypted to, and access to the plaintexts.

mod node_reads;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ecconfigd_api::{
    AuditAction, ErrorCode, Problem, SecretComparisonRequest, SecretKeyStatus, SecretsRequest,
};
use ecconfigd_base::message::Message;
use ecconfigd_base::print::printable;
use ecconfigd_changes::active_settings;
use ecconfigd_changes::prepare::OverlaidSecrets;
use ecconfigd_changes::proposals::Review;
use ecconfigd_changes::secrets;
use ecconfigd_changes::secrets::{
    LiveSecret, PossibleCopies, RevisionSecrets, SubclusterKeys, check_existing_links,
};
use ecconfigd_git::diff::Diff;
use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_policy::access::{self, Action};
use ecconfigd_replication::{Freshness, Keyring};
use ecconfigd_repository as repository;
use ecconfigd_repository::{Quarantine, Subcluster};
use ecconfigd_state::{AuditEvent, Command, Credential, Rejection, SecretKeyRecord};
use tokio::runtime::Handle;

use self::node_reads::NodeRead;
pub(crate) use self::node_reads::SecretReads;
use crate::limits::MAX_SECRET_KEYS;
use crate::push::Push;
use crate::subclusters::{Administrator, PickPurpose};
use crate::{App, Caller, Error};

/// How many times the destruction of a key is attempted when it races with commits.
const MAX_ATTEMPTS: usize = 5;
/// Maximum number of copied secrets that one audit record names.
const MAX_AUDITED_PATHS: usize = 50;

/// Looks up a subcluster once this member has all acknowledged changes. A member that is behind could lack a key or a
/// revision, or have authorized the request with a revoked node key or outdated rules.
async fn current(
    app: &Arc<App>,
    caller: &Caller,
    name: &str,
    action: Action<'_>,
) -> Result<Arc<Subcluster>, Error> {
    Keyring::of(&app.log).catch_up().await?;
    authorized(app, caller, name, action).await
}

/// Looks up a subcluster, if the caller is still authorized by what this member knows now.
async fn authorized(
    app: &Arc<App>,
    caller: &Caller,
    name: &str,
    action: Action<'_>,
) -> Result<Arc<Subcluster>, Error> {
    caller.check_revocation(app)?;
    caller.authorize(app, action).await?;
    Ok(app.store.get(name)?)
}

fn keys_of(app: &App, subcluster: &Subcluster) -> Vec<(String, SecretKeyRecord)> {
    app.log.state().secret_keys.of(subcluster.name().as_str())
}

fn no_key(subcluster: &Subcluster) -> Error {
    let name = subcluster.name();
    let message = Message::new(format!("subcluster {name} has no key for secrets"))
        .hint("to create one, run `eccfg secret add FILE`");
    Problem::new(ErrorCode::NoSecretKey, message).into()
}

/// The recipient of a subcluster's current key.
///
/// # Errors
/// `no-secret-key` if it has none. Also fails without a quorum.
pub async fn recipient(app: &Arc<App>, caller: &Caller, name: String) -> Result<String, Error> {
    let subcluster = current(app, caller, &name, Action::ReadSecretKeys).await?;
    let current = keys_of(app, &subcluster).into_iter().next();
    current.map(|(recipient, _)| recipient).ok_or_else(|| no_key(&subcluster))
}

/// The keys of a subcluster, the current one first.
///
/// # Errors
/// If the subcluster does not exist or cannot be read, or there is no quorum.
pub async fn list_keys(
    app: &Arc<App>,
    caller: &Caller,
    name: String,
) -> Result<Vec<SecretKeyStatus>, Error> {
    let subcluster = current(app, caller, &name, Action::ReadFiles(&name)).await?;
    let worker = app.clone();
    let list = move || {
        let keys = keys_of(&worker, &subcluster);
        let mut needed = match keys.len() {
            ..=1 => BTreeMap::new(),
            _ => needed_keys(&worker, &subcluster)?,
        };
        let mut statuses = Vec::new();
        for (recipient, SecretKeyRecord { by, when, .. }) in keys {
            // The current key cannot be destroyed, whether or not a secret needs it.
            let is_current = statuses.is_empty();
            let needed_by = if is_current { None } else { needed.remove(&recipient) };
            statuses.push(SecretKeyStatus { recipient, by, when, needed_by });
        }
        Ok(statuses)
    };
    // This may decrypt every secret, which must not delay the reads of nodes.
    app.pools.views.run_for(caller, list).await?
}

/// Creates a new current key, provided that `replaces` is the recipient of the current one.
///
/// # Errors
/// `secret-key-changed` if another key is current, and `invalid-secret` if a first key would turn ordinary files into
/// secrets. Also fails if there are too many keys, or the change cannot be committed.
pub async fn create_key(
    app: &Arc<App>,
    caller: &Caller,
    name: String,
    replaces: Option<String>,
) -> Result<SecretKeyStatus, Error> {
    let subcluster = app.store.get(&name)?;
    let worker = app.clone();
    let author = caller.submitter();
    let submission = caller.submission();
    let create = move || {
        let name = subcluster.name().as_str();
        let keys = keys_of(&worker, &subcluster);
        if keys.first().map(|(recipient, _)| recipient) != replaces.as_ref() {
            return Err(Error::RejectedCommand(Rejection::StaleSecretKeys(name.into())));
        }
        if keys.len() >= MAX_SECRET_KEYS {
            let message = Message::new(format!(
                "subcluster {name} has reached the limit of {MAX_SECRET_KEYS} keys for secrets"
            ))
            .hint("to find an old key that can be destroyed, run `eccfg secret keys`");
            return Err(Problem::new(ErrorCode::Rejected, message).into());
        }
        if keys.is_empty() {
            check_first_key(&worker, &subcluster)?;
        }
        let by = author.who.clone();
        let when = author.when;
        let recipient = Keyring::of(&worker.log).create(name, replaces, author, submission)?;
        Ok(SecretKeyStatus { recipient, by, when, needed_by: None })
    };
    app.pools.pushes.run_for(caller, create).await?
}

/// No push can add a file named like a secret while there is no key, so this check cannot become outdated. Blocks.
fn check_first_key(app: &App, subcluster: &Subcluster) -> Result<(), Error> {
    let Some(LiveSecret { location, .. }) = live_secrets(app, subcluster)?.into_iter().next()
    else {
        return Ok(());
    };
    let message = Message::new(format!(
        "cannot create the first key of subcluster {}: {location} would become an unreadable \
         secret",
        subcluster.name()
    ))
    .hint("rename or remove all files named *.age, and let the change reach all nodes");
    Err(Problem::new(ErrorCode::InvalidSecret, message).into())
}

/// Destroys an old key, which makes the secrets that were encrypted to it unreadable.
///
/// # Errors
/// `secret-key-in-use` if it is the current key or still needed. Also fails if the key does not exist, or the change
/// cannot be committed.
pub async fn destroy_key(
    app: &Arc<App>,
    caller: &Caller,
    name: String,
    recipient: String,
) -> Result<(), Error> {
    caller.actor().check_irreversible("destroy a secret key")?;
    let subcluster = app.store.get(&name)?;
    let worker = app.clone();
    let sender = caller.clone();
    let destroy = move || {
        let attempt = || try_destroy(&worker, &subcluster, &recipient, &sender);
        for _ in 1..MAX_ATTEMPTS {
            match attempt() {
                Err(Error::Repository(repository::Error::Stale { .. })) => {}
                result => return result,
            }
        }
        attempt()
    };
    app.pools.pushes.run_for(caller, destroy).await?
}

fn try_destroy(
    app: &App,
    subcluster: &Subcluster,
    recipient: &str,
    caller: &Caller,
) -> Result<(), Error> {
    let name = subcluster.name().as_str();
    let in_use = |reason: &str, hint: &str| {
        let message = Message::new(format!("cannot destroy key {recipient}: {reason}")).hint(hint);
        Err(Problem::new(ErrorCode::SecretKeyInUse, message).into())
    };
    match keys_of(app, subcluster).iter().position(|(known, _)| known == recipient) {
        None => {
            let recipient = printable(recipient.as_bytes());
            let message = Message::new(format!("subcluster {name} has no key {recipient}"))
                .hint("to list its keys, run `eccfg secret keys`");
            return Err(Error::NotFound(message));
        }
        Some(0) => {
            return in_use("it is the current key", "to replace it, run `eccfg secret rotate-key`");
        }
        Some(_) => {}
    }

    // Read before the search, so that the log rejects the command if a commit may have been missed.
    let unchanged = app.log.state().live_refs(name);
    if let Some(location) = needed_keys(app, subcluster)?.get(recipient) {
        let hint = "retry when no release or proposal has a secret that is encrypted to it";
        return in_use(&format!("{location} needs it"), hint);
    }
    Ok(Keyring::of(&app.log).destroy(
        name,
        recipient,
        unchanged,
        caller.submitter(),
        caller.submission(),
    )?)
}

/// For each key that is needed, its recipient and one secret that needs it. Blocks.
fn needed_keys(app: &App, subcluster: &Subcluster) -> Result<BTreeMap<String, String>, Error> {
    let keys = Keyring::of(&app.log).private_keys(subcluster.name().as_str());
    Ok(secrets::needed_keys(subcluster, &live_secrets(app, subcluster)?, &keys)?)
}

/// The secrets that nodes have or may get. Blocks.
fn live_secrets(app: &App, subcluster: &Subcluster) -> Result<Vec<LiveSecret>, Error> {
    Ok(secrets::live(subcluster, &released_commits(app, subcluster.name().as_str()))?)
}

/// The commits of a subcluster that nodes may be assigned besides the newest, each with a description. The releases of
/// every subcluster contain a commit of `global`.
fn released_commits(app: &App, name: &str) -> Vec<(Id, String)> {
    let state = app.log.state();
    let mut releases = Vec::new();
    for other in state.subcluster_names().filter(|other| name == GLOBAL || *other == name) {
        // The replicated state also covers a subcluster whose repository cannot be read here.
        let Some(rollout) = state.overrides_of(other).rollout else { continue };
        let assignable = [
            (Some(rollout.stable), "stable"),
            (rollout.candidate(), "candidate"),
            (Some(rollout.newest), "waiting"),
        ];
        for (release, kind) in assignable {
            let commit = release.map(|release| release.half(name).commit);
            releases.extend(commit.map(|commit| (commit, format!("a {kind} release of {other}"))));
        }
    }
    releases
}

/// Decrypts secrets of a revision, or only the first ones if they are large. An administrator gets them only after the
/// audit record is committed, and a node only after this member has stored a note for it.
///
/// # Errors
/// `no-secret-key` if the subcluster has never had a key, `not-found` if the revision or a secret does not exist, and
/// `invalid-secret` if one cannot be decrypted. For an administrator, it also fails without a quorum.
pub async fn read(
    app: &Arc<App>,
    caller: &Caller,
    name: String,
    SecretsRequest { commit, paths }: SecretsRequest,
) -> Result<Vec<Vec<u8>>, Error> {
    let keyring = Keyring::of(&app.log);
    let freshness = match caller.node() {
        Some(_) => keyring.catch_up_unless_cut_off().await,
        None => keyring.catch_up().await.map(|()| Freshness::Current)?,
    };
    if freshness == Freshness::Behind {
        return Err(not_current());
    }
    let subcluster = authorized(app, caller, &name, Action::ReadSecrets(&name)).await?;
    let worker = app.clone();
    let reader = caller.clone();
    let decrypt = move || {
        let is_release = || released_commits(&worker, &name).iter().any(|(id, _)| *id == commit);
        // A node would take "no key" or "not a revision" as final.
        if freshness == Freshness::CutOff
            && subcluster.revision_of(commit).is_none()
            && !is_release()
        {
            return Err(not_current());
        }
        let keys = Keyring::of(&worker.log).private_keys(&name);
        if keys.is_empty() {
            return Err(no_key(&subcluster));
        }
        let found = secrets::read(&subcluster, commit, is_release, &paths, &keys)?;
        let revision = secrets::describe(&subcluster, commit);
        if let Some(node) = reader.node() {
            let versions = paths.iter().zip(&found).map(|(path, secret)| (&**path, secret.version));
            let read = NodeRead { commit, revision: &revision, versions: versions.collect() };
            worker.secret_reads.record(&reader, node, &name, &read)?;
        } else if !found.is_empty() {
            let noun = if found.len() == 1 { "secret" } else { "secrets" };
            let paths = paths[..found.len()].join(", ");
            let what = format!("read {noun} {paths} of subcluster {name} at {revision}");
            record_read(&worker, &reader, &name, what)?;
        }
        Ok(found.into_iter().map(|secret| secret.plaintext).collect())
    };
    // An administrator's read waits for the log, and must not occupy a worker that nodes need.
    let pool = if caller.node().is_some() { &app.pools.reads } else { &app.pools.pushes };
    pool.run_for(caller, decrypt).await?
}

fn not_current() -> Error {
    Error::Unavailable(
        Message::new("this server cannot provide the secrets, because it is behind the cluster")
            .hint("to see the state of each server, run `ecconfigd members` on one of them"),
    )
}

/// Fails unless the caller is still authorized when the record is committed. Blocks.
fn record_read(app: &App, caller: &Caller, subcluster: &str, what: String) -> Result<(), Error> {
    let event = AuditEvent::in_subcluster(AuditAction::Secret, subcluster, what);
    Ok(app.log.submit_blocking(caller.submission().with(event), Command::RecordAudit)?)
}

/// Checks the secrets of an authorized push, and returns the recipients that they need. Blocks.
///
/// # Errors
/// [`Error::Secret`] with the name of the first invalid file.
pub(crate) fn check_push(
    app: &App,
    subcluster: &Subcluster,
    quarantine: Option<&Quarantine>,
    commands: &[RefCommand],
) -> Result<BTreeSet<String>, Error> {
    let keyring = Keyring::of(&app.log);
    let check = || {
        let keys = keyring.private_keys(subcluster.name().as_str());
        secrets::check_push(subcluster, quarantine, commands, &keys).map_err(Error::from)
    };
    // Read before the check, so that a key that arrives during it also causes a second one.
    let known = keys_of(app, subcluster);
    let checked = check();
    if let Err(Error::Secret(_)) = checked {
        // The key may have been created through another member a moment ago.
        keyring.catch_up_blocking()?;
        if keys_of(app, subcluster) != known {
            return check();
        }
    }
    checked
}

/// Checks that a push gives no secret another name, unless its author may read it anyway. The author is `proposer` if
/// the push deploys a proposal, because the rights of an approver must not count. Blocks.
///
/// # Errors
/// [`Error::Secret`] with the name of the file.
pub(crate) fn check_copies(
    &Push { app, subcluster, caller }: &Push<'_>,
    proposer: Option<&Credential>,
    quarantine: Option<&Quarantine>,
    commands: &[RefCommand],
) -> Result<(), Error> {
    let ended = || Error::RejectedCommand(Rejection::SupportingCredentialEnded);
    let author = proposer
        .map(|parent| Caller::acting_for(app, parent, caller.client).ok_or_else(ended))
        .transpose()?;
    let name = subcluster.name().as_str();

    // This applies to those who may read secrets too, because somebody else may have added the link.
    check_existing_links(subcluster, quarantine, commands)?;
    let protected = unreadable_on_nodes(app, author.as_ref().unwrap_or(caller), name)?;
    if protected.is_empty() {
        return Ok(());
    }

    let copies = PossibleCopies::find(subcluster, quarantine, commands)?;
    if copies.has_secrets() {
        // The original may have been pushed through another member a moment ago.
        Keyring::of(&app.log).catch_up_blocking()?;
    }
    let state = app.log.state();
    let has_keys = |owner: &str| !state.secret_keys.of(owner).is_empty();
    Ok(copies.check(&app.store, subcluster, &protected, has_keys)?)
}

/// The subclusters whose secrets the caller may not read, and that share a node's working copy with the subcluster
/// `name`, which may be one of them. Blocks.
fn unreadable_on_nodes(app: &App, caller: &Caller, name: &str) -> Result<Vec<String>, Error> {
    let state = app.log.state();
    let mut owners = vec![GLOBAL];
    if name == GLOBAL {
        owners
            .extend(state.subcluster_names().map(String::as_str).filter(|other| *other != GLOBAL));
    } else {
        owners.insert(0, name);
    }
    let mut unreadable = Vec::new();
    for owner in owners {
        if !may_read(app, caller, owner)? {
            unreadable.push(owner.to_owned());
        }
    }
    Ok(unreadable)
}

/// Whether the newest settings let the caller read a subcluster's secrets. Blocks.
fn may_read(app: &App, caller: &Caller, name: &str) -> Result<bool, Error> {
    let settings = active_settings(&app.store)?;
    Ok(access::authorize(caller.actor(), Action::ReadSecrets(name), &settings).is_ok())
}

/// The keys with which secrets are compared for this caller. There are none unless it may read them, because it could
/// otherwise test guesses without committing them. Blocks.
pub(crate) fn comparison_keys(app: &App, caller: &Caller, name: &str) -> SubclusterKeys {
    if caller.is_administrator() && may_read(app, caller, name).unwrap_or(false) {
        Keyring::of(&app.log).private_keys(name)
    } else {
        SubclusterKeys::default()
    }
}

/// The patch of a proposal for this reviewer. Blocks.
pub fn compared_patch(
    app: &App,
    caller: &Caller,
    review: &Review,
    is_masked: bool,
) -> Result<Diff, Error> {
    Ok(review.patch(is_masked, |name| comparison_keys(app, caller, name))?)
}

/// The paths of the secrets that have the same plaintext in two revisions. The caller must be allowed to read both, or
/// it could guess the secrets of one subcluster by committing candidates to the other.
///
/// # Errors
/// `not-found` if a subcluster or a revision does not exist. Also fails without a quorum.
pub async fn compare(
    administrator: Administrator,
    name: String,
    SecretComparisonRequest { commit, other, other_commit }: SecretComparisonRequest,
) -> Result<BTreeSet<String>, Error> {
    let app = &administrator.app;
    let caller = &administrator.caller;
    let one = current(app, caller, &name, Action::ReadSecrets(&name)).await?;
    let other = current(app, caller, &other, Action::ReadSecrets(&other)).await?;
    let compare =
        move |caller: &Administrator| same(caller, [(&*one, commit), (&*other, other_commit)]);
    administrator.run(compare).await
}

/// Authorizes an action once this member has all acknowledged changes. Blocks.
fn authorize(
    Administrator { app, caller, .. }: &Administrator,
    action: Action<'_>,
) -> Result<(), Error> {
    Keyring::of(&app.log).catch_up_blocking()?;
    caller.check_revocation(app)?;
    Handle::current().block_on(caller.authorize(app, action))
}

/// Like [`compare`]. Blocks.
pub(crate) fn same(
    administrator: &Administrator,
    sides: [(&Subcluster, Id); 2],
) -> Result<BTreeSet<String>, Error> {
    let names = sides.map(|(subcluster, _)| subcluster.name().as_str());
    names.iter().try_for_each(|name| authorize(administrator, Action::ReadSecrets(name)))?;
    let [left_keys, right_keys] =
        names.map(|name| Keyring::of(&administrator.app.log).private_keys(name));
    let [(left, left_commit), (right, right_commit)] = sides;
    Ok(secrets::same([
        RevisionSecrets { subcluster: left, commit: left_commit, keys: &left_keys },
        RevisionSecrets { subcluster: right, commit: right_commit, keys: &right_keys },
    ])?)
}

/// Encrypts secrets of a source revision for the target, which gets its first key if it has none. Whoever can do this
/// can read them there, so it is authorized and audited like [`read`]. Blocks.
pub(crate) fn reencrypt(
    administrator: &Administrator,
    source: &Subcluster,
    target: &Subcluster,
    commit: Id,
    paths: &[String],
) -> Result<Vec<String>, Error> {
    if paths.is_empty() {
        return Ok(Vec::new());
    }
    let Administrator { app, caller, .. } = administrator;
    let name = source.name().as_str();
    let keyring = Keyring::of(&app.log);
    authorize(administrator, Action::ReadSecrets(name))?;
    if keys_of(app, target).is_empty() {
        check_first_key(app, target)?;
    }
    let recipient = current_or_first_key(administrator, target)?;
    let keys = keyring.private_keys(name);
    let originals = RevisionSecrets { subcluster: source, commit, keys: &keys };
    let ciphertexts = secrets::reencrypt(originals, paths, &recipient)?;

    // The caller gets the copies only once the audit log has all of them.
    let revision = secrets::describe(source, commit);
    let target = target.name();
    for paths in paths.chunks(MAX_AUDITED_PATHS) {
        let noun = if paths.len() == 1 { "secret" } else { "secrets" };
        let paths = paths.join(", ");
        let what = format!(
            "read {noun} {paths} of subcluster {name} at {revision} for a copy in {target}"
        );
        record_read(app, caller, name, what)?;
    }
    Ok(ciphertexts)
}

/// The recipient of the current key, which is created if there is none. Blocks.
pub(crate) fn current_or_first_key(
    administrator: &Administrator,
    subcluster: &Subcluster,
) -> Result<String, Error> {
    let Administrator { app, caller, .. } = administrator;
    let name = subcluster.name().as_str();
    if let Some((recipient, _)) = keys_of(app, subcluster).into_iter().next() {
        return Ok(recipient);
    }
    authorize(administrator, Action::ChangeSecretKeys(name))?;
    Ok(Keyring::of(&app.log).create(name, None, caller.submitter(), caller.submission())?)
}

/// The paths of the secrets that copying `commit` to the subcluster `target` would copy. Blocks.
///
/// # Errors
/// If there are any and the caller may not read them, or an ordinary file would become a secret.
pub(crate) fn to_copy(
    administrator: &Administrator,
    source: &Subcluster,
    commit: Id,
    target: &str,
) -> Result<Vec<String>, Error> {
    let from = source.name().as_str();
    let has_keys = |name| !administrator.app.log.state().secret_keys.of(name).is_empty();
    if !has_keys(from) && !has_keys(target) {
        return Ok(Vec::new());
    }
    let paths = Vec::from_iter(secrets::all_in(source, commit)?.into_keys());
    match paths.first() {
        None => {}
        Some(_) if has_keys(from) => authorize(administrator, Action::ReadSecrets(from))?,
        Some(path) => {
            let message = Message::new(format!(
                "cannot copy subcluster {from}: \"{}.age\" would become an unreadable secret in \
                 {target}",
                printable(path.as_bytes())
            ))
            .hint(format!("rename or remove all files named *.age in {from}"));
            return Err(Problem::new(ErrorCode::InvalidSecret, message).into());
        }
    }
    Ok(paths)
}

/// Prepares the secrets for copying the files of a source revision over those of a target revision. Blocks.
pub(crate) fn for_overlay(
    administrator: &Administrator,
    source: &Subcluster,
    commit: Id,
    target: &Subcluster,
    onto: Option<Id>,
    purpose: PickPurpose,
) -> Result<OverlaidSecrets, Error> {
    let paths = to_copy(administrator, source, commit, target.name().as_str())?;
    let mut equal = BTreeSet::new();
    if let Some(onto) = onto.filter(|_| !paths.is_empty()) {
        let existing = secrets::all_in(target, onto)?;
        if paths.iter().any(|path| existing.contains_key(path)) {
            equal = same(administrator, [(source, commit), (target, onto)])?;
        }
    }
    let (same, others): (Vec<_>, Vec<_>) = paths.into_iter().partition(|path| equal.contains(path));
    let ciphertexts = match purpose {
        PickPurpose::Preview => Vec::new(),
        PickPurpose::Commit => reencrypt(administrator, source, target, commit, &others)?,
    };
    Ok(OverlaidSecrets { same, reencrypted: others.into_iter().zip(ciphertexts).collect() })
}
