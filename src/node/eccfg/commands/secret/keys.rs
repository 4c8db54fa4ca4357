//! `eccfg secret recipient`, `keys`, `rotate-key` and `destroy-key`.

use std::collections::BTreeMap;

use ecconfigd_agent::{fetch_commit, request_heads};
use ecconfigd_api::output::{ChangeFlag, RecipientResult};
use ecconfigd_api::{ErrorCode, SecretKeyStatus};
use ecconfigd_base::print::printable;
use ecconfigd_base::secret_path;
use ecconfigd_base::time::format_utc;
use ecconfigd_client::{Remote, sanitize};
use ecconfigd_secrets::Recipient;
use ecconfigd_worktree::{Checkout, FileVersion, GLOBAL, LocalSecret, TreeFiles, WorkingCopy};
use git2::Oid;
use serde::Serialize;

use super::files::encrypt;
use crate::Error;
use crate::cli::args::{KeyOwner, RotateKeyOptions};
use crate::commands::nodes::fitted_lines;
use crate::commit::draft::ChangeRecipe;
use crate::commit::submission::CommitSubmission;
use crate::commit::{PushOutcome, Submitter, finish};
use crate::login::LoginAs;
use crate::outcome::Completion;
use crate::output::printer::CommandReport;
use crate::output::{Output, require_confirmation};
use crate::session::Session;

/// How many characters of a recipient identify a key in tables and hints.
const SHORT: usize = 12;

impl KeyOwner {
    fn checkout(self, working_copy: &WorkingCopy) -> &Checkout {
        let checkouts = &working_copy.checkouts;
        &checkouts[if self.global { checkouts.len() - 1 } else { 0 }]
    }

    /// Connects without needing a working copy, and returns the name of the subcluster.
    fn connect(self, session: &Session, login: LoginAs) -> Result<(Remote, String), Error> {
        let subcluster = session.subcluster_or_own(self.global.then_some(GLOBAL))?;
        Ok((session.connect_to_any(login)?.0, subcluster))
    }

    fn argument(self) -> &'static str {
        if self.global { " --global" } else { "" }
    }
}

fn recipient_of(remote: &Remote, key: &SecretKeyStatus) -> Result<Recipient, Error> {
    key.recipient.parse().map_err(|_| {
        Error::refused(
            format!("server {} uses a type of key that is not supported", remote.address()),
            ["upgrade eccfg on this machine"],
        )
    })
}

fn short(key: &SecretKeyStatus) -> String {
    format!("{:.SHORT$}", sanitize(key.recipient.as_bytes()))
}

/// The recipient of a subcluster's current key, which is created if there is none.
pub fn current_recipient(
    remote: &mut Remote,
    subcluster: &str,
    changed: &mut ChangeFlag,
) -> Result<Recipient, Error> {
    let key = match remote.secret_keys(subcluster)?.into_iter().next() {
        Some(key) => key,
        None => match remote.create_secret_key(subcluster, None) {
            // Another administrator has just created it.
            Err(error) if error.code() == ErrorCode::SecretKeyChanged => {
                remote.secret_keys(subcluster)?.into_iter().next().ok_or(error)?
            }
            created => created.inspect(|_| changed.mark())?,
        },
    };
    recipient_of(remote, &key)
}

pub(super) fn print_recipient(
    session: &Session,
    owner: KeyOwner,
    result: &mut RecipientResult,
) -> Result<(), Error> {
    let (mut remote, ref subcluster) = owner.connect(session, LoginAs::Caller)?;
    let recipient = current_recipient(&mut remote, subcluster, &mut result.changed)?;
    result.recipient = Some(recipient.to_string());
    session.output.print(recipient);
    Ok(())
}

pub(super) fn list(session: &Session, owner: KeyOwner) -> Result<impl CommandReport, Error> {
    let (mut remote, ref subcluster) = owner.connect(session, LoginAs::Reader)?;
    let keys = remote.secret_keys(subcluster)?;
    Ok(KeyReport { subcluster: subcluster.clone(), keys })
}

