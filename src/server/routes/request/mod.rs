//! Request checks and body readers that several routes share.

pub(crate) mod json;
pub(crate) mod report;
pub(crate) mod upload;

use ecconfigd_control::Error;
use hyper::header::{ACCEPT, HOST, HeaderMap};
use hyper::{Method, Request, Version};

/// Rejects method names that cannot be valid. Names are case-sensitive, and all standard ones are upper case (RFC 9110,
/// section 9.1).
///
/// # Errors
/// [`Error::UnknownMethod`] if the name contains a lower-case letter.
pub(crate) fn require_known<B>(request: &Request<B>) -> Result<(), Error> {
    if request.method().as_str().bytes().any(|letter| letter.is_ascii_lowercase()) {
        Err(Error::UnknownMethod)
    } else {
        Ok(())
    }
}

/// Requires GET or HEAD.
pub(crate) fn require_get<B>(request: &Request<B>) -> Result<(), Error> {
    match *request.method() {
        Method::GET | Method::HEAD => Ok(()),
        _ => Err(Error::BadMethod("GET, HEAD".into())),
    }
}

/// Rejects a request with more than one host, because a proxy and this server could each use a different one. Also
/// rejects an HTTP/1.1 request without a host; HTTP/1.0 does not require one (RFC 9112, section 3.2).
pub(crate) fn require_one_host<B>(request: &Request<B>) -> Result<(), Error> {
    let mut named = request.headers().get_all(HOST).iter();
    let first = named.next();
    let second = named.next();
    if second.is_some() {
        return Err(bad("the request has more than one Host header"));
    }
    if first.is_none() && request.version() == Version::HTTP_11 {
        return Err(bad("the request has no Host header"));
    }
    Ok(())
}

fn bad(what: &str) -> Error {
    Error::BadRequest(what.into())
}

/// Whether `Accept` lists this media type with a non-zero weight (RFC 9110, section 12.5.1).
pub(crate) fn accepts(headers: &HeaderMap, media_type: &str) -> bool {
    accepted_ranges(headers).any(|range| {
        let mut parts = range.split(';').map(str::trim);
        if !parts.next().is_some_and(|kind| kind.eq_ignore_ascii_case(media_type)) {
            return false;
        }
        let weight = parts.find_map(|part| part.strip_prefix("q=")?.parse::<f32>().ok());
        weight != Some(0.0)
    })
}

/// The items of all `Accept` headers, each with its parameters.
fn accepted_ranges(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    let values = headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(','))
}
