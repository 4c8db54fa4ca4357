//! `/subclusters/NAME/secret-keys…`, `…/recipient` and `…/secrets`: the keys for secrets, and the plaintexts.

use data_encoding::BASE64;
use ecconfigd_api::{Done, SecretComparison, SecretKeyRequest, SecretsResponse};
use ecconfigd_control::secrets;
use ecconfigd_control::subclusters::Administrator;
use ecconfigd_http::response::text;
use hyper::StatusCode;
use hyper::header::{CACHE_CONTROL, HeaderValue};

use crate::endpoints::{Call, HandlerResult};
use crate::request::json;

pub(crate) async fn list_keys(call: Call<'_>) -> HandlerResult {
    let keys = secrets::list_keys(call.app, call.caller, call.subcluster).await?;
    Ok(json::ok(&keys))
}

pub(crate) async fn create_key(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, subcluster: name, request, .. } = call;
    let SecretKeyRequest { replaces } = json::read(app, caller, request).await?;
    let created = secrets::create_key(app, caller, name, replaces).await?;
    Ok(json::respond(StatusCode::CREATED, &created))
}

/// Destroys an old key.
pub(crate) async fn destroy_key(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, subcluster, name: recipient, .. } = call;
    secrets::destroy_key(app, caller, subcluster, recipient).await?;
    Ok(json::ok(&Done {}))
}

/// Responds with the current recipient, in the form that `age --recipients-file` reads.
pub(crate) async fn recipient(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, subcluster: name, .. } = call;
    Ok(text(StatusCode::OK, &secrets::recipient(app, caller, name).await?))
}

/// Responds with plaintexts.
pub(crate) async fn read(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, subcluster: name, request, .. } = call;
    let wanted = json::read(app, caller, request).await?;
    let plaintexts = secrets::read(app, caller, name, wanted).await?;
    let plaintexts = plaintexts.iter().map(|plaintext| BASE64.encode(plaintext)).collect();
    let mut response = json::ok(&SecretsResponse { plaintexts });
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(response)
}

/// Responds with the secrets that another revision has too.
pub(crate) async fn compare(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, subcluster: name, request, .. } = call;
    let wanted = json::read(app, caller, request).await?;
    let same = secrets::compare(Administrator::check(app, caller)?, name, wanted).await?;
    Ok(json::ok(&SecretComparison { same: same.into_iter().collect() }))
}
