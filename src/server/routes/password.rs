//! `PUT /password`: an account changes its own password.

use std::sync::Arc;

use ecconfigd_api::{Done, PasswordRequest};
use ecconfigd_control::credentials::accounts;
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_http::RequestBody;
use ecconfigd_http::response::Body;
use hyper::{Request, Response, StatusCode};

use crate::request::json;

/// Changes the caller's password. The new password is in effect by the time the response is sent.
///
/// # Errors
/// The errors of [`accounts::change_own_password`].
pub(crate) async fn put(
    app: &Arc<App>,
    caller: &Caller,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    let PasswordRequest { password } = json::read(app, caller, request).await?;
    accounts::change_own_password(app, caller, &password).await?;
    Ok(json::respond(StatusCode::OK, &Done {}))
}