struct KeyReport {
    subcluster: String,
    keys: Vec<SecretKeyStatus>,
}

impl CommandReport for KeyReport {
    fn document(&self) -> Result<impl Serialize, Error> {
        Ok(&self.keys)
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        let Self { subcluster, keys } = self;
        if keys.is_empty() {
            output.info(format_args!("Subcluster {subcluster} has no key yet."));
        } else {
            table(keys, output.width()).iter().for_each(|line| output.print(line.trim_end()));
        }
        Ok(())
    }
}

fn table(keys: &[SecretKeyStatus], width: usize) -> Vec<String> {
    let rows = keys.iter().enumerate().map(|(age, key)| {
        let status = match (age, &key.needed_by) {
            (0, _) => "current",
            (_, Some(_)) => "needed",
            (_, None) => "unused",
        };
        vec![short(key), status.to_owned(), format_utc("%F", key.when), sanitize(key.by.as_bytes())]
    });
    let heading = ["KEY", "STATUS", "CREATED", "BY"].map(str::to_owned).to_vec();
    let mut lines = fitted_lines(std::iter::once(heading).chain(rows).collect(), &[3], width);
    lines.extend(keys.iter().skip(1).filter_map(|key| {
        let needed_by = sanitize(key.needed_by.as_ref()?.as_bytes());
        Some(format!("{} is needed by {needed_by}.", short(key)))
    }));
    lines
}

/// Creates a new key, and commits all secrets encrypted to it. The old key stays until it is destroyed.
pub(super) fn rotate(
    session: &Session,
    options: &RotateKeyOptions,
    submission: &mut CommitSubmission,
) -> Result<Completion, Error> {
    let (lock, working_copy) = session.lock_working_copy()?;
    let checkout = options.owner.checkout(&working_copy);
    let subcluster = &checkout.subcluster;
    ensure_secrets_committed(&working_copy, subcluster)?;
    let mut remote = session.connect(&working_copy, checkout, LoginAs::Caller)?;
    let Some(old) = remote.secret_keys(subcluster)?.into_iter().next() else {
        return Err(Error::refused(
            format!("subcluster {subcluster} has no key to rotate"),
            ["to store the first secret, run `eccfg secret add FILE`"],
        ));
    };

    let mut submitter = Submitter::new(session, &options.submit, remote, lock, submission);
    if options.submit.dry_run {
        session.output.info(format_args!(
            "Dry run: all secrets of {subcluster} would be encrypted with a new key. Their contents stay the same."
        ));
        return Ok(Completion::Done);
    }

    let new = submitter.remote.create_secret_key(subcluster, Some(&old.recipient))?;
    submitter.submission.result.local.changed.mark();
    submitter.submission.result.recipient = Some(new.recipient.clone());
    session.output.info(format_args!("Created key {} for {subcluster}.", short(&new)));
    let recipient = recipient_of(&submitter.remote, &new)?;
    let blobs = reencrypt(session, &mut submitter.remote, checkout, &recipient)?;
    // A secret that someone else has changed in the meantime is left alone. The key list shows if it needs the old key.
    let edit = |_: &Checkout, files: &TreeFiles| {
        Ok(with_secrets(files, |blob| blobs.get(&blob).copied().unwrap_or(blob)))
    };
    let draft = submitter.draft(ChangeRecipe::of(checkout, &edit))?;

    let default = format!("Re-encrypt the secrets with key {}", short(&new));
    let message = options.submit.message.as_deref().unwrap_or(&default);
    let pushed = match submitter.push(draft, message)? {
        PushOutcome::Committed(pushed) => pushed,
        PushOutcome::Proposed(proposal) => return Ok(Completion::Proposed(proposal)),
    };
    let committed = submitter.report(&pushed);
    session.output.info(format_args!(
        "To destroy the old key once no node needs it, run `eccfg secret destroy-key{} {}`.",
        options.owner.argument(),
        short(&old)
    ));
    finish(session, &options.submit.wait, &committed)
}

