//! `/subclusters/NAME/rollout`: the rollout of the newest revision.

use std::sync::Arc;

use ecconfigd_control::rollouts::{execute, status};
use ecconfigd_control::subclusters::Administrator;
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_http::RequestBody;
use ecconfigd_http::response::Body;
use hyper::{Method, Request, Response, StatusCode};

use crate::request::json;

/// Responds with the rollout status. For POST, executes the command first.
///
/// # Errors
/// If the subcluster does not exist. For POST, [`Error::Forbidden`] unless the caller is an administrator, and
/// [`Error::BadRequest`] if the command does not apply to the current state.
pub(super) async fn handle(
    app: &Arc<App>,
    name: String,
    caller: &Caller,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    let subcluster = app.subcluster(caller, name).await?;
    match *request.method() {
        Method::GET | Method::HEAD => {}
        Method::POST => {
            let administrator = Administrator::new(app, caller)?;
            let command = json::read(app, caller, request).await?;
            let changed = subcluster.clone();
            administrator
                .run(move |admin| execute((&admin.app, &admin.caller), &changed, command))
                .await?;
        }
        _ => return Err(Error::BadMethod("GET, HEAD, POST")),
    }
    Ok(json::respond(StatusCode::OK, &status(&subcluster.snapshot())))
}
