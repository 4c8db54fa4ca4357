//! Creating, copying, deleting and undeleting subclusters.

use ecconfigd_api::{CommitRequest, ErrorCode, Problem, SubclusterRevision};
use ecconfigd_base::message::Message;
use ecconfigd_base::print::printable;
use ecconfigd_base::secret_path::SUFFIX;
use ecconfigd_changes as changes;
use ecconfigd_changes::prepare::OverlaidFiles;
use ecconfigd_changes::{Findings, PreparedChange, active_settings, prepare};
use ecconfigd_git::protocol::{ALLOW, Id};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_policy::{approval, authorize_deletion};
use ecconfigd_repository as repository;
use ecconfigd_repository::{Subcluster, SubclusterName};
use ecconfigd_state::{Command, Operation, Origin, Overrides, RETENTION_DAYS};

use super::{Administrator, PickPurpose, new_name, require_not_stopped};
use crate::error::Error;
use crate::{scheduled, secrets};

/// What a new subcluster starts with.
#[derive(Clone, Copy, Debug)]
pub enum InitialContent {
    /// A first revision with the packaged templates.
    Templates,
    /// A first revision without files, for a mail server other than Momentum.
    NoFiles,
    /// No revision. The first push to `boot` brings the history, under the same rules as any other.
    NoHistory,
}

/// Creates a subcluster.
///
/// # Errors
/// If the name is invalid or already in use, or the change cannot be committed.
pub async fn create(
    administrator: Administrator,
    name: String,
    content: InitialContent,
) -> Result<(), Error> {
    let name = new_name(&name)?;
    require_absent(&administrator, &name)?;
    administrator.run(move |administrator| with_content(administrator, &name, content)).await
}

/// Fails early if the subcluster exists. A concurrent creation is detected when the change is proposed.
///
/// # Errors
/// [`repository::Error::Exists`].
fn require_absent(administrator: &Administrator, name: &SubclusterName) -> Result<(), Error> {
    match administrator.app.store.get_if_open(name.as_str()) {
        Some(Err(repository::Error::NoSubcluster(_))) => Ok(()),
        _ => Err(repository::Error::Exists(name.clone()).into()),
    }
}

fn with_content(
    administrator: &Administrator,
    name: &SubclusterName,
    content: InitialContent,
) -> Result<(), Error> {
    let Administrator { app, caller, .. } = administrator;
    let store = &app.store;
    let author = &caller.author();
    let (prepared, how) = match content {
        InitialContent::Templates => {
            (prepare::from_templates(store, name, author)?, "from the templates")
        }
        InitialContent::NoFiles => (prepare::without_files(store, name, author)?, "without files"),
        InitialContent::NoHistory => (prepare::without_history(store)?, "without revisions"),
    };
    propose(administrator, name, prepared)?;
    let who = &caller.label();
    let client = caller.client;
    tracing::info!(
        account = caller.account().name,
        %client,
        subcluster = %name,
        "{who} created subcluster {name} {how} (client {client})",
    );
    Ok(())
}

/// Creates a subcluster with the prepared content. Blocks.
///
/// # Errors
/// If the subcluster exists, the rules forbid its content, or the change cannot be committed.
pub(super) fn propose(
    administrator: &Administrator,
    name: &SubclusterName,
    prepared: PreparedChange,
) -> Result<(), Error> {
    let store = &administrator.app.store;
    let account = &administrator.caller.account().name;
    if let Some(rejection) = changes::authorize_creation(store, name, account, &prepared)? {
        return Err(rejection.into());
    }
    let prevents_undelete = prepared.change.origin != Some(Origin::Undeleted)
        && administrator.app.log.state().deleted.contains_key(name.as_str());
    if prevents_undelete {
        let actor = administrator.caller.actor();
        actor.check_irreversible("reuse the name of a subcluster that can still be undeleted")?;
    }
    check(administrator, name, &prepared)?;
    let PreparedChange { change, quarantine } = prepared;
    administrator.propose(name, Operation::Create(change), Some(&quarantine)).map(drop)
}

