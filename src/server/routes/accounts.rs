//! `/accounts`: lists, creates, changes and removes accounts.

use std::sync::Arc;

use ecconfigd_accounts::Role;
use ecconfigd_api::query::decode;
use ecconfigd_api::{AccountRoleRequest, NewAccountRequest, PasswordRequest};
use ecconfigd_control::login::management::{self, AccountOperation};
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_http::RequestBody;
use ecconfigd_http::response::Body;
use hyper::{Method, Request, Response, StatusCode};

use super::Route;
use crate::request::json;

/// Parses what follows `/accounts/`.
///
/// # Errors
/// If the URL is unknown or malformed.
pub(super) fn parse(below: &str) -> Result<Route, Error> {
    match below.split_once('/') {
        None => Ok(Route::Account(decode(below)?)),
        Some((name, "role")) => Ok(Route::AccountRole(decode(name)?)),
        Some((name, "password")) => Ok(Route::AccountPassword(decode(name)?)),
        Some(_) => Err(Error::NoRoute),
    }
}

/// Handles a request for one of the routes of accounts.
///
/// # Errors
/// If the body is invalid, and the errors of [`management::execute`].
pub(crate) async fn handle(
    app: &Arc<App>,
    route: Route,
    caller: &Caller,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    let (name, operation, status) = match route {
        Route::Account(name) => (name, AccountOperation::Remove, StatusCode::OK),
        Route::AccountRole(name) => {
            let AccountRoleRequest { role } = json::read(app, caller, request).await?;
            (name, AccountOperation::SetRole(parse_role(&role)?), StatusCode::OK)
        }
        Route::AccountPassword(name) => {
            let PasswordRequest { password } = json::read(app, caller, request).await?;
            (name, AccountOperation::SetPassword(password), StatusCode::OK)
        }
        _ if request.method() == Method::POST => {
            let NewAccountRequest { name, role, password } =
                json::read(app, caller, request).await?;
            let role = role.as_deref().map_or(Ok(Role::Reader), parse_role)?;
            (name, AccountOperation::Create { role, password }, StatusCode::CREATED)
        }
        _ => return Ok(json::respond(StatusCode::OK, &management::list(app))),
    };
    Ok(json::respond(status, &management::execute(app, caller, name, operation).await?))
}

fn parse_role(text: &str) -> Result<Role, Error> {
    // The error quotes the text, where a line break could add a hint.
    text.escape_default().to_string().parse().map_err(Error::BadRequest)
}
