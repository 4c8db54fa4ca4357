//! Authentication: HTTP Basic, checked against the accounts, or an API token. A node with a key needs no password.

pub(crate) mod cross_site;

use std::net::IpAddr;
use std::sync::Arc;

use ecconfigd_api::is_api_token;
use ecconfigd_control::node_identity::AuthenticatedNode;
use ecconfigd_control::{App, Caller, Error, login};
use ecconfigd_http::{ConnectedClient, RequestBody, request_bytes};
use headers::HeaderMapExt;
use headers::authorization::{Authorization, Basic, Bearer};
use hyper::Request;

/// Authenticates a request by its name and password or its API token or, if it has none, by the connection's node key.
///
/// # Errors
/// [`Error::Unauthorized`] or [`Error::UnknownKey`] if the credentials are missing or wrong; [`Error::Forbidden`] if
/// the key was revoked or the shared node password is disabled; [`Error::TooManyLogins`] or [`Error::Busy`] if the
/// password cannot be checked now.
pub(crate) async fn authenticate(
    app: &Arc<App>,
    request: &Request<RequestBody>,
    client: IpAddr,
    connection: &ConnectedClient,
) -> Result<Caller, Error> {
    let Some(Authorization(basic)) = request.headers().typed_get::<Authorization<Basic>>() else {
        return match request.headers().typed_get::<Authorization<Bearer>>() {
            Some(bearer) => with_token(app, bearer.token(), client, request).await,
            None => {
                AuthenticatedNode::caller(app, connection.key().ok_or(Error::Unauthorized)?, client)
            }
        };
    };
    // A client such as git sends a token in place of the password.
    if is_api_token(basic.password()) {
        return with_token(app, basic.password(), client, request).await;
    }
    let bytes = || request_bytes(request);
    login::log_in_on(app, connection, basic.username(), basic.password(), client, bytes).await
}

async fn with_token(
    app: &Arc<App>,
    token: &str,
    client: IpAddr,
    request: &Request<RequestBody>,
) -> Result<Caller, Error> {
    // Boxed to keep the future of every request small.
    Box::pin(login::token::log_in(app, token, client, || request_bytes(request))).await
}