/// Validates the files of a new subcluster. If the files were already live, either in another subcluster or in this one
/// before it was deleted, errors are logged instead of rejecting the change.
fn check(
    administrator: &Administrator,
    name: &SubclusterName,
    prepared: &PreparedChange,
) -> Result<(), Error> {
    let Findings { summary, has_errors, .. } =
        changes::check_new(&administrator.app.store, name, prepared)?;
    if has_errors && prepared.change.origin.is_none() {
        return Err(Problem::new(ErrorCode::InvalidConfiguration, summary).into());
    }
    if !summary.is_empty() {
        tracing::warn!(
            subcluster = %name,
            found = summary,
            "new subcluster {name} has validation problems: {summary}",
        );
    }
    Ok(())
}

/// Creates `to` with the history of `source`. Secrets are encrypted for `to`, provided that the caller may read them.
///
/// # Errors
/// If `source` is missing, `to` already exists, or the change cannot be committed.
pub async fn copy(administrator: Administrator, source: String, to: String) -> Result<(), Error> {
    let name = new_name(&to)?;
    administrator.run(move |administrator| with_history(administrator, &source, &name)).await
}

fn with_history(
    administrator: &Administrator,
    source: &str,
    name: &SubclusterName,
) -> Result<(), Error> {
    let Administrator { app, caller, .. } = administrator;
    let source = app.store.get(source)?;
    require_absent(administrator, name)?;
    let newest = source.snapshot().head.map_or(0, |head| head.revision);
    require_not_stopped(app, source.name().as_str(), newest)?;
    let prepared = prepare::copy(&app.store, &source, &app.spool_dir)?;
    // The secrets are checked first, so that a rejection leaves no subcluster behind.
    let paths = match prepared.change.boot() {
        Some(boot) => secrets::to_copy(administrator, &source, boot.new, name.as_str())?,
        None => Vec::new(),
    };
    require_unprotected_secrets(administrator, source.name(), name, &paths)?;
    propose(administrator, name, prepared)?;
    let who = &caller.label();
    let client = caller.client;
    let from = source.name();
    tracing::info!(
        account = caller.account().name,
        %client,
        subcluster = %name,
        "{who} created subcluster {name} with the history of {from} (client {client})",
    );
    if paths.is_empty() {
        return Ok(());
    }

    // Only an existing subcluster can have a key, so the secrets follow in a revision of their own.
    reencrypt(administrator, &source, name).map_err(|error| {
        tracing::warn!(
            "cannot encrypt the secrets of {from} for the new subcluster {name}: {error}"
        );
        let message = Message::new(format!(
            "created subcluster {name}, but its secrets are still encrypted for {from}"
        ))
        .note("its nodes cannot install a revision until they are replaced")
        .hint(format!(
            "to try again and see the reason, run `eccfg subcluster copy {from} {name}`"
        ));
        Problem::new(ErrorCode::InvalidSecret, message).into()
    })
}

/// Fails if the rules would reject the revision with the secrets of a copy. They would also forbid deleting the copy,
/// which no node could install.
fn require_unprotected_secrets(
    Administrator { app, .. }: &Administrator,
    from: &SubclusterName,
    name: &SubclusterName,
    paths: &[String],
) -> Result<(), Error> {
    let settings = &active_settings(&app.store)?.settings;
    let is_protected = |path: &&String| {
        approval::required(settings, name.as_str(), &format!("{path}{SUFFIX}")) > 0
    };
    let Some(path) = paths.iter().find(is_protected) else { return Ok(()) };
    let message = Message::new(format!(
        "cannot copy subcluster {from} with its history: encrypting \"{}\" for {name} would need \
         approval",
        printable(path.as_bytes())
    ))
    .note("nothing was changed")
    .hint(format!(
        "run `eccfg subcluster create {name}`, copy the files in a checkout, and add each secret \
         with `eccfg secret add FILE`"
    ));
    Err(Problem::new(ErrorCode::InvalidSecret, message).into())
}

