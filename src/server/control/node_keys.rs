//! Registering a node's key, revoking it, and removing the node.

use std::collections::BTreeSet;
use std::sync::Arc;

use ecconfigd_api::{ANY_KEY, AuditAction, NodeRemoval, NodeRevocation};
use ecconfigd_base::message::Message;
use ecconfigd_momentum::{GLOBAL, is_node_name};
use ecconfigd_policy::access::Action;
use ecconfigd_replication::NodeKeyChange;
use ecconfigd_repository::SubclusterName;
use ecconfigd_state::{AuditEvent, Command, NodeRegistration};
use ecconfigd_tls::KeyId;

use crate::{App, Caller, Error, rollouts};

/// The parameters of a request about a node's key.
#[derive(Debug, PartialEq, Eq)]
pub struct NodeKeyRequest {
    /// The host name, not yet validated.
    pub node: String,
    /// The subcluster that the key grants access to; `None` means `default`.
    pub subcluster: Option<String>,
    /// The ID of the key to replace, or [`ANY_KEY`].
    pub replaces: Option<String>,
}

impl NodeKeyRequest {
    /// The subcluster that the key is for.
    pub fn own_subcluster(&self) -> &str {
        self.subcluster.as_deref().unwrap_or("default")
    }

    pub(crate) fn registration(&self, key: Option<&str>) -> Result<NodeRegistration, Error> {
        let Self { node, subcluster, replaces } = self;
        if !is_node_name(node) {
            return Err(Error::BadRequest(format!("invalid node name {node:?}").into()));
        }
        if subcluster.as_ref().is_some_and(|name| SubclusterName::new(name).is_none()) {
            return Err(Error::BadRequest("invalid subcluster name".into()));
        }
        let is_key = |id: &String| id == ANY_KEY || id.parse::<KeyId>().is_ok();
        if replaces.as_ref().is_some_and(|id| !is_key(id)) {
            return Err(Error::BadRequest(
                "invalid replaces= parameter: expected a key ID or \"any\"".into(),
            ));
        }
        let key = key.ok_or_else(|| {
            Error::BadRequest(
                Message::new("cannot register a node without its client certificate")
                    .hint("run `eccfg register` on the node itself"),
            )
        })?;
        Ok(NodeRegistration {
            key: key.to_owned(),
            node: node.to_ascii_lowercase(),
            subcluster: subcluster.clone(),
            replaces: replaces.clone(),
        })
    }
}

/// Registers a node on behalf of an administrator. `key` is the key that the connection authenticated with.
///
/// # Errors
/// [`Error::BadRequest`] if a name is malformed or the key is missing, and `forbidden` if this would take a node out of
/// a subcluster that the caller does not control. Also fails if the change cannot be committed.
pub async fn register(
    app: &Arc<App>,
    wanted: &NodeKeyRequest,
    key: Option<&str>,
    caller: &Caller,
) -> Result<(), Error> {
    let mut registration = wanted.registration(key)?;
    if !caller.is_unrestricted(app).await {
        let current = authorize_eviction(app, caller, &wanted.node).await?;
        let replaces = &mut registration.replaces;
        if replaces.as_deref() == Some(ANY_KEY) {
            // A key that is registered after the authorization must not be replaced.
            *replaces = current;
        }
        // The replaced key may be that of another node.
        let replaced = replaces.as_ref().and_then(|id| app.log.state().node_keys.get(id).cloned());
        if let Some(replaced) = replaced.filter(|key| key.revoked.is_none()) {
            caller.authorize(app, Action::EvictNode(replaced.own_subcluster())).await?;
        }
    }
    caller.submit(app, Command::ChangeNodeKeys(NodeKeyChange::Register(registration))).await
}

/// Revokes a node's key and its unused tokens.
///
/// # Errors
/// If the node has neither, the caller does not control its subcluster, or the change cannot be committed.
pub async fn revoke(app: &Arc<App>, node: &str, caller: &Caller) -> Result<NodeRevocation, Error> {
    let key = revocable_key(app, caller, node).await?;
    let Some(revocation) = revoke_if_any(app, node, key, caller, None).await? else {
        let node = node.escape_debug();
        let missing = Message::new(format!("node {node} has no key"))
            .hint("to list the registered keys, run `eccfg nodes keys`");
        return Err(Error::NotFound(missing));
    };
    Ok(revocation)
}