/// An uncommitted secret uses the old key, and would conflict with its re-encrypted version.
fn ensure_secrets_committed(working_copy: &WorkingCopy, subcluster: &str) -> Result<(), Error> {
    let is_uncommitted = |secret: &LocalSecret| {
        secret.status.is_some() && working_copy.checkouts[secret.checkout].subcluster == subcluster
    };
    if let Some(secret) = working_copy.secrets().list()?.into_iter().find(is_uncommitted) {
        return Err(Error::refused(
            format!("cannot rotate the key: {} has uncommitted changes", printable(&secret.path)),
            ["commit or revert the secret first"],
        ));
    }
    Ok(())
}

/// Replaces the blob of each secret.
fn with_secrets(files: &TreeFiles, replace: impl Fn(Oid) -> Oid) -> TreeFiles {
    let mut files = files.clone();
    for (path, FileVersion { id, .. }) in &mut files {
        if secret_path::decrypted(path).is_some() {
            *id = replace(*id);
        }
    }
    files
}

/// Encrypts the secrets of the latest revision to `recipient`. Returns the new blobs by the old ones.
fn reencrypt(
    session: &Session,
    remote: &mut Remote,
    checkout: &Checkout,
    recipient: &Recipient,
) -> Result<BTreeMap<Oid, Oid>, Error> {
    let mut blobs = BTreeMap::new();
    let heads = request_heads(remote, &[&checkout.subcluster])?;
    let Some(newest) = heads.first().and_then(|head| head.commit) else { return Ok(blobs) };
    fetch_commit(session.agent(), remote, checkout, newest.into())?;
    let files = checkout.files(Some(newest.into()))?;
    let secrets = files.iter().filter_map(|(path, version)| {
        Some((String::from_utf8_lossy(secret_path::decrypted(path)?).into_owned(), version.id))
    });
    let (paths, old): (Vec<String>, Vec<Oid>) = secrets.unzip();
    remote.fetch_secrets(&checkout.subcluster, newest, &paths, |index, plaintext| {
        let ciphertext = encrypt(recipient, paths[index].as_bytes(), &plaintext)?;
        blobs.insert(old[index], checkout.repository.blob(ciphertext.as_bytes())?);
        Ok::<_, Error>(())
    })?;
    Ok(blobs)
}

pub(super) fn destroy(
    session: &Session,
    owner: KeyOwner,
    prefix: &str,
    is_confirmed: bool,
) -> Result<ChangeFlag, Error> {
    let (mut remote, ref subcluster) = owner.connect(session, LoginAs::Caller)?;
    let keys = remote.secret_keys(subcluster)?;
    let is_named =
        |key: &&SecretKeyStatus| prefix.len() >= SHORT && key.recipient.starts_with(prefix);
    let [key] = keys.iter().filter(is_named).collect::<Vec<_>>()[..] else {
        return Err(Error::refused(
            format!("subcluster {subcluster} has no key {}", prefix.escape_debug()),
            [&format!("to list its keys, run `eccfg secret keys{}`", owner.argument())],
        ));
    };
    let name = short(key);
    // Do not ask the user to confirm what the server is going to reject.
    let is_current = keys.first() == Some(key);
    if (is_current || key.needed_by.is_some()) && !is_confirmed {
        let reason = if !is_current && let Some(needed_by) = &key.needed_by {
            format!("it is needed by {}", sanitize(needed_by.as_bytes()))
        } else {
            "it is the current key".to_owned()
        };
        return Err(Error::refused(format!("cannot destroy key {name}: {reason}"), []));
    }
    let question =
        format_args!("Destroy key {name}? Its secrets in older revisions become unreadable.");
    require_confirmation(session, is_confirmed, question)?;
    remote.destroy_secret_key(subcluster, &key.recipient)?;
    session.output.info(format_args!(
        "Destroyed key {name} of {subcluster}. Backups from before now still contain it."
    ));
    Ok(ChangeFlag::new(true))
}
