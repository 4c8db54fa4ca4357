//! `/nodes/NAME/key`: a node is registered with the key that its connection proves, and its key is revoked.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use ecconfigd_accounts::JoinTokenHash;
use ecconfigd_base::audit::AuditRecord;
use ecconfigd_momentum::is_node_name;
use ecconfigd_replication::{ANY_KEY, NodeKey, NodeKeyChange};
use ecconfigd_repository::{self as repository, SubclusterName};
use ecconfigd_tls::KeyId;
use headers::authorization::{Authorization, Bearer};
use headers::{HeaderMap, HeaderMapExt};
use hyper::{Method, Request, Response, StatusCode};

use super::app::App;
use super::caller::Caller;
use super::connected_client::ConnectedClient;
use super::error::Error;
use super::json;
use super::password_check;
use super::response::Body;
use super::route::Route;

/// The node that a request is about, and what it says of it.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct NodeKeyRequest {
    pub(super) node: String,
    pub(super) subcluster: Option<String>,
    /// The id of the key whose place the new one takes, or [`ANY_KEY`].
    pub(super) replaces: Option<String>,
}

/// Lists the nodes that have a key.
pub(super) fn list(app: &App) -> Response<Body> {
    let mut keys: Vec<NodeKey> = app.log.node_keys().into_iter().map(|(_, key)| key).collect();
    keys.sort_by(|a, b| a.node.cmp(&b.node));
    json::respond(StatusCode::OK, &keys)
}

/// Registers the node for an administrator, or revokes its key.
///
/// # Errors
/// [`Error::BadMethod`], [`Error::Forbidden`] for everybody else, and if the change could not be committed.
pub(super) async fn answer<B>(
    app: &Arc<App>,
    wanted: NodeKeyRequest,
    (caller, client): (&Caller, &ConnectedClient),
    request: &Request<B>,
) -> Result<Response<Body>, Error> {
    caller.require_administrator("only administrators may change the keys of nodes")?;
    let what = match *request.method() {
        Method::PUT => {
            let change = wanted.registration(client, &caller.account.name, None)?;
            let what = format!("registered the node {}", wanted.node);
            run(app, caller.client, change).await?;
            what
        }
        Method::DELETE => {
            // Another member may have registered it a moment ago.
            app.log.catch_up().await?;
            if !revoke(app, &wanted.node, caller).await? {
                let node = wanted.node.escape_debug();
                let missing = format!("the node {node} has no key: eccfg nodes keys lists all");
                return Err(repository::Error::NotFound(missing).into());
            }
            format!("revoked the key of the node {}", wanted.node.escape_debug())
        }
        _ => return Err(Error::BadMethod("PUT, DELETE")),
    };
    app.log.audit(caller.audit_record(what));
    Ok(json::respond(StatusCode::OK, &serde_json::json!({})))
}

/// Ends the key of a node, if it has one. Returns whether it had.
///
/// # Errors
/// If the change could not be committed.
pub(super) async fn revoke(app: &Arc<App>, node: &str, caller: &Caller) -> Result<bool, Error> {
    let node = node.to_ascii_lowercase();
    let has_key = app.log.has_node_key(&node);
    if has_key {
        run(app, caller.client, NodeKeyChange::Revoke { node, when: now() }).await?;
    }
    Ok(has_key)
}

/// The one-time token that a request brings in place of a password.
pub(super) fn token_of(headers: &HeaderMap) -> Option<String> {
    let Authorization(token) = headers.typed_get::<Authorization<Bearer>>()?;
    Some(token.token().to_owned())
}

/// Registers a node for whoever has a one-time token for it.
///
/// # Errors
/// [`Error::Unauthorized`] if the token is not valid, which counts as a failed login, [`Error::BadMethod`], and
/// if the change could not be committed.
pub(super) async fn register_with_token(
    app: &Arc<App>,
    token: &str,
    client: (&ConnectedClient, IpAddr),
    request: &Request<impl Sized>,
) -> Result<Response<Body>, Error> {
    let (client, address) = client;
    let uri = request.uri();
    let Ok(Route::NodeKey(wanted)) = Route::parse(uri.path(), uri.query()) else {
        return Err(Error::Unauthorized);
    };
    if *request.method() != Method::PUT {
        return Err(Error::BadMethod("PUT"));
    }
    let hash = JoinTokenHash::of(token);
    let change = wanted.registration(client, "", Some(hash.to_string()))?;
    let is_valid = || {
        let key = client.key();
        key.is_some_and(|key| app.log.allows_token(&hash.to_string(), key, now()))
    };
    // Another member may have made it a moment ago.
    let may_be_new =
        !app.throttle.was_refused(address, &hash.bytes()) && !app.throttle.is_slowed(address);
    if !is_valid() && may_be_new {
        let _ = app.log.catch_up().await;
    }
    if !is_valid() {
        return Err(password_check::refuse(app, "a join token", address, hash.bytes()).into());
    }
    run(app, address, change).await?;
    let who = format!("node {}", wanted.node);
    let what = "registered itself with a token";
    app.log.audit(AuditRecord::now(who, address.to_string(), what));
    Ok(json::respond(StatusCode::OK, &serde_json::json!({})))
}

impl NodeKeyRequest {
    fn registration(
        &self,
        client: &ConnectedClient,
        by: &str,
        token: Option<String>,
    ) -> Result<NodeKeyChange, Error> {
        let Self { node, subcluster, replaces } = self;
        if !is_node_name(node) {
            return Err(Error::BadRequest("this is no name of a node".into()));
        }
        if subcluster.as_ref().is_some_and(|name| SubclusterName::new(name).is_none()) {
            return Err(Error::BadRequest("this is no name of a subcluster".into()));
        }
        let is_key = |id: &String| id == ANY_KEY || id.parse::<KeyId>().is_ok();
        if replaces.as_ref().is_some_and(|id| !is_key(id)) {
            return Err(Error::BadRequest("replaces= takes the id of a key, or any".into()));
        }
        let key = client.key().ok_or_else(|| {
            Error::BadRequest("a node is registered by itself, with eccfg register: the connection must prove its key".into())
        })?;
        let of = NodeKey {
            node: node.to_ascii_lowercase(),
            subcluster: subcluster.clone(),
            by: by.to_owned(),
            when: now(),
            revoked: None,
        };
        let replaces = replaces.clone();
        Ok(NodeKeyChange::Register { key: key.to_string(), of, replaces, token })
    }
}

async fn run(app: &Arc<App>, client: IpAddr, change: NodeKeyChange) -> Result<(), Error> {
    let worker = app.clone();
    Ok(app.pushes.run(client, move || worker.log.change_node_keys(change)).await??)
}

fn now() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    now.as_secs().cast_signed()
}
