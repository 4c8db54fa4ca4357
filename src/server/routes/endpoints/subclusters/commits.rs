//! `POST /subclusters/NAME/commits`: commits file changes, an undo, a cherry-pick or a copy.

use ecconfigd_api::CommitRequest;
use ecconfigd_control::limits::MAX_COMMIT_BODY;
use ecconfigd_control::subclusters::Administrator;
use ecconfigd_policy::access::Action;
use hyper::StatusCode;

use crate::endpoints::{Call, HandlerResult};
use crate::request::json;

/// Responds with 201 if the request has changed anything, and otherwise with 200.
pub(crate) async fn post(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, subcluster: name, request, .. } = call;
    // The route's action names no subcluster, and a caller may see `global` without being allowed to change it.
    caller.authorize(app, Action::Push(&name)).await?;
    let upload = json::receive(app, caller, request, MAX_COMMIT_BODY).await?;
    let subcluster = app.store.get(&name)?;

    let work = move |administrator: &Administrator| {
        let request: CommitRequest = json::parse(&upload, MAX_COMMIT_BODY)?;
        administrator.commit(&subcluster, &request)
    };
    let accepted = Administrator::check(app, caller)?.run(work).await?;
    let response = accepted.with_notice(app, caller).await;
    let status = if response.changed { StatusCode::CREATED } else { StatusCode::OK };
    Ok(json::respond(status, &response))
}
