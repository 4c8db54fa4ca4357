//! The health checks of a server, `/livez` and `/readyz`.

use std::io::Read;
use std::slice;
use std::time::{Duration, SystemTime};

use ecconfigd_momentum::Address;
use headers::{Date, Header};
use hyper::StatusCode;
use hyper::header::{DATE, HeaderValue};
use rustls::ClientConfig;

use crate::Error;
use crate::http::HttpClient;
use crate::http::request::HttpRequest;
use crate::http::response::interrupted;
use crate::limits::HANDSHAKE_TIMEOUT;

/// How long a health check waits for the TLS handshake, and then for the response.
pub const HEALTH_TIMEOUT: Duration = HANDSHAKE_TIMEOUT;
const MAX_BODY_BYTES: u64 = 4096;

/// The response to a health check.
pub struct Health {
    /// 200 if the check passed.
    pub status: StatusCode,
    /// The body without surrounding whitespace. It is not sanitized.
    pub text: String,
    /// The server's time, from the `Date` header.
    pub time: Option<SystemTime>,
}

/// Requests the health check at `path`. Does not wait for a server that is busy or restarting, because that is what the
/// caller wants to know.
///
/// # Errors
/// If the server is unreachable or untrusted, or does not respond in time.
pub fn check_health(address: &Address, tls: ClientConfig, path: &str) -> Result<Health, Error> {
    let mut client = HttpClient::connect(slice::from_ref(address), tls, &[])?;
    client.waits_while_busy = false;
    let request =
        HttpRequest { response_timeout: HEALTH_TIMEOUT, ..HttpRequest::get(path.to_owned()) };
    let response = client.execute(&request, &mut |_| {})?;
    let status = response.status();
    let date = response.header(DATE).and_then(|text| HeaderValue::from_str(text).ok());
    let time = Date::decode(&mut date.iter()).ok().map(SystemTime::from);
    let mut body = Vec::new();
    let mut reader = response.reader().take(MAX_BODY_BYTES);
    reader.read_to_end(&mut body).map_err(|error| interrupted(address, error.kind()))?;
    Ok(Health { status, time, text: String::from_utf8_lossy(&body).trim().to_owned() })
}
