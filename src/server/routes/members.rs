//! `/members`: lists, admits and removes cluster members.

use std::sync::Arc;

use ecconfigd_api::{AdmitRequest, MemberList};
use ecconfigd_control::{App, Caller, Error, members};
use ecconfigd_git::protocol::KNOWN_MEMBERS_HEADER;
use ecconfigd_http::RequestBody;
use ecconfigd_http::response::Body;
use hyper::{HeaderMap, Method, Request, Response, StatusCode};

use crate::request::{json, require_method};

/// Lists the members, or admits a server.
///
/// # Errors
/// [`Error::BadMethod`]; when admitting a server, [`Error::Forbidden`] unless the caller is an administrator, and
/// [`Error::BadRequest`] if the name or key is malformed.
pub(crate) async fn handle(
    app: &Arc<App>,
    caller: &Caller,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    match *request.method() {
        Method::GET | Method::HEAD => {
            let members = app.log.members().statuses().await;
            let admitted = app.log.members().admitted();
            Ok(json::respond(StatusCode::OK, &MemberList { members, admitted }))
        }
        Method::POST => admit(app, caller, request).await,
        _ => Err(Error::BadMethod("GET, HEAD, POST")),
    }
}

async fn admit(
    app: &Arc<App>,
    caller: &Caller,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    caller.require_administrator("only administrators may admit servers to the cluster")?;
    let AdmitRequest { name, key } = json::read(app, caller, request).await?;
    let introduction = members::admit(app, caller, name, &key).await?;
    Ok(json::respond(StatusCode::OK, &introduction))
}

/// `DELETE /members/NAME`: removes a member.
///
/// # Errors
/// [`Error::BadMethod`], and the errors of [`members::remove`].
pub(crate) async fn handle_one(
    app: &Arc<App>,
    name: String,
    caller: &Caller,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    require_method(&request, "DELETE")?;
    members::remove(app, caller, name).await?;
    Ok(json::respond(StatusCode::OK, &()))
}

/// The tag of the client's cached member list, or `None` if the client does not want the list.
pub(crate) fn known_list(headers: &HeaderMap) -> Option<u64> {
    headers.get(KNOWN_MEMBERS_HEADER)?.to_str().ok()?.parse().ok()
}
