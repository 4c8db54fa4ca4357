//! `/accounts`: lists, creates, changes and removes accounts.

use std::sync::Arc;

use ecconfigd_api::query::{decode, flag};
use ecconfigd_api::{NewAccountRequest, PasswordResetRequest, REVOKE_NODES};
use ecconfigd_control::credentials::accounts::{self, NewPassword};
use ecconfigd_control::credentials::{execute, query};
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
        Some((name, "impact")) => Ok(Route::AccountImpact(decode(name)?)),
        Some(_) => Err(Error::NoRoute),
    }
}

/// Handles a request for one of the routes of accounts.
///
/// # Errors
/// If the body is invalid, and the errors of the functions in [`accounts`].
pub(crate) async fn handle(
    app: &Arc<App>,
    route: Route,
    caller: &Caller,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    let update = match route {
        Route::Account(name) => {
            let revokes_nodes = flag(request.uri().query(), REVOKE_NODES)?;
            execute(app, caller, move |planner| accounts::remove(planner, &name, revokes_nodes))
                .await?
        }
        Route::AccountImpact(name) => {
            let impact =
                query(app, caller, move |planner| accounts::impact(planner, &name)).await?;
            return Ok(json::respond(StatusCode::OK, &impact));
        }
        Route::AccountRole(name) => {
            let wanted = json::read(app, caller, request).await?;
            execute(app, caller, move |planner| accounts::set_role(planner, &name, wanted)).await?
        }
        Route::AccountPassword(name) => {
            let wanted: PasswordResetRequest = json::read(app, caller, request).await?;
            let password = NewPassword::received(app, caller, &name, &wanted.password).await?;
            execute(app, caller, move |planner| {
                accounts::set_password(planner, &name, &wanted, password)
            })
            .await?
        }
        _ if request.method() == Method::POST => {
            let wanted: NewAccountRequest = json::read(app, caller, request).await?;
            let password = match &wanted.password {
                Some(password) => {
                    Some(NewPassword::received(app, caller, &wanted.name, password).await?)
                }
                None => None,
            };
            let update =
                execute(app, caller, |planner| accounts::create(planner, wanted, password)).await?;
            return Ok(json::respond(StatusCode::CREATED, &update));
        }
        _ => return Ok(json::respond(StatusCode::OK, &accounts::list(app))),
    };
    Ok(json::respond(StatusCode::OK, &update))
}
