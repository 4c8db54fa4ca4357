//! Creating a subcluster from the packaged templates, as at installation.

use ecconfigd_api::{ErrorCode, Problem};
use ecconfigd_repository::prepare;
use ecconfigd_repository::{
    self as repository, Findings, Operation, PreparedChange, SubclusterName,
};

use super::{Administrator, new_name};
use crate::error::Error;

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
pub(super) fn require_absent(
    administrator: &Administrator,
    name: &SubclusterName,
) -> Result<(), Error> {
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
