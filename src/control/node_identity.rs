//! Nodes that prove with their keys who they are. A key is looked up for each request, so that one that is
//! revoked opens nothing any more, on open connections neither.

use std::net::IpAddr;
use std::sync::Arc;

use ecconfigd_accounts::{Account, Role, SERVICE};
use ecconfigd_policy::{PolicyRejection, roles};
use ecconfigd_replication::NodeKey;

use crate::app::App;
use crate::caller::Caller;
use crate::error::Error;

/// A node whose key the connection has proved.
#[derive(Clone, Debug)]
pub struct ProvenNode {
    /// Its name, in lower case.
    pub name: String,
    /// The subcluster with which it was registered.
    subcluster: String,
    /// The id of its key.
    key: Arc<str>,
}

impl ProvenNode {
    /// The node with this key as a caller.
    ///
    /// # Errors
    /// [`Error::UnknownKey`] if no node is known by this key, [`Error::Forbidden`] if it was revoked.
    pub fn caller(app: &App, key: &Arc<str>, client: IpAddr) -> Result<Caller, Error> {
        let known = known(app, key)?;
        let (subcluster, name) = (known.own_subcluster().to_owned(), known.node);
        // No account can have a name with a space, so that the log and the history do not mix them up.
        let account = Account { name: format!("node {name}"), role: Role::Service };
        Ok(Caller { account, client, node: Some(Self { name, subcluster, key: key.clone() }) })
    }

    /// Whether the key is still the node's.
    ///
    /// # Errors
    /// Those of [`Self::caller`].
    pub fn check(&self, app: &App) -> Result<(), Error> {
        known(app, &self.key).map(drop)
    }
}

fn known(app: &App, key: &str) -> Result<NodeKey, Error> {
    match app.log.state().node_keys.get(key).cloned() {
        Some(known) if known.revoked.is_none() => Ok(known),
        Some(NodeKey { node, .. }) => Err(Error::Forbidden(
            format!("the key of the node {node} was revoked: an administrator gives it another one with eccfg register").into(),
        )),
        None => Err(Error::UnknownKey),
    }
}

/// Returns when the caller's key is revoked, with the error that says so. Never returns for a caller with a
/// password.
pub async fn revoked(app: &App, caller: &Caller) -> Error {
    let Some(node) = &caller.node else { return std::future::pending().await };
    let mut changes = app.log.watch_node_keys();
    loop {
        if let Err(error) = node.check(app) {
            return error;
        }
        if changes.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

/// Lets everybody at the files of a subcluster, except nodes that are registered with another one.
///
/// # Errors
/// `wrong-subcluster` for those.
pub fn require_access(app: &App, caller: &Caller, wanted: &str) -> Result<(), Error> {
    let Some(ProvenNode { name, subcluster, .. }) = &caller.node else { return Ok(()) };
    Ok(roles::check_node_access(&app.settings().settings, name, subcluster, wanted)?)
}

/// Whether a report about this node counts. Of a node with a key, nobody who has the nodes' shared password
/// can say anything. `machine` is how the sending machine names itself.
///
/// # Errors
/// [`Error::Forbidden`] if a node with a key reports about another one.
pub fn may_report(
    app: &App,
    caller: &Caller,
    node: &str,
    machine: Option<&str>,
) -> Result<bool, Error> {
    match &caller.node {
        Some(ProvenNode { name, key, .. }) if name == node => {
            app.nodes.shared_keys.note(key, name, caller.client, machine);
            Ok(true)
        }
        Some(ProvenNode { name, .. }) => Err(Error::Forbidden(
            format!("this is the key of {name}, which cannot report for {node}").into(),
        )),
        None => Ok(caller.is_administrator() || !app.log.state().node_keys.is_registered(node)),
    }
}

/// Who saves a file of this node: all nodes with keys are one account there, so that their files can be in one
/// commit.
///
/// # Errors
/// [`Error::Forbidden`] if a node with a key saves a file of another one, or somebody with the nodes' shared password
/// one of a node with a key.
pub fn saver(app: &App, caller: &Caller, node: &str) -> Result<Caller, Error> {
    match &caller.node {
        None if !caller.is_administrator()
            && app.log.state().node_keys.is_registered(&node.to_ascii_lowercase()) =>
        {
            Err(PolicyRejection::DirectoryOfOtherNode { node: node.to_owned() }.into())
        }
        None => Ok(caller.clone()),
        Some(own) if own.name.eq_ignore_ascii_case(node) => {
            let account = Account { name: SERVICE.to_owned(), role: Role::Service };
            Ok(Caller { account, client: caller.client, node: None })
        }
        Some(ProvenNode { name, .. }) => {
            Err(Error::Forbidden(format!("the node {name} may write below {name}/ only").into()))
        }
    }
}
