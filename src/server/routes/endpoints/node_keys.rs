//! `/nodes/NAME/key`: registers the connection's key for a node, or revokes a node's key.

use std::net::IpAddr;
use std::sync::Arc;

use ecconfigd_api::query::parameter;
use ecconfigd_api::{Done, RegisteredKey};
use ecconfigd_control::credentials::join_tokens;
use ecconfigd_control::node_keys::{self, NodeKeyRequest};
use ecconfigd_control::{App, Error};
use ecconfigd_http::ConnectedClient;
use ecconfigd_policy::access::{Action, Actor};
use headers::authorization::{Authorization, Bearer};
use headers::{HeaderMap, HeaderMapExt};
use hyper::Request;

use super::url::{ParsedUrl, UrlDetails, UrlKind};
use crate::endpoints::{Call, HandlerResult};
use crate::request::json;

/// Lists the nodes that have a key.
pub(crate) async fn list(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, .. } = call;
    let state = app.log.state();
    let keys = state.node_keys.valid().map(|(_, key)| key.clone());
    let keys = keys.filter(|key| caller.sees(key.own_subcluster()));
    let mut keys: Vec<_> = keys.map(RegisteredKey::from).collect();
    keys.sort_by(|left, right| left.node.cmp(&right.node));
    Ok(json::ok(&keys))
}

pub(super) fn parse(node: String, query: Option<&str>) -> Result<NodeKeyRequest, Error> {
    Ok(NodeKeyRequest {
        node,
        subcluster: parameter(query, "subcluster")?,
        replaces: parameter(query, "replaces")?,
    })
}

pub(super) fn registration_action(url: &ParsedUrl) -> Action<'_> {
    let UrlDetails::NodeKey(subcluster) = &url.details else {
        unreachable!("the route has the kind NodeKey")
    };
    Action::RegisterNode(subcluster)
}

pub(crate) async fn register(call: Call<'_>) -> HandlerResult {
    let wanted = parse(call.name.clone(), call.query())?;
    let key = call.connection().key().map(Arc::as_ref);
    node_keys::register(call.app, &wanted, key, call.caller).await?;
    Ok(json::ok(&Done {}))
}

pub(crate) async fn revoke(call: Call<'_>) -> HandlerResult {
    let revocation = node_keys::revoke(call.app, &call.name, call.caller).await?;
    Ok(json::ok(&revocation))
}

/// The join token that a request sends instead of a password.
pub(crate) fn bearer_token(headers: &HeaderMap) -> Option<String> {
    let Authorization(token) = headers.typed_get::<Authorization<Bearer>>()?;
    (!ecconfigd_api::is_api_token(token.token())).then(|| token.token().to_owned())
}

/// Registers a node with a join token.
///
/// # Errors
/// [`Error::Unauthorized`] if the token is invalid, which counts as a failed login; [`Error::BadMethod`]; or if the
/// change cannot be committed.
pub(crate) async fn register_with_token(
    app: &Arc<App>,
    token: &str,
    connection: &ConnectedClient,
    address: IpAddr,
    request: &Request<impl Sized>,
) -> HandlerResult {
    // The token has not been checked yet, so the response must not reveal which other URLs exist.
    let uri = request.uri();
    let url = match ParsedUrl::parse(request.method(), uri.path(), uri.query()) {
        Ok(url) if matches!(url.route.kind, UrlKind::NodeKey) => url,
        _ => return Err(Error::Unauthorized),
    };
    let operation = url.route.operation(request.method())?;
    app.authorize(Actor::TokenHolder, (operation.action)(&url))?;

    let wanted = parse(url.name, uri.query())?;
    join_tokens::register(app, token, &wanted, connection.key().map(Arc::as_ref), address).await?;
    Ok(json::ok(&Done {}))
}
