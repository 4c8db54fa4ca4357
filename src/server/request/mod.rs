//! What several routes check and read of a request.

pub(crate) mod json;
pub(crate) mod upload;

use ecconfigd_control::Error;
use hyper::header::HOST;
use hyper::{Method, Request, Version};

/// Refuses methods that no server knows. The names of methods know capital letters from small ones,
/// and no method that there is has any of these (RFC 9110, section 9.1).
///
/// # Errors
/// [`Error::NoMethod`] if the method's name has a small letter.
pub(crate) fn require_known<B>(request: &Request<B>) -> Result<(), Error> {
    match request.method().as_str().bytes().any(|letter| letter.is_ascii_lowercase()) {
        true => Err(Error::NoMethod),
        false => Ok(()),
    }
}

/// Lets requests pass that only read.
///
/// # Errors
/// [`Error::BadMethod`] for others.
pub(crate) fn require_get<B>(request: &Request<B>) -> Result<(), Error> {
    match *request.method() {
        Method::GET | Method::HEAD => Ok(()),
        _ => Err(Error::BadMethod("GET, HEAD")),
    }
}

/// Lets requests with this method pass.
///
/// # Errors
/// [`Error::BadMethod`] for others.
pub(crate) fn require_method<B>(request: &Request<B>, method: &'static str) -> Result<(), Error> {
    match request.method() == method {
        true => Ok(()),
        false => Err(Error::BadMethod(method)),
    }
}

/// Refuses a request that names more than one host, and one of HTTP/1.1 that names none: neither
/// HTTP/1.0 nor HTTP/2 requires one (RFC 9112, section 3.2, and RFC 9113, section 8.3.1). With two, a proxy
/// and this server could each believe another one.
///
/// # Errors
/// [`Error::BadRequest`].
pub(crate) fn require_one_host<B>(request: &Request<B>) -> Result<(), Error> {
    let mut named = request.headers().get_all(HOST).iter();
    let (first, second) = (named.next(), named.next());
    if second.is_some() {
        return Err(bad("the request has more than one Host header"));
    }
    let authority = request.uri().authority().map(|authority| authority.as_str().as_bytes());
    match (request.version(), first) {
        (Version::HTTP_11, None) => Err(bad("the request has no Host header")),
        (Version::HTTP_2, Some(host))
            if authority.is_some_and(|it| !host.as_bytes().eq_ignore_ascii_case(it)) =>
        {
            Err(bad("the request names two hosts: :authority and Host differ"))
        }
        _ => Ok(()),
    }
}

fn bad(what: &str) -> Error {
    Error::BadRequest(what.into())
}

/// Whether `Accept` names this media type, and not with a weight of zero (RFC 9110, section 12.5.1).
pub(crate) fn accepts(headers: &hyper::HeaderMap, media_type: &str) -> bool {
    let accepts =
        headers.get_all(hyper::header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
    accepts.flat_map(|value| value.split(',')).any(|range| {
        let mut parts = range.split(';').map(str::trim);
        let is_named = parts.next().is_some_and(|kind| kind.eq_ignore_ascii_case(media_type));
        is_named && parts.find_map(|part| part.strip_prefix("q=")?.parse::<f32>().ok()) != Some(0.0)
    })
}
