//! Helpers for building responses.

use std::io;

use bytes::Bytes;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Empty, Full};
use hyper::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderMap, HeaderValue, LOCATION,
    X_CONTENT_TYPE_OPTIONS,
};
use hyper::{Response, StatusCode};

/// The body type of all responses.
pub type Body = UnsyncBoxBody<Bytes, io::Error>;

/// Marks a streamed response, which is never entirely in memory.
#[derive(Clone)]
pub struct StreamedBody;

/// The content type of plain text.
pub const TEXT: &str = "text/plain; charset=utf-8";
/// The content type of JSON.
pub const JSON: &str = "application/json";
/// The content type of server-sent events.
pub const EVENTS: &str = "text/event-stream";

/// A body that is entirely in memory.
pub fn full(content: impl Into<Bytes>) -> Body {
    Full::new(content.into()).map_err(|never| match never {}).boxed_unsync()
}

/// An empty body.
pub fn empty() -> Body {
    Empty::new().map_err(|never| match never {}).boxed_unsync()
}

/// Builds a response. Its headers forbid scripts, content sniffing and caching, because nearly all responses require
/// authentication, which a cache would bypass.
pub fn new_response(status: StatusCode, content_type: &str, body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    *response.headers_mut() = default_headers(content_type);
    response
}

/// The standard headers of a response with this content type.
pub fn default_headers(content_type: &str) -> HeaderMap {
    /// Leaves capacity for headers that are added later.
    const HEADERS: usize = 12;
    let mut headers = HeaderMap::with_capacity(HEADERS);
    let content_type = HeaderValue::from_str(content_type).expect("content types are ASCII");
    headers.insert(CONTENT_TYPE, content_type);
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    let policy = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'";
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::from_static(policy));
    headers
}

/// A plain-text response, with a newline appended.
pub fn text(status: StatusCode, line: &str) -> Response<Body> {
    new_response(status, TEXT, full(format!("{line}\n")))
}

/// A permanent redirect.
pub fn redirect(to: &str) -> Response<Body> {
    let mut response = new_response(StatusCode::PERMANENT_REDIRECT, TEXT, empty());
    // The target is derived from the request's URL, so it is a valid header value.
    if let Ok(location) = HeaderValue::from_str(to) {
        response.headers_mut().insert(LOCATION, location);
    }
    response
}
