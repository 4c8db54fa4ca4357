//! Creating a subcluster from the packaged templates or as a copy, copying over one, deleting one, and restoring it for
//! as long as its repository is kept.

use ecconfigd_api::{ErrorCode, Problem};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_policy::authorize_deletion;
use ecconfigd_repository::{
    self as repository, Findings, Operation, PreparedChange, Subcluster, SubclusterName,
    active_settings, prepare,
};

use super::{Administrator, new_name};
use crate::error::Error;
use crate::push::Push;

/// Creates the subcluster.
///
/// # Errors
/// If there is one of this name, if none can have it, or if the change could not be committed.
pub async fn create(administrator: Administrator, name: String) -> Result<(), Error> {
    let name = new_name(&name)?;
    require_absent(&administrator, &name)?;
    administrator.run(move |administrator| from_templates(administrator, &name)).await
}

/// Looks for a subcluster of this name before there is any work. One that is created in the
/// meantime is noticed when the change is proposed.
///
/// # Errors
/// [`repository::Error::Exists`] if there is one.
fn require_absent(administrator: &Administrator, name: &SubclusterName) -> Result<(), Error> {
    match administrator.app.store.get_if_open(name.as_str()) {
        Some(Err(repository::Error::NoSubcluster(_))) => Ok(()),
        _ => Err(repository::Error::Exists(name.clone()).into()),
    }
}

fn from_templates(administrator: &Administrator, name: &SubclusterName) -> Result<(), Error> {
    let Administrator { app, caller } = administrator;
    propose(administrator, name, prepare::from_templates(&app.store, name, &caller.author())?)?;
    let (who, client) = (&caller.account.name, caller.client);
    tracing::info!(
        account = who,
        %client,
        subcluster = %name,
        "{who} created subcluster {name} from {client}, from the templates",
    );
    Ok(())
}

/// Creates a subcluster with the content that has been prepared for it. Blocks.
///
/// # Errors
/// If there is one of this name, or the change could not be committed.
pub(super) fn propose(
    administrator: &Administrator,
    name: &SubclusterName,
    prepared: PreparedChange,
) -> Result<(), Error> {
    check(administrator, name, &prepared)?;
    let PreparedChange { change, quarantine } = prepared;
    match administrator.propose(name, Operation::Create(change), Some(&quarantine))?.unchanged {
        // Somebody else has just created the very same.
        true => Err(repository::Error::Exists(name.clone()).into()),
        false => Ok(()),
    }
}

/// Checks the files that go live with a new subcluster. Mistakes of files that were live before, in another
/// subcluster or in this one before it was deleted, are told in the journal.
fn check(
    administrator: &Administrator,
    name: &SubclusterName,
    prepared: &PreparedChange,
) -> Result<(), Error> {
    let Findings { summary, has_errors, .. } =
        repository::check_new(&administrator.app.store, name, prepared)?;
    if has_errors && prepared.change.origin.is_none() {
        return Err(Problem::new(ErrorCode::InvalidConfiguration, summary).into());
    }
    if !summary.is_empty() {
        tracing::warn!(
            subcluster = %name,
            found = summary,
            "the files of the new subcluster {name} have what may be a mistake: {summary}",
        );
    }
    Ok(())
}

/// How often a copy is made again because somebody has committed to the destination meanwhile.
const MAX_ATTEMPTS: usize = 5;

/// With `history`, `to` must not exist and gets everything. Without it, `to` must exist and gets the newest files.
///
/// # Errors
/// If a subcluster is missing or in the way, or the change could not be committed.
pub async fn copy(
    administrator: Administrator,
    source: String,
    to: String,
    history: bool,
) -> Result<(), Error> {
    match history {
        true => {
            let name = new_name(&to)?;
            administrator.run(move |it| with_history(it, &source, &name)).await
        }
        false => administrator.run(move |it| overlay(it, &source, &to)).await,
    }
}

