//! The overrides of a subcluster: putting it into CONFLICT, and choosing the member that leads it.

use ecconfigd_base::events;
use ecconfigd_repository::{Error as RepositoryError, Operation, Subcluster};

use super::Administrator;
use crate::App;
use crate::error::Error;

/// Puts the subcluster into CONFLICT.
///
/// # Errors
/// If there is no such subcluster, or the change could not be committed.
pub async fn enter_conflict(administrator: Administrator, name: String) -> Result<(), Error> {
    administrator.run(move |administrator| begin_conflict(administrator, &name)).await
}

/// Ends the CONFLICT of the subcluster.
///
/// # Errors
/// If there is no such subcluster, if its repository differs from the others', or if the change
/// could not be committed.
pub async fn resolve_conflict(administrator: Administrator, name: String) -> Result<(), Error> {
    administrator.run(move |administrator| end_conflict(administrator, &name)).await
}

fn begin_conflict(administrator: &Administrator, name: &str) -> Result<(), Error> {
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

fn end_conflict(administrator: &Administrator, name: &str) -> Result<(), Error> {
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
            message_id = events::CONFLICT_RESOLVED,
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

/// Begins or ends an override. `change` makes [`Operation::Pin`] or [`Operation::Resume`] of the member's name.
///
/// # Errors
/// If the subcluster or the member does not exist, or the change could not be committed.
pub async fn override_leader(
    administrator: Administrator,
    subcluster: String,
    node: &str,
    change: fn(String) -> Operation,
) -> Result<(), Error> {
    let app = administrator.app.clone();
    let node = app.log.members().find(node).ok_or_else(|| no_member(&app, node))?;
    let change = change(node);
    let next_leader = match &change {
        Operation::Resume { node } => Some(node.clone()),
        _ => None,
    };
    administrator
        .run(move |administrator| propose_leader(administrator, &subcluster, change))
        .await?;
    if let Some(node) = next_leader {
        app.log.members().transfer_lead(&node).await;
    }
    Ok(())
}

fn no_member(app: &App, node: &str) -> Error {
    let (node, members) = (node.escape_default(), app.log.members().names().join(", "));
    Error::NoMember(format!("{node} is no member of the cluster: the members are {members}"))
}

fn propose_leader(
    administrator: &Administrator,
    name: &str,
    change: Operation,
) -> Result<(), Error> {
    let Administrator { app, caller } = administrator;
    let subcluster = app.store.get(name)?;
    let name = subcluster.name();
    if administrator.propose(name, change.clone(), None)?.unchanged {
        return Ok(());
    }
    let (who, client) = (&caller.account.name, caller.client);
    match change {
        Operation::Pin { node } => tracing::info!(
            account = who,
            %client,
            subcluster = %name,
            node,
            "{who} made {node} the MASTER of subcluster {name} from {client}, until `eccfg subcluster resume`",
        ),
        Operation::Resume { node } => tracing::info!(
            account = who,
            %client,
            subcluster = %name,
            node,
            "{who} ended the override of subcluster {name} from {client}; {node} is its MASTER for now",
        ),
        _ => {}
    }
    Ok(())
}
