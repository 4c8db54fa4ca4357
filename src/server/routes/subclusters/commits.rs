//! `POST /subclusters/NAME/commits`: commits file changes, an undo, a cherry-pick or a copy.

use std::sync::Arc;

use ecconfigd_api::CommitRequest;
use ecconfigd_control::limits::MAX_COMMIT_BODY;
use ecconfigd_control::subclusters::Administrator;
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_http::RequestBody;
use ecconfigd_http::response::Body;
use ecconfigd_policy::access::Action;
use hyper::{Request, Response, StatusCode};

use crate::request::json;

/// Responds with 201 if the request has changed anything, and otherwise with 200.
///
/// # Errors
/// If the body is malformed, and the errors of [`Administrator::commit`].
pub(super) async fn post(
    app: &Arc<App>,
    caller: &Caller,
    name: String,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    caller.authorize(app, Action::Push(&name)).await?;
    let upload = json::receive(app, caller, request, MAX_COMMIT_BODY).await?;
    let subcluster = app.subcluster(caller, name).await?;
    let work = move |administrator: &Administrator| {
        let request: CommitRequest = json::parse(&upload, MAX_COMMIT_BODY)?;
        administrator.commit(&subcluster, &request)
    };
    let accepted = Administrator::check(app, caller)?.run(work).await?;
    let response = accepted.with_notice(app, caller).await;
    let status = if response.changed { StatusCode::CREATED } else { StatusCode::OK };
    Ok(json::respond(status, &response))
}
