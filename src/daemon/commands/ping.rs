//! `ecconfigd ping`, which checks the server on this host. The init script uses it to wait for startup.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ecconfigd_base::{json, print};
use ecconfigd_tls::{self as tls, Fingerprint};
use http_body_util::{BodyExt, Empty, Limited};
use hyper::client::conn::http1;
use hyper::header::HOST;
use hyper::{Request, StatusCode};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::local_server;
use crate::daemon::args::Args;
use crate::daemon::failure::Failure;

/// Timeout for each step: connecting, the TLS handshake, the response header and the body.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum size of a response body, in bytes.
const MAX_BODY: usize = 4096;

/// Requests `/livez`, and `/readyz` unless `quiet` is set. Trusts only this host's own certificate.
///
/// # Errors
/// If the server is unreachable or fails its liveness check.
pub(crate) fn ping(args: &Args, quiet: bool) -> Result<(), Failure> {
    let address = local_server::address(args);
    let (status, _) = get(args, address, "/livez")?;
    if status != StatusCode::OK {
        return Err(Failure::unavailable(format!(
            "ecconfigd at {address} failed its liveness check (HTTP {status})"
        )));
    }
    if json::is_requested() {
        let (is_ready, status) = readiness(args, address)?;
        json::print(
            &serde_json::json!({ "address": address, "ready": is_ready, "status": status }),
        );
    } else if !quiet {
        let (is_ready, status_text) = readiness(args, address)?;
        print::line(match (is_ready, &*status_text) {
            (true, "ok") => format!("ecconfigd on {address} is ready."),
            (true, status_text) => {
                format!(
                    "ecconfigd on {address} is ready, but degraded: {}",
                    status_text.escape_default()
                )
            }
            (_, status_text) => {
                format!(
                    "ecconfigd on {address} is running, but not ready: {}",
                    status_text.escape_default()
                )
            }
        });
    }
    Ok(())
}

/// Whether `/readyz` returns 200, and its body.
///
/// # Errors
/// If the server is unreachable.
pub(crate) fn readiness(args: &Args, address: SocketAddr) -> Result<(bool, String), Failure> {
    let (status, body) = get(args, address, "/readyz")?;
    Ok((status == StatusCode::OK, String::from_utf8_lossy(&body).trim().to_owned()))
}

fn get(args: &Args, address: SocketAddr, path: &str) -> Result<(StatusCode, Bytes), Failure> {
    let certificate = known_certificate(&args.layout().certificates())?;
    let config = tls::trust_only(certificate)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime
        .and_then(|runtime| runtime.block_on(request(address, config, path)))
        .map_err(|error| unreachable_server(address, &error))
}

/// The fingerprint of the certificate that the server created at its first start.
fn known_certificate(prefix: &Path) -> Result<Fingerprint, Failure> {
    if !prefix.join("server.crt").exists() {
        return Err(Failure::unavailable(format!(
            "the server has never run on this host (no certificate in {})\n\
             hint: to start it, run `systemctl start ecconfigd`",
            prefix.display(),
        )));
    }
    tls::fingerprint(prefix).map_err(Failure::unavailable)
}

fn unreachable_server(address: SocketAddr, error: &io::Error) -> Failure {
    match error.kind() {
        io::ErrorKind::TimedOut => Failure::unavailable(format!(
            "ecconfigd at {address} did not respond within {} s\n\
             note: it may be waiting for a slow or failed disk\n\
             hint: to see its state and recent log, run `systemctl status ecconfigd`",
            TIMEOUT.as_secs(),
        )),
        _ => super::members::unreachable_server(address, error),
    }
}

async fn request(
    address: SocketAddr,
    config: ClientConfig,
    path: &str,
) -> io::Result<(StatusCode, Bytes)> {
    let stream = timeout(TIMEOUT, TcpStream::connect(address)).await??;
    let handshake = TlsConnector::from(Arc::new(config)).connect(address.ip().into(), stream);
    let stream = TokioIo::new(timeout(TIMEOUT, handshake).await??);
    let (mut sender, connection) = http1::handshake(stream).await.map_err(io::Error::other)?;
    // Not supervised: the task ends with the runtime, and its errors reach the sender.
    tokio::spawn(connection);
    let request = Request::get(path).header(HOST, "localhost").body(Empty::<Bytes>::new());
    let response = sender.send_request(request.map_err(io::Error::other)?);
    let (head, body) = timeout(TIMEOUT, response).await?.map_err(io::Error::other)?.into_parts();
    let body = timeout(TIMEOUT, Limited::new(body, MAX_BODY).collect()).await?;
    Ok((head.status, body.map_err(io::Error::other)?.to_bytes()))
}
