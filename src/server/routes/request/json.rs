//! JSON requests and responses.

use std::io::Read;
use std::sync::Arc;

use ecconfigd_base::message::shorten;
use ecconfigd_control::limits::MAX_JSON_BODY;
use ecconfigd_control::{App, Caller, Error};
use ecconfigd_http::RequestBody;
use ecconfigd_http::response::{Body, JSON, full, new_response};
use hyper::body::Body as _;
use hyper::header::CONTENT_TYPE;
use hyper::{HeaderMap, Request, Response, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::upload::Upload;

/// Bounds a parse error, in characters, because it may quote a value of any size.
const MAX_ERROR_LENGTH: usize = 500;

/// Reads a JSON request body. The content type is required, because browsers do not send it cross-site without the
/// server's consent.
///
/// # Errors
/// [`Error::NotJson`], [`Error::TooLarge`], [`Error::BadRequest`] if the body does not match `T`, and the errors of
/// [`Upload::receive`] and [`Caller::check_revocation`].
pub(crate) async fn read<T: DeserializeOwned>(
    app: &Arc<App>,
    caller: &Caller,
    request: Request<RequestBody>,
) -> Result<T, Error> {
    parse(&receive(app, caller, request, MAX_JSON_BODY).await?, MAX_JSON_BODY)
}

/// Receives a JSON body of up to `limit` bytes, for [`parse`].
///
/// # Errors
/// Same as [`read`].
pub(crate) async fn receive(
    app: &Arc<App>,
    caller: &Caller,
    request: Request<RequestBody>,
    limit: u64,
) -> Result<Upload, Error> {
    let (head, body) = request.into_parts();
    if !is_json(&head.headers) {
        return Err(Error::NotJson);
    }
    // Reject early. Only git needs an oversized body to be read to the end.
    if body.size_hint().lower() > limit {
        return Err(Error::TooLarge(limit));
    }
    let upload = Upload::receive(&head.headers, body, limit, app, caller).await?;
    // The client decides how long its body takes, and its credential may have ended meanwhile.
    caller.check_revocation(app)?;
    Ok(upload)
}

pub(super) fn is_json(headers: &HeaderMap) -> bool {
    let content_type = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let kind = content_type.and_then(|value| value.split(';').next());
    kind.is_some_and(|kind| kind.trim().eq_ignore_ascii_case(JSON))
}

/// Decompresses and parses a body. Blocks if it is large.
///
/// # Errors
/// Same as [`read`].
pub(crate) fn parse<T: DeserializeOwned>(upload: &Upload, limit: u64) -> Result<T, Error> {
    let mut content = Vec::new();
    // The limit applies again, because a small compressed body can expand to a huge one.
    let mut reader = upload.reader().take(limit + 1);
    reader.read_to_end(&mut content).map_err(|_| Error::ClientDisconnected)?;
    if content.len() as u64 > limit {
        return Err(Error::TooLarge(limit));
    }
    serde_json::from_slice(&content).map_err(|error| {
        let what = shorten(&error.to_string().replace(char::is_control, " "), MAX_ERROR_LENGTH);
        Error::BadRequest(format!("malformed request: {what}").into())
    })
}

pub(crate) fn respond(status: StatusCode, content: &impl Serialize) -> Response<Body> {
    new_response(status, JSON, full(line(content)))
}

pub(crate) fn ok(content: &impl Serialize) -> Response<Body> {
    respond(StatusCode::OK, content)
}

/// Serializes a value as JSON, with a trailing newline for terminals.
pub(crate) fn line(value: &impl Serialize) -> Vec<u8> {
    let mut line = serde_json::to_vec(value).expect("names and numbers can be written as JSON");
    line.push(b'\n');
    line
}