/// Removes a node's key, tokens, hold and reports from all members.
///
/// # Errors
/// If the caller does not control the node's subcluster, or a change cannot be committed.
pub async fn remove_node(
    app: &Arc<App>,
    node: &str,
    caller: &Caller,
) -> Result<NodeRemoval, Error> {
    let key = revocable_key(app, caller, node).await?;
    let event = AuditEvent::new(AuditAction::Node, format!("removed node {}", node.escape_debug()));
    // Reports are not in the log, so an entry must authorize and record their removal even if there is no key.
    let revocation = revoke_if_any(app, node, key, caller, Some(event.clone())).await?;
    if revocation.is_none() {
        caller.submit_with(app, Some(event), Command::RecordAudit).await?;
    }

    let known = app.nodes.local.remove_node(node).await || revocation.is_some();
    let missed = app.log.remove_node_reports(node).await;

    let worker = app.clone();
    let name = node.to_owned();
    let submission = caller.submission();
    // Release any hold, or a new machine with this name would start on the old revision.
    let released = app
        .pools
        .pushes
        .run_for(caller, move || rollouts::unhold(&worker, submission, &name))
        .await;
    if !matches!(released, Ok(Ok(()))) {
        let node = node.escape_debug();
        return Err(Error::OutcomeUnknown(
            Message::new(format!(
                "removed node {node}, but its hold may or may not have been released"
            ))
            .hint(format!("to release it, run `eccfg nodes unhold {node}`")),
        ));
    }
    Ok(NodeRemoval { known, missed })
}

/// Authorizes taking a node out of each subcluster that it is known in. Returns the ID of its key. This asks
/// other members, so callers skip it for an unrestricted administrator.
pub(crate) async fn authorize_eviction(
    app: &App,
    caller: &Caller,
    node: &str,
) -> Result<Option<String>, Error> {
    let node = node.to_ascii_lowercase();
    let mut subclusters = BTreeSet::from_iter(rollouts::held_in(app, &node));
    let key = app.log.state().node_keys.of_node(&node).map(|(id, key)| {
        subclusters.insert(key.own_subcluster().to_owned());
        id.clone()
    });
    // Without a key, only the node's reports say where it is.
    if key.is_none() {
        let all = app.nodes.collect().await;
        let reports = all.reports.iter().filter(|received| received.report.node == node);
        let reported = reports.map(|received| received.report.subcluster.clone());
        subclusters.extend(reported.filter(|name| name != GLOBAL));
    }
    for subcluster in &subclusters {
        caller.authorize(app, Action::EvictNode(subcluster)).await?;
    }
    Ok(key)
}

/// The key of this node that the caller may revoke, as in [`NodeKeyChange::Revoke`].
async fn revocable_key(app: &App, caller: &Caller, node: &str) -> Result<Option<String>, Error> {
    // The name goes into the audit log.
    if !is_node_name(node) {
        return Err(Error::BadRequest("invalid node name".into()));
    }
    if caller.is_unrestricted(app).await {
        return Ok(Some(ANY_KEY.to_owned()));
    }
    authorize_eviction(app, caller, node).await
}

/// Returns `None` if the node had neither a key nor an unused token.
async fn revoke_if_any(
    app: &Arc<App>,
    node: &str,
    key: Option<String>,
    caller: &Caller,
    intent: Option<AuditEvent>,
) -> Result<Option<NodeRevocation>, Error> {
    let node = node.to_ascii_lowercase();
    let state = app.log.state();
    let tokens = state.unused_join_tokens(app.now()).filter(|(_, token)| token.node == node);
    let subclusters = Vec::from_iter(tokens.map(|(_, token)| &token.subcluster));
    let only_tokens = !state.node_keys.is_registered(&node);
    if only_tokens {
        if subclusters.is_empty() {
            return Ok(None);
        }
        for subcluster in subclusters {
            caller.authorize(app, Action::EvictNode(subcluster)).await?;
        }
    }
    caller
        .submit_with(app, intent, Command::ChangeNodeKeys(NodeKeyChange::Revoke { node, key }))
        .await?;
    Ok(Some(NodeRevocation { only_tokens }))
}
