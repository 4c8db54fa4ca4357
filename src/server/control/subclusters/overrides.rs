//! Subcluster overrides: entering or resolving CONFLICT, and pinning the leader.

use ecconfigd_base::events;
use ecconfigd_replication as replication;
use ecconfigd_repository::{Error as RepositoryError, Subcluster};
use ecconfigd_state::Operation;

use super::Administrator;
use crate::App;
use crate::error::Error;

/// Puts the subcluster into CONFLICT.
pub async fn enter_conflict(administrator: Administrator, name: String) -> Result<(), Error> {
    administrator.run(move |administrator| begin_conflict(administrator, &name)).await
}

/// Resolves the subcluster's CONFLICT.
///
/// # Errors
/// If the subcluster does not exist, its repository differs between members, or the change cannot be committed.
pub async fn resolve_conflict(administrator: Administrator, name: String) -> Result<(), Error> {
    administrator.run(move |administrator| end_conflict(administrator, &name)).await
}

fn begin_conflict(administrator: &Administrator, name: &str) -> Result<(), Error> {
    let Administrator { app, caller, .. } = administrator;
    let subcluster = app.store.get(name)?;
    let name = subcluster.name();
    if !administrator.propose(name, Operation::BeginConflict, None)?.unchanged {
        let who = &caller.label();
        let client = caller.client;
        tracing::warn!(
            message_id = events::CONFLICT,
            account = caller.account().name,
            %client,
            subcluster = %name,
            "{who} put subcluster {name} into CONFLICT (client {client}), so pulls and commits are \
             rejected; to resolve it, run `eccfg subcluster resolve {name}`",
        );
    }
    Ok(())
}

fn end_conflict(administrator: &Administrator, name: &str) -> Result<(), Error> {
    let Administrator { app, caller, .. } = administrator;
    let subcluster = app.store.get(name)?;
    let name = subcluster.name();
    if subcluster.check_not_in_conflict().is_ok() {
        return Ok(());
    }
    app.log.compare(name.as_str()).map_err(|error| still_in_conflict(&subcluster, error))?;
    if !administrator.propose(name, Operation::EndConflict, None)?.unchanged {
        let who = &caller.label();
        let client = caller.client;
        tracing::info!(
            message_id = events::CONFLICT_RESOLVED,
            account = caller.account().name,
            %client,
            subcluster = %name,
            "{who} resolved the CONFLICT of subcluster {name} (client {client})",
        );
    }
    Ok(())
}

fn still_in_conflict(subcluster: &Subcluster, error: replication::Error) -> Error {
    let replication::Error::Repository(RepositoryError::Corrupt(what)) = error else {
        return error.into();
    };
    Error::StillInConflict { name: subcluster.name().to_string(), damage: what }
}

/// Pins or unpins the leader. `change` builds [`Operation::Pin`] or [`Operation::Resume`] from the member's name.
///
/// # Errors
/// If the subcluster or the member does not exist, or the change cannot be committed.
pub async fn override_leader(
    administrator: Administrator,
    subcluster: String,
    node: &str,
    change: fn(String) -> Operation,
) -> Result<(), Error> {
    let app = administrator.app.clone();
    let node = app.log.members().find(node).ok_or_else(|| not_a_member(&app, node))?;
    let change = change(node);
    let next_leader = match &change {
        Operation::Resume { node } => Some(node.clone()),
        _ => None,
    };
    administrator
        .run(move |administrator| propose_leader(administrator, &subcluster, change))
        .await?;
    if let Some(node) = next_leader {
        app.log.members().transfer_leadership(&node).await;
    }
    Ok(())
}

fn not_a_member(app: &App, node: &str) -> Error {
    let node = node.escape_default();
    let members = app.log.members().names().join(", ");
    Error::NotAMember(format!("{node} is not a member of the cluster (members: {members})"))
}

fn propose_leader(
    administrator: &Administrator,
    name: &str,
    change: Operation,
) -> Result<(), Error> {
    let Administrator { app, caller, .. } = administrator;
    let subcluster = app.store.get(name)?;
    let name = subcluster.name();
    if administrator.propose(name, change.clone(), None)?.unchanged {
        return Ok(());
    }
    let who = &caller.label();
    let client = caller.client;
    match change {
        Operation::Pin { node } => tracing::info!(
            account = caller.account().name,
            %client,
            subcluster = %name,
            node,
            "{who} pinned the leader of subcluster {name} to {node} (client {client}); to undo \
             this, run `eccfg subcluster resume {name} {node}`",
        ),
        Operation::Resume { node } => tracing::info!(
            account = caller.account().name,
            %client,
            subcluster = %name,
            node,
            "{who} unpinned the leader of subcluster {name} (client {client}); the current leader \
             is {node}",
        ),
        _ => {}
    }
    Ok(())
}
