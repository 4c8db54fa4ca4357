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

/// Sets the password of the caller's account. It is in use when this answers.
///
/// # Errors
/// [`Error::BadMethod`], [`Error::Forbidden`] for the account of the nodes, [`Error::BadRequest`] with the
/// reason if the password cannot be used or is weak, and [`Error::Unauthorized`] if the old password has been
/// changed meanwhile.
pub(crate) async fn put(
    app: &Arc<App>,
    caller: &Caller,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    require_method(&request, "PUT")?;
    if caller.role() == Role::Service {
        return Err(Error::Forbidden(
            "all nodes use the password of this account: set it on a server, with ecconfigd passwd"
                .into(),
        ));
    }
    let Authorization(old) =
        request.headers().typed_get::<Authorization<Basic>>().ok_or(Error::Unauthorized)?;
    let PasswordRequest { password } = json::read(app, caller, request).await?;
    login::change_password(app, caller, old.password().to_owned(), password).await?;
    Ok(json::respond(StatusCode::OK, &Done {}))
}
