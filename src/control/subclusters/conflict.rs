//! Putting a subcluster into CONFLICT, and ending that.

use ecconfigd_base::events;
use ecconfigd_repository::{Error as RepositoryError, Operation, Subcluster};

use super::Administrator;
use crate::error::Error;

/// Puts the subcluster into CONFLICT.
///
/// # Errors
/// If there is no such subcluster, or the change could not be committed.
pub async fn enter(administrator: Administrator, name: String) -> Result<(), Error> {
    administrator.run(move |administrator| begin(administrator, &name)).await
}

/// Ends the CONFLICT of the subcluster.
///
/// # Errors
/// If there is no such subcluster, if its repository differs from the others', or if the change
/// could not be committed.
pub async fn resolve(administrator: Administrator, name: String) -> Result<(), Error> {
    administrator.run(move |administrator| end(administrator, &name)).await
}

fn begin(administrator: &Administrator, name: &str) -> Result<(), Error> {
    let Administrator { app, caller } = administrator;
    let subcluster = app.store.get(name)?;
    let name = subcluster.name();
    if !administrator.propose(name, Operation::BeginConflict, None)?.unchanged {
        let (who, client) = (&caller.account.name, caller.client);
        tracing::warn!(
            message_id = events::CONFLICT,
            account = who,
            %client,
            subcluster = %name,
            "{who} put subcluster {name} into CONFLICT from {client}: updates and commits are refused until an administrator runs `eccfg subcluster resolve {name}`",
        );
    }
    Ok(())
}

fn end(administrator: &Administrator, name: &str) -> Result<(), Error> {
    let Administrator { app, caller } = administrator;
    let subcluster = app.store.get(name)?;
    let name = subcluster.name();
    if subcluster.check_not_in_conflict().is_ok() {
        return Ok(());
    }
    app.log.compare(name.as_str()).map_err(|error| still_in_conflict(&subcluster, error))?;
    if !administrator.propose(name, Operation::EndConflict, None)?.unchanged {
        let (who, client) = (&caller.account.name, caller.client);
        tracing::info!(
            message_id = events::CONFLICT_ENDED,
            account = who,
            %client,
            subcluster = %name,
            "{who} ended the CONFLICT of subcluster {name} from {client}",
        );
    }
    Ok(())
}

fn still_in_conflict(subcluster: &Subcluster, error: RepositoryError) -> Error {
    let RepositoryError::Corrupt(what) = error else { return error.into() };
    let name = subcluster.name();
    RepositoryError::Corrupt(format!(
        "subcluster {name} stays in CONFLICT: {what}; fix its repository on the server and try again"
    ))
    .into()
}
