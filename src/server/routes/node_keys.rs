//! `/nodes/NAME/key`: registers the connection's key for a node, or revokes a node's key.

use std::net::IpAddr;
use std::sync::Arc;

use ecconfigd_api::{Done, RegisteredKey};
use ecconfigd_control::credentials::join_tokens;
use ecconfigd_control::node_keys::{self, NodeKeyRequest};
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_http::ConnectedClient;
use ecconfigd_http::response::Body;
use ecconfigd_policy::access::Actor;
use headers::authorization::{Authorization, Bearer};
use headers::{HeaderMap, HeaderMapExt};
use hyper::{Method, Request, Response, StatusCode};

use super::Route;
use crate::request::json;

/// Lists the nodes that have a key.
pub(crate) fn list(app: &App, caller: &Caller) -> Response<Body> {
    let state = app.log.state();
    let keys = state.node_keys.valid().map(|(_, key)| key.clone());
    let keys = keys.filter(|key| caller.sees(key.own_subcluster()));
    let mut keys: Vec<_> = keys.map(RegisteredKey::from).collect();
    keys.sort_by(|a, b| a.node.cmp(&b.node));
    json::respond(StatusCode::OK, &keys)
}

/// Registers a node or revokes its key.
///
/// # Errors
/// The errors of [`node_keys::register`] and [`node_keys::revoke`].
pub(crate) async fn handle<B>(
    app: &Arc<App>,
    wanted: NodeKeyRequest,
    (caller, client): (&Caller, &ConnectedClient),
    request: &Request<B>,
) -> Result<Response<Body>, Error> {
    if request.method() != Method::PUT {
        let revocation = node_keys::revoke(app, &wanted.node, caller).await?;
        return Ok(json::respond(StatusCode::OK, &revocation));
    }
    node_keys::register(app, &wanted, client.key().map(|key| &**key), caller).await?;
    Ok(json::respond(StatusCode::OK, &Done {}))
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
    client: (&ConnectedClient, IpAddr),
    request: &Request<impl Sized>,
) -> Result<Response<Body>, Error> {
    let (client, address) = client;
    let uri = request.uri();
    let route = Route::parse(uri.path(), uri.query()).map_err(|_| Error::Unauthorized)?;
    let Route::NodeKey(wanted) = &route else { return Err(Error::Unauthorized) };
    app.authorize(Actor::TokenHolder, route.action(request.method())?)?;
    join_tokens::register(app, token, wanted, client.key().map(|key| &**key), address).await?;
    Ok(json::respond(StatusCode::OK, &Done {}))
}
