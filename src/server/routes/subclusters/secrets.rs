//! `/subclusters/NAME/secret-keys…`, `…/recipient` and `…/secrets`: the keys for secrets, and the plaintexts.

use std::sync::Arc;

use data_encoding::BASE64;
use ecconfigd_api::{Done, SecretComparison, SecretKeyRequest, SecretsResponse};
use ecconfigd_control::subclusters::Administrator;
use ecconfigd_control::{App, Caller, Error, secrets};
use ecconfigd_http::RequestBody;
use ecconfigd_http::response::{Body, text};
use hyper::header::{CACHE_CONTROL, HeaderValue};
use hyper::{Method, Request, Response, StatusCode};

use crate::request::json;

/// Lists the keys, or creates one.
pub(super) async fn keys(
    app: &Arc<App>,
    caller: &Caller,
    name: String,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    match *request.method() {
        Method::POST => {
            let SecretKeyRequest { replaces } = json::read(app, caller, request).await?;
            let created = secrets::create_key(app, caller, name, replaces).await?;
            Ok(json::respond(StatusCode::CREATED, &created))
        }
        _ => Ok(json::respond(StatusCode::OK, &secrets::list_keys(app, caller, name).await?)),
    }
}

/// Destroys an old key.
pub(super) async fn destroy_key(
    app: &Arc<App>,
    caller: &Caller,
    name: String,
    recipient: String,
) -> Result<Response<Body>, Error> {
    secrets::destroy_key(app, caller, name, recipient).await?;
    Ok(json::respond(StatusCode::OK, &Done {}))
}

/// Responds with the current recipient, in the form that `age --recipients-file` reads.
pub(super) async fn recipient(
    app: &Arc<App>,
    caller: &Caller,
    name: String,
) -> Result<Response<Body>, Error> {
    Ok(text(StatusCode::OK, &secrets::recipient(app, caller, name).await?))
}

/// Responds with plaintexts.
pub(super) async fn read(
    app: &Arc<App>,
    caller: &Caller,
    name: String,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    let wanted = json::read(app, caller, request).await?;
    let plaintexts = secrets::read(app, caller, name, wanted).await?;
    let plaintexts = plaintexts.iter().map(|plaintext| BASE64.encode(plaintext)).collect();
    let mut response = json::respond(StatusCode::OK, &SecretsResponse { plaintexts });
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(response)
}

/// Responds with the secrets that another revision has too.
pub(super) async fn compare(
    app: &Arc<App>,
    caller: &Caller,
    name: String,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    let wanted = json::read(app, caller, request).await?;
    let same = secrets::compare(Administrator::check(app, caller)?, name, wanted).await?;
    Ok(json::respond(StatusCode::OK, &SecretComparison { same: same.into_iter().collect() }))
}
