//! Helpers shared by the routes of git's protocol.

pub(crate) mod info_refs;
mod joint_push;
mod pack_body;
pub(crate) mod receive_pack;
pub(crate) mod upload_pack;

use ecconfigd_control::Error;
use ecconfigd_git::protocol::{Service, Version};
use ecconfigd_http::response::{Body, new_response};
use hyper::header::{CONTENT_TYPE, HeaderMap};
use hyper::{Response, StatusCode};

/// The protocol version that the client requests.
pub(crate) fn version(headers: &HeaderMap) -> Version {
    let header = headers.get("git-protocol");
    header.map(|value| Version::from_header(value.as_bytes())).unwrap_or_default()
}

/// Requires the service's content type, as git's own servers do.
///
/// # Errors
/// [`Error::BadContentType`].
pub(crate) fn check_content_type(headers: &HeaderMap, service: Service) -> Result<(), Error> {
    let expected = format!("application/x-{}-request", service.name());
    match headers.get(CONTENT_TYPE) {
        Some(value) if value.as_bytes() == expected.as_bytes() => Ok(()),
        _ => Err(Error::BadContentType),
    }
}

/// Builds a response with the service's content type. `kind` is `advertisement` or `result`.
pub(crate) fn service_response(service: Service, kind: &str, body: Body) -> Response<Body> {
    let content_type = format!("application/x-{}-{kind}", service.name());
    new_response(StatusCode::OK, &content_type, body)
}
