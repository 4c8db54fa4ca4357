//! `PUT /password`: an account changes its own password.

use std::sync::Arc;

use ecconfigd_accounts::{self as accounts, Role};
use ecconfigd_api::{Done, PasswordRequest};
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_http::RequestBody;
use ecconfigd_http::response::Body;
use ecconfigd_repository as repository;
use headers::HeaderMapExt;
use headers::authorization::{Authorization, Basic};
use hyper::{Method, Request, Response, StatusCode};

use crate::request::json;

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
    if *request.method() != Method::PUT {
        return Err(Error::BadMethod("PUT"));
    }
    if caller.role() == Role::Service {
        return Err(Error::Forbidden(
            "all nodes use the password of this account: set it on a server, with ecconfigd passwd"
                .into(),
        ));
    }
    let Authorization(login) =
        request.headers().typed_get::<Authorization<Basic>>().ok_or(Error::Unauthorized)?;
    let PasswordRequest { password } = json::read(app, caller, request).await?;
    let (worker, name) = (app.clone(), caller.account.name.clone());
    let changed = app.pools.hashes.run(caller.client, move || {
        accounts::check_password(&password)?;
        accounts::check_strength(&name, &password)?;
        worker.accounts.file.replace_password(&name, login.password(), &password)?;
        worker.accounts.fresh();
        Ok(())
    });
    changed.await?.map_err(|error| match error {
        accounts::Error::NoAccount(_) => Error::Unauthorized,
        accounts::Error::BadPassword | accounts::Error::WeakPassword(_) => {
            Error::BadRequest(error.to_string())
        }
        error => repository::Error::Io(std::io::Error::other(error)).into(),
    })?;
    app.log.audit(caller.audit_record("changed the password of this account".into()));
    Ok(json::respond(StatusCode::OK, &Done {}))
}
