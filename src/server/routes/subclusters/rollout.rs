//! `/subclusters/NAME/rollout`: the revision that goes out to the nodes in waves.

use std::sync::Arc;

use ecconfigd_control::rollouts::{give_order, status};
use ecconfigd_control::subclusters::Administrator;
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_http::RequestBody;
use ecconfigd_http::response::Body;
use hyper::{Method, Request, Response, StatusCode};

use crate::request::json;

/// Answers with the state, after an order if there is one.
///
/// # Errors
/// If there is no such subcluster, [`Error::Forbidden`] if somebody else than an administrator gives an order, and
/// [`Error::BadRequest`] if it makes no sense now.
pub(super) async fn answer(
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
                .run(move |it| give_order((&it.app, &it.caller), &changed, command))
                .await?;
        }
        _ => return Err(Error::BadMethod("GET, HEAD, POST")),
    }
    Ok(json::respond(StatusCode::OK, &status(&subcluster.snapshot())))
}