fn with_history(
    administrator: &Administrator,
    source: &str,
    name: &SubclusterName,
) -> Result<(), Error> {
    let Administrator { app, caller } = administrator;
    let source = app.store.get(source)?;
    require_absent(administrator, name)?;
    let prepared = prepare::copy(&app.store, &source, &app.spool_dir)?;
    propose(administrator, name, prepared)?;
    let (who, client, from) = (&caller.account.name, caller.client, source.name());
    tracing::info!(
        account = who,
        %client,
        subcluster = %name,
        "{who} created subcluster {name} from {client}, with the history of {from}",
    );
    Ok(())
}

fn overlay(administrator: &Administrator, source: &str, destination: &str) -> Result<(), Error> {
    let source = administrator.app.store.get(source)?;
    let destination = administrator.app.store.get(destination)?;
    for _ in 1..MAX_ATTEMPTS {
        match overlay_once(administrator, &source, &destination) {
            Err(Error::Repository(repository::Error::Stale { .. })) => {}
            result => return result,
        }
    }
    overlay_once(administrator, &source, &destination)
}

/// Commits the files of one subcluster over those of another. The commit is judged and logged like
/// one that was pushed.
fn overlay_once(
    administrator: &Administrator,
    source: &Subcluster,
    destination: &Subcluster,
) -> Result<(), Error> {
    let Administrator { app, caller } = administrator;
    let prepared = prepare::overlay(destination, source, &caller.author(), &app.spool_dir)?;
    let Some(prepared) = prepared else { return Ok(()) };
    Push { app, subcluster: destination, caller }.commit(&prepared)?;
    let (who, client) = (&caller.account.name, caller.client);
    let (from, name) = (source.name(), destination.name());
    tracing::info!(
        account = who,
        %client,
        subcluster = %name,
        "{who} laid the files of subcluster {from} over those of {name} from {client}",
    );
    Ok(())
}

/// The subcluster that nodes get if nobody says otherwise.
const DEFAULT: &str = "default";

/// Deletes the subcluster at all members.
///
/// # Errors
/// If there is no such subcluster, if every cluster needs it, or if the change could not be committed.
pub async fn delete(administrator: Administrator, name: String) -> Result<(), Error> {
    let name = new_name(&name)?;
    if [GLOBAL, DEFAULT].contains(&name.as_str()) {
        return Err(Error::BadRequest(format!("{name} cannot be deleted: every cluster needs it")));
    }
    administrator.run(move |administrator| remove(administrator, &name)).await
}

fn remove(
    Administrator { app, caller }: &Administrator,
    name: &SubclusterName,
) -> Result<(), Error> {
    // The only error here is that there is none of this name. One that cannot be read gives `None`,
    // and can be deleted, too.
    if let Some(Err(error)) = app.store.get_if_open(name.as_str()) {
        return Err(error.into());
    }
    let active = active_settings(&app.store)?;
    authorize_deletion(&active, name.as_str(), &caller.account.name)?;
    app.log.remove_subcluster(name.as_str())?;
    app.log.audit(caller.audit_record(format!("deleted the subcluster {name}")));
    Ok(())
}

/// Makes the subcluster again, with all that it had when it was deleted.
///
/// # Errors
/// If there is one of this name, if no deleted one is kept, or if the change could not be committed.
pub async fn undelete(administrator: Administrator, name: String) -> Result<(), Error> {
    let name = new_name(&name)?;
    require_absent(&administrator, &name)?;
    administrator.run(move |administrator| restore(administrator, &name)).await
}

fn restore(administrator: &Administrator, name: &SubclusterName) -> Result<(), Error> {
    let Administrator { app, caller } = administrator;
    let removed = app.store.open_removed(name)?;
    propose(administrator, name, prepare::restore(&app.store, &removed, &app.spool_dir)?)?;
    let (who, client) = (&caller.account.name, caller.client);
    tracing::info!(
        account = who,
        %client,
        subcluster = %name,
        "{who} brought the deleted subcluster {name} back from {client}",
    );
    Ok(())
}
