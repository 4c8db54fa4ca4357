//! The override by which an administrator chooses the member that leads a subcluster.

use ecconfigd_repository::Operation;

use super::Administrator;
use crate::{App, Error};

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
    administrator.run(move |administrator| propose(administrator, &subcluster, change)).await?;
    if let Some(node) = next_leader {
        app.log.members().transfer_lead(&node).await;
    }
    Ok(())
}

fn no_member(app: &App, node: &str) -> Error {
    let (node, members) = (node.escape_default(), app.log.members().names().join(", "));
    Error::NoMember(format!("{node} is no member of the cluster: the members are {members}"))
}

fn propose(administrator: &Administrator, name: &str, change: Operation) -> Result<(), Error> {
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
