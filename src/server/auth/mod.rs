//! Authentication: HTTP Basic, checked against the accounts. A node with a key needs no password.

pub(crate) mod cross_site;

use std::net::IpAddr;
use std::sync::Arc;

use ecconfigd_control::node_identity::ProvenNode;
use ecconfigd_control::{App, Caller, Error, login};
use ecconfigd_http::{RequestBody, request_bytes};
use headers::HeaderMapExt;
use headers::authorization::{Authorization, Basic};
use hyper::{HeaderMap, Request};

/// The caller whose name and password the request brings; without them the node with this `key`, which the
/// connection has proved.
///
/// # Errors
/// [`Error::Unauthorized`] and [`Error::UnknownKey`] if there is neither, or the password is wrong;
/// [`Error::Forbidden`] if the key was revoked, or the nodes' shared password is switched off;
/// [`Error::TooManyLogins`] and [`Error::Busy`] if the password could not be checked.
pub(crate) async fn authenticate(
    app: &Arc<App>,
    request: &Request<RequestBody>,
    client: IpAddr,
    key: Option<&Arc<str>>,
) -> Result<Caller, Error> {
    let Some(Authorization(basic)) = request.headers().typed_get::<Authorization<Basic>>() else {
        return ProvenNode::caller(app, key.ok_or(Error::Unauthorized)?, client);
    };
    login::log_in(app, (basic.username(), basic.password()), client, || request_bytes(request))
        .await
}

/// Checks once more that the caller has the rights with which a request began: its body may come many
/// minutes after its head, and the account may have been deleted or changed meanwhile.
///
/// # Errors
/// Like [`authenticate`].
pub(crate) async fn confirm(
    app: &Arc<App>,
    headers: &HeaderMap,
    caller: &Caller,
) -> Result<(), Error> {
    if let Some(node) = &caller.node {
        return node.check(app);
    }
    let Authorization(basic) =
        headers.typed_get::<Authorization<Basic>>().ok_or(Error::Unauthorized)?;
    login::confirm(app, (basic.username(), basic.password()), caller).await
}
