//! Making answers.

use std::io;

use bytes::Bytes;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Empty, Full};
use hyper::body::Body as _;
use hyper::header::{
    CACHE_CONTROL, CONTENT_LENGTH, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderMap, HeaderValue,
    LOCATION, X_CONTENT_TYPE_OPTIONS,
};
use hyper::{Response, StatusCode};

/// The body of every answer.
pub type Body = UnsyncBoxBody<Bytes, io::Error>;

/// Marks an answer that is read piece by piece, so that not all of it is in memory at once.
#[derive(Clone)]
pub struct ReadInPieces;

/// The content type of plain text.
pub const TEXT: &str = "text/plain; charset=utf-8";
/// The content type of JSON.
pub const JSON: &str = "application/json";
/// The content type of server-sent events.
pub const EVENTS: &str = "text/event-stream";

/// A body that is in memory as a whole.
pub fn full(content: impl Into<Bytes>) -> Body {
    Full::new(content.into()).map_err(|never| match never {}).boxed_unsync()
}

/// An empty body.
pub fn empty() -> Body {
    Empty::new().map_err(|never| match never {}).boxed_unsync()
}

/// The answer to HEAD: the one to GET without its content. hyper leaves the content out itself with
/// HTTP/1, but not with HTTP/2, where clients take content for a breach of the protocol.
pub fn without_body(response: Response<Body>) -> Response<Body> {
    let length = response.body().size_hint().exact().filter(|&length| length > 0);
    let (mut head, _) = response.into_parts();
    if let Some(length) = length {
        head.headers.insert(CONTENT_LENGTH, length.into());
    }
    Response::from_parts(head, empty())
}

/// An answer of this content type. No browser may run it or take it for another type, and no cache
/// may keep it: nearly all answers needed a password, which a cache does not ask for.
pub fn answer(status: StatusCode, content_type: &str, body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    *response.headers_mut() = headers_of(content_type);
    response
}

/// The headers that all answers of this content type have.
pub fn headers_of(content_type: &str) -> HeaderMap {
    /// Room for the headers that are added later, too.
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

/// An answer that is one line of text.
pub fn text(status: StatusCode, line: &str) -> Response<Body> {
    answer(status, TEXT, full(format!("{line}\n")))
}

/// Redirects for good.
pub fn redirect(to: &str) -> Response<Body> {
    let mut response = answer(StatusCode::PERMANENT_REDIRECT, TEXT, empty());
    // What the client sent is a valid header value again.
    if let Ok(location) = HeaderValue::from_str(to) {
        response.headers_mut().insert(LOCATION, location);
    }
    response
}
