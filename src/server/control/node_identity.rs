//! Authentication and authorization of nodes by their keys. The key is looked up on every request, so revoking it also
//! takes effect on open connections.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_accounts::{Account, Rights, Role, SERVICE, SubclusterScope};
use ecconfigd_api::NodeReport;
use ecconfigd_base::message::Message;
use ecconfigd_policy::PolicyRejection;
use ecconfigd_replication::NodeKey;
use ecconfigd_state::Credential;

use crate::app::App;
use crate::caller::Caller;
use crate::error::Error;

/// How often a waiting request checks whether its API token has expired or lost its account.
const TOKEN_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A node that authenticated with its key in the TLS handshake.
#[derive(Clone, Debug)]
pub struct AuthenticatedNode {
    /// The node's name, in lower case.
    pub name: String,
    /// The subcluster specified at registration.
    pub subcluster: String,
    /// The ID of its key.
    pub(crate) key: Arc<str>,
}

impl AuthenticatedNode {
    /// Authenticates the node with this key.
    ///
    /// # Errors
    /// [`Error::UnknownKey`] if the key is not registered, and [`Error::Forbidden`] if it was revoked.
    pub fn caller(app: &App, key: &Arc<str>, client: IpAddr) -> Result<Caller, Error> {
        let known = known(app, key)?;
        let subcluster = known.own_subcluster().to_owned();
        let name = known.node;
        // Account names cannot contain spaces, so this is never mistaken for an account in the log or the history.
        let rights = Rights {
            role: Role::Service,
            subclusters: SubclusterScope::from_list(vec![subcluster.clone()]),
        };
        let account = Account::without_password(format!("node {name}"), rights);
        let node = Self { name, subcluster, key: key.clone() };
        Ok(Caller::of_node(app, account, node, client))
    }

    pub(crate) fn credential(&self) -> Credential {
        Credential::NodeKey(self.key.to_string())
    }

    /// Checks that the key is still valid.
    ///
    /// # Errors
    /// Same as [`Self::caller`].
    pub fn check(&self, app: &App) -> Result<(), Error> {
        known(app, &self.key).map(drop)
    }
}

fn known(app: &App, key: &str) -> Result<NodeKey, Error> {
    match app.log.state().node_keys.get(key).cloned() {
        Some(known) if known.revoked.is_none() => Ok(known),
        Some(NodeKey { node, .. }) => Err(Error::Forbidden(
            Message::new(format!("the key of node {node} was revoked"))
                .hint("to register a new key, run `eccfg register` on the node"),
        )),
        None => Err(Error::UnknownKey),
    }
}

/// Waits until the caller's key or token is no longer valid, and returns the error. Never returns for a password.
pub async fn revoked(app: &App, caller: &Caller) -> Error {
    if caller.node().is_none() && caller.token().is_none() {
        return std::future::pending().await;
    }
    let mut changes = app.log.watch_node_keys();
    loop {
        if let Err(error) = caller.check_revocation(app) {
            return error;
        }
        let changed = async {
            if changes.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        };
        match caller.token() {
            // Boxed, because the long poll of every node would otherwise have room for a timer.
            Some(_) => drop(Box::pin(tokio::time::timeout(TOKEN_CHECK_INTERVAL, changed)).await),
            None => changed.await,
        }
    }
}

/// Whether the caller may act as this node of a subcluster. No password can do so for a node that has a key, and a key
/// only in its own subcluster.
pub(crate) fn speaks_for(app: &App, caller: &Caller, subcluster: &str, node: &str) -> bool {
    match caller.node() {
        Some(own) => {
            own.name == node
                && (own.subcluster == subcluster
                    || app.settings().settings.cluster.keys_access_all_subclusters)
        }
        None => !app.log.state().node_keys.is_registered(node),
    }
}

/// Stores a report, unless the caller cannot speak for the node. `machine` is the sender's machine ID.
///
/// # Errors
/// [`Error::Forbidden`] if a node with a key reports for another node.
pub fn receive_report(
    app: &App,
    caller: &Caller,
    report: NodeReport,
    machine: Option<&str>,
) -> Result<(), Error> {
    let node = &report.node;
    match caller.node() {
        Some(AuthenticatedNode { name, key, .. }) if name == node => {
            app.nodes.shared_keys.note(key, name, caller.client, machine);
        }
        Some(AuthenticatedNode { name, .. }) => {
            let reason = format!("the key of node {name} cannot be used to report for node {node}");
            return Err(Error::Forbidden(reason.into()));
        }
        None => {}
    }
    if speaks_for(app, caller, &report.subcluster, node) {
        let key_id = caller.node().map(|node| node.key.to_string());
        app.nodes.local.receive(report, caller.client, key_id);
    } else if caller.is_administrator() {
        app.nodes.local.receive_from_namesake(report, caller.client);
    }
    Ok(())
}

/// Returns the identity under which a saved file is committed. All nodes with keys map to one account, so that their
/// files can be batched into one commit.
///
/// # Errors
/// [`Error::Forbidden`] if a node with a key saves another node's file, or if the shared node password is used to save
/// a file of a node that has a key.
pub fn commit_identity(app: &App, caller: &Caller, node: &str) -> Result<Caller, Error> {
    match caller.node() {
        None if !caller.is_administrator()
            && app.log.state().node_keys.is_registered(&node.to_ascii_lowercase()) =>
        {
            Err(PolicyRejection::OtherNodeDirectory { node: node.to_owned() }.into())
        }
        None => Ok(caller.clone()),
        Some(own) if own.name.eq_ignore_ascii_case(node) => {
            let account = Account::without_password(
                SERVICE.to_owned(),
                Rights { role: Role::Service, ..Rights::ALL },
            );
            Ok(Caller::new(app, account, caller.client))
        }
        Some(AuthenticatedNode { name, .. }) => {
            Err(Error::Forbidden(format!("node {name} can only write to {name}/").into()))
        }
    }
}
