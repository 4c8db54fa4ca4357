//! `/members`: lists, admits and removes cluster members.

use std::sync::Arc;

use ecconfigd_api::{AdmitRequest, MemberList};
use ecconfigd_control::{App, Caller, Error, members};
use ecconfigd_git::protocol::{FAILOVER_HEADER, KNOWN_MEMBERS_HEADER};
use ecconfigd_http::RequestBody;
use ecconfigd_http::response::Body;
use hyper::{HeaderMap, Method, Request, Response, StatusCode};

use crate::request::json;

/// Lists the members, or admits a server.
///
/// # Errors
/// The errors of [`members::admit`].
pub(crate) async fn handle(
    app: &Arc<App>,
    caller: &Caller,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    if *request.method() == Method::POST {
        return admit(app, caller, request).await;
    }
    let members = app.log.members().statuses().await;
    let admitted = app.log.members().admitted();
    Ok(json::respond(StatusCode::OK, &MemberList { members, admitted }))
}

async fn admit(
    app: &Arc<App>,
    caller: &Caller,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    let AdmitRequest { name, key } = json::read(app, caller, request).await?;
    let introduction = members::admit(app, caller, name, &key).await?;
    Ok(json::respond(StatusCode::OK, &introduction))
}

/// `DELETE /members/NAME`: removes a member.
///
/// # Errors
/// The errors of [`members::remove`].
pub(crate) async fn remove(
    app: &Arc<App>,
    name: String,
    caller: &Caller,
) -> Result<Response<Body>, Error> {
    members::remove(app, caller, name).await?;
    Ok(json::respond(StatusCode::OK, &()))
}

/// The tag of the client's cached member list, or `None` if the client does not want the list.
pub(crate) fn known_list(headers: &HeaderMap) -> Option<u64> {
    headers.get(KNOWN_MEMBERS_HEADER)?.to_str().ok()?.parse().ok()
}

/// Whether the client would rather try another server than use an impaired one.
pub(crate) fn can_fail_over(headers: &HeaderMap) -> bool {
    headers.contains_key(FAILOVER_HEADER)
}
