//! Deleting a subcluster, and restoring it for as long as its repository is kept.

use ecconfigd_momentum::GLOBAL;
use ecconfigd_policy::authorize_deletion;
use ecconfigd_repository::prepare;
use ecconfigd_repository::{SubclusterName, active_settings};

use super::{Administrator, create, new_name};
use crate::error::Error;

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
    create::require_absent(&administrator, &name)?;
    administrator.run(move |administrator| restore(administrator, &name)).await
}

fn restore(administrator: &Administrator, name: &SubclusterName) -> Result<(), Error> {
    let Administrator { app, caller } = administrator;
    let removed = app.store.open_removed(name)?;
    create::propose(administrator, name, prepare::restore(&app.store, &removed, &app.spool_dir)?)?;
    let (who, client) = (&caller.account.name, caller.client);
    tracing::info!(
        account = who,
        %client,
        subcluster = %name,
        "{who} brought the deleted subcluster {name} back from {client}",
    );
    Ok(())
}