/// Commits the files of `source` over those of its new copy, which encrypts the secrets for that.
fn reencrypt(
    administrator: &Administrator,
    source: &Subcluster,
    name: &SubclusterName,
) -> Result<(), Error> {
    let created = administrator.app.store.get(name.as_str())?;
    secrets::current_or_first_key(administrator, &created)?;
    let revision = created.head()?.revision;
    let copy = Some(SubclusterRevision { subcluster: source.name().to_string(), revision });
    // The source already has every risk that shows once the secrets are readable.
    let options = vec![format!("{ALLOW}=all")];
    let request =
        CommitRequest { expected_revision: revision, copy, options, ..CommitRequest::default() };
    administrator.commit(&created, &request).map(drop)
}

/// The files of a commit of `source`, with its secrets encrypted for `destination`. Blocks.
pub(crate) fn overlaid_files<'a>(
    administrator: &Administrator,
    source: &'a Subcluster,
    commit: Id,
    destination: &Subcluster,
    purpose: PickPurpose,
) -> Result<OverlaidFiles<'a>, Error> {
    source.check_not_in_conflict()?;
    destination.check_not_in_conflict()?;
    let onto = destination.snapshot().head.map(|head| head.commit);
    let secrets = secrets::for_overlay(administrator, source, commit, destination, onto, purpose)?;
    Ok(OverlaidFiles { source, commit, secrets })
}

/// The subcluster that nodes use by default.
const DEFAULT: &str = "default";

/// Deletes a subcluster on all members.
///
/// # Errors
/// If the subcluster does not exist or is `global` or `default`, has a scheduled change, or the change cannot be committed.
pub async fn delete(administrator: Administrator, name: String) -> Result<(), Error> {
    let name = new_name(&name)?;
    if [GLOBAL, DEFAULT].contains(&name.as_str()) {
        return Err(Error::BadRequest(
            format!("cannot delete subcluster {name}: every cluster requires it").into(),
        ));
    }
    administrator.run(move |administrator| remove(administrator, &name)).await
}

fn remove(
    Administrator { app, caller, .. }: &Administrator,
    name: &SubclusterName,
) -> Result<(), Error> {
    // This only fails if the subcluster does not exist. An unreadable one yields `None` and can be deleted.
    let subcluster = app.store.get_if_open(name.as_str()).transpose()?;
    let active = active_settings(&app.store)?;
    authorize_deletion(&active, name.as_str(), &caller.account().name)?;
    if let Some(subcluster) = &subcluster {
        scheduled::require_none_pending(app, subcluster)?;
    }
    app.log.submit_blocking(
        caller.submission(),
        Command::DeleteSubcluster { subcluster: name.to_string() },
    )?;
    Ok(())
}

/// Restores a deleted subcluster with its history and its rollout state.
///
/// # Errors
/// If the name is in use, the deleted repository is no longer available, or the change cannot be committed.
pub async fn undelete(administrator: Administrator, name: String) -> Result<(), Error> {
    let name = new_name(&name)?;
    require_absent(&administrator, &name)?;
    administrator.run(move |administrator| restore(administrator, &name)).await
}

fn restore(administrator: &Administrator, name: &SubclusterName) -> Result<(), Error> {
    let Administrator { app, caller, .. } = administrator;
    let deleted = app.log.state().deleted.get(name.as_str()).cloned().ok_or_else(|| {
        repository::Error::NotFound(
            format!("no subcluster \"{name}\" was deleted in the last {RETENTION_DAYS} days")
                .into(),
        )
    })?;
    let removed = app.log.deleted_repository(name.as_str(), &deleted).ok_or_else(|| {
        Error::Unavailable(
            Message::new(format!(
                "no reachable server has a complete copy of deleted subcluster {name}"
            ))
            .note("nothing was changed")
            .hint("to see which servers are down, run `ecconfigd members` on one of them"),
        )
    })?;
    let removed = removed.open(&app.store)?;
    let who = &caller.label();
    let client = caller.client;
    let mut prepared = prepare::restore(&app.store, &removed, &app.spool_dir)?;
    let overrides = Overrides { rollout: deleted.overrides.rollout, ..Overrides::default() };
    prepared.change.overrides = Some(overrides.into());
    propose(administrator, name, prepared)?;
    tracing::info!(
        account = caller.account().name,
        %client,
        subcluster = %name,
        "{who} restored deleted subcluster {name} (client {client})",
    );
    Ok(())
}
