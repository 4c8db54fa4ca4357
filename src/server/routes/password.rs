//! `PUT /password`: an account changes its own password.

use std::sync::Arc;

use ecconfigd_accounts::Role;
use ecconfigd_api::{Done, PasswordRequest};
use ecconfigd_control::{App, Caller, Error, login};
use ecconfigd_http::RequestBody;
use ecconfigd_http::response::Body;
use headers::HeaderMapExt;
use headers::authorization::{Authorization, Basic};
use hyper::{Request, Response, StatusCode};

use crate::request::{json, require_method};

/// Changes the caller's password. The new password is in effect by the time the response is sent.
///
/// # Errors
/// [`Error::BadMethod`], [`Error::Forbidden`] for a service account, and the errors of [`login::change_password`].
pub(crate) async fn put(
    app: &Arc<App>,
    caller: &Caller,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    require_method(&request, "PUT")?;
    if caller.role() == Role::Service {
        let name = &caller.account.name;
        let message = format!(
            "cannot change the password of {name} remotely, because all nodes share it\n\
             hint: run `ecconfigd passwd {name}` on a server"
        );
        return Err(Error::Forbidden(message.into()));
    }
    let Authorization(old) =
        request.headers().typed_get::<Authorization<Basic>>().ok_or(Error::Unauthorized)?;
    let PasswordRequest { password } = json::read(app, caller, request).await?;
    login::change_password(app, caller, old.password().to_owned(), password).await?;
    Ok(json::respond(StatusCode::OK, &Done {}))
}
