//! `/members`: the servers of the cluster. Administrators admit servers here, and put them out.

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
/// [`Error::BadMethod`], [`Error::Forbidden`] for all but administrators who admit one, and
/// [`Error::BadRequest`] if its name or key is malformed.
pub(crate) async fn answer(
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
    caller.require_administrator("only administrators may let servers into the cluster")?;
    let AdmitRequest { name, key } = json::read(app, caller, request).await?;
    let introduction = members::admit(app, caller, name, &key).await?;
    Ok(json::respond(StatusCode::OK, &introduction))
}

/// `DELETE /members/NAME`: puts the server out of the cluster.
///
/// # Errors
/// [`Error::BadMethod`], [`Error::Forbidden`] for all but administrators, and if the change could
/// not be committed.
pub(crate) async fn answer_for_one(
    app: &Arc<App>,
    name: String,
    caller: &Caller,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    require_method(&request, "DELETE")?;
    members::remove(app, caller, name).await?;
    Ok(json::respond(StatusCode::OK, &()))
}

/// The tag of the member list that a client knows; `None` if it wants no list.
pub(crate) fn known_list(headers: &HeaderMap) -> Option<u64> {
    headers.get(KNOWN_MEMBERS_HEADER)?.to_str().ok()?.parse().ok()
}
