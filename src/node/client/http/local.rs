//! Plain HTTP to another program on this machine.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Empty, Limited};
use hyper::client::conn::http1;
use hyper::header::HOST;
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tokio::time::timeout;

const MAX_BODY_BYTES: usize = 64 << 10;

/// Why [`get_local`] has failed. `Display` continues a sentence that names the URL.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message describes each variant")]
pub enum LocalHttpError {
    #[error("cannot be reached: {}", .0.kind())]
    Connection(#[from] std::io::Error),
    #[error("timed out after {} s", .0.as_secs_f64().ceil())]
    TimedOut(Duration),
    #[error("returned {0}")]
    Status(StatusCode),
    #[error("sent an invalid response: {0}")]
    Invalid(Box<dyn std::error::Error + Send + Sync>),
}

/// The body of a successful response to `GET path`, of at most 64 kB. Uses no proxy and follows no redirect.
///
/// # Errors
/// If the whole exchange does not succeed within `time_limit`.
pub fn get_local(
    address: SocketAddr,
    path: &str,
    time_limit: Duration,
) -> Result<Bytes, LocalHttpError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let response = runtime.block_on(async { timeout(time_limit, get(address, path)).await });
    response.unwrap_or(Err(LocalHttpError::TimedOut(time_limit)))
}

async fn get(address: SocketAddr, path: &str) -> Result<Bytes, LocalHttpError> {
    let invalid = |error: hyper::Error| LocalHttpError::Invalid(error.into());
    let stream = TcpStream::connect(address).await?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(invalid)?;
    // The task ends with the runtime, and its errors reach the request.
    tokio::spawn(connection);
    let request = Request::get(path).header(HOST, address.to_string()).body(Empty::<Bytes>::new());
    let request = request.map_err(|error| LocalHttpError::Invalid(error.into()))?;
    let response = sender.send_request(request).await.map_err(invalid)?;
    if !response.status().is_success() {
        return Err(LocalHttpError::Status(response.status()));
    }
    let body = Limited::new(response.into_body(), MAX_BODY_BYTES).collect().await;
    Ok(body.map_err(LocalHttpError::Invalid)?.to_bytes())
}
