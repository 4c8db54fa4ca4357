//! Connects to a server over TLS, trying each of its addresses.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use ecconfigd_base::message::log_warning;
use ecconfigd_momentum::{Address, DEFAULT_PORT};
use ecconfigd_tls as tls;
use ecconfigd_tls::NODE_PROTOCOL;
use nix::sys::socket::{setsockopt, sockopt};
use rustls::ClientConfig;
use rustls::pki_types::{CertificateDer, ServerName};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::limits::{CONNECT_TIMEOUT, HANDSHAKE_TIMEOUT, RESOLVE_TIMEOUT, RESTART_RETRY_DELAYS};
use crate::{ConnectionError, Error, TrustError};

pub(crate) struct TlsConnection {
    pub(crate) stream: TlsStream<TcpStream>,
    pub(crate) certificate: CertificateDer<'static>,
    /// Whether the server requested this node's key.
    pub(crate) presents_key: bool,
}

/// Connects to the first address that is reachable and trusted. If all fail and a server may be restarting, retries
/// after each of `retry_delays`.
pub(crate) async fn dial_any<'a>(
    addresses: &'a [Address],
    tls: &Arc<ClientConfig>,
    retry_delays: &[Duration],
) -> Result<(&'a Address, TlsConnection), Error> {
    let mut delays = retry_delays.iter();
    loop {
        let mut failures = Vec::new();
        for address in addresses {
            match dial(address, tls).await {
                Ok(connection) => {
                    log_skipped(&failures);
                    return Ok((address, connection));
                }
                Err(failure) => failures.push(failure),
            }
        }
        match delays.next() {
            Some(delay) if failures.iter().any(Error::suggests_restart) => {
                tracing::debug!(?delay, "retrying because a server may be restarting");
                tokio::time::sleep(*delay).await;
            }
            _ => return Err(combined(failures)),
        }
    }
}

/// Logs the skipped servers. An untrusted one gets a warning even if another server works, because it may be an
/// impostor.
fn log_skipped(failures: &[Error]) {
    for error in failures {
        match error {
            Error::Certificate(_) => log_warning(error),
            _ => tracing::debug!("{error}"),
        }
    }
}

/// Combines the errors from all servers. A trust error takes precedence.
fn combined(mut errors: Vec<Error>) -> Error {
    if errors.is_empty() {
        return ConnectionError::NoServer.into();
    }
    if errors.len() == 1 {
        return errors.swap_remove(0);
    }
    if let Some(index) = errors.iter().position(|error| matches!(error, Error::Certificate(_))) {
        return errors.swap_remove(index);
    }
    ConnectionError::NoneReachable(errors).into()
}

/// Connects to the server's first reachable IP address.
async fn dial(address: &Address, tls: &Arc<ClientConfig>) -> Result<TlsConnection, Error> {
    let start = Instant::now();
    let candidates = resolve(address).await?;
    tracing::debug!(%address, ?candidates, time = ?start.elapsed(), "resolved");
    let mut last_failure = None;
    for candidate in candidates {
        match connect(address, candidate, tls).await {
            Ok(connection) => return Ok(connection),
            // A refused connection over the other address family must not hide an untrusted server.
            Err(_) if matches!(last_failure, Some(Error::Certificate(_))) => {}
            Err(failure) => last_failure = Some(failure),
        }
    }
    Err(last_failure.unwrap_or_else(|| ConnectionError::NoAddress(address.host.clone()).into()))
}

async fn resolve(address: &Address) -> Result<Vec<SocketAddr>, Error> {
    let host = address.host.as_str();
    let port = address.port.unwrap_or(DEFAULT_PORT);
    if let Ok(ip) = host.parse::<IpAddr>() {
        return Ok(vec![(ip, port).into()]);
    }
    if address.is_loopback() {
        // Bypass /etc/hosts, which may list only one address family (RFC 6761, section 6.3).
        return Ok(vec![(Ipv4Addr::LOCALHOST, port).into(), (Ipv6Addr::LOCALHOST, port).into()]);
    }
    match timeout(RESOLVE_TIMEOUT, look_up(host.to_owned(), port)).await {
        Ok(Ok(found)) => Ok(found),
        Ok(Err(error)) => Err(ConnectionError::Unresolved(host.to_owned(), error).into()),
        Err(_) => Err(ConnectionError::ResolveTimeout(host.to_owned()).into()),
    }
}

/// Replaces tokio's `lookup_host`, which panics if it cannot spawn a thread.
async fn look_up(host: String, port: u16) -> io::Result<Vec<SocketAddr>> {
    let (sender, found) = oneshot::channel();
    thread::Builder::new().spawn(move || sender.send((host, port).to_socket_addrs()))?;
    Ok(found.await.map_err(io::Error::other)??.collect())
}

async fn connect(
    address: &Address,
    candidate: SocketAddr,
    tls: &Arc<ClientConfig>,
) -> Result<TlsConnection, Error> {
    let start = Instant::now();
    let stream = match timeout(CONNECT_TIMEOUT, TcpStream::connect(candidate)).await {
        Ok(stream) => stream.map_err(|error| connect_error(address.clone(), error))?,
        Err(_) => {
            return Err(ConnectionError::ConnectTimeout(address.clone()).into());
        }
    };
    tracing::debug!(%address, %candidate, time = ?start.elapsed(), "connected");
    // Each request is written in one piece, so Nagle's algorithm would only add latency.
    let _ = stream.set_nodelay(true);
    if let Err(error) = enable_keep_alive(&stream) {
        tracing::debug!("cannot enable TCP keepalive: {error}");
    }

    let start = Instant::now();
    let stream = start_tls(address, candidate, stream, tls).await?;
    let (_, session) = stream.get_ref();
    let version = session.protocol_version();
    let presents_key = session.alpn_protocol() == Some(NODE_PROTOCOL);
    let certificate = session.peer_certificates().and_then(|chain| chain.first()).cloned();
    tracing::debug!(%address, ?version, time = ?start.elapsed(), "TLS handshake complete");
    let certificate = certificate.ok_or_else(|| ConnectionError::NoCertificate(address.clone()))?;
    Ok(TlsConnection { stream, certificate: certificate.into_owned(), presents_key })
}

async fn start_tls(
    address: &Address,
    candidate: SocketAddr,
    stream: TcpStream,
    tls: &Arc<ClientConfig>,
) -> Result<TlsStream<TcpStream>, Error> {
    // Some host names are invalid in TLS, such as those ending in an underscore. A pinned key can still be verified.
    let name = ServerName::try_from(address.host.clone())
        .unwrap_or_else(|_| ServerName::from(candidate.ip()));
    let handshake = TlsConnector::from(tls.clone()).connect(name, stream);
    match timeout(HANDSHAKE_TIMEOUT, handshake).await {
        Ok(Ok(stream)) => Ok(stream),
        Ok(Err(error)) => Err(handshake_error(address.clone(), error)),
        Err(_) => Err(ConnectionError::HandshakeTimeout(address.clone()).into()),
    }
}

fn connect_error(server: Address, error: io::Error) -> ConnectionError {
    match error.kind() {
        ErrorKind::ConnectionRefused => ConnectionError::NotListening(server),
        ErrorKind::ConnectionReset => ConnectionError::Reset(server),
        _ => ConnectionError::Network(server, error),
    }
}

fn handshake_error(server: Address, error: io::Error) -> Error {
    let tls_error = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
    let failure = match (tls_error.cloned(), error.kind()) {
        (Some(rustls::Error::InvalidCertificate(reason)), _) => {
            return TrustError::Rejected { server, reason }.into();
        }
        (Some(rustls::Error::InvalidMessage(_)), _) => ConnectionError::NotTls(server),
        (Some(reason), _) => ConnectionError::Tls(server, reason),
        (None, ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe) => {
            ConnectionError::ClosedInHandshake(server)
        }
        (None, _) => ConnectionError::Network(server, error),
    };
    failure.into()
}

/// Detects within 16 seconds that the server has lost its power or its network. A long poll would wait for minutes.
fn enable_keep_alive(stream: &TcpStream) -> nix::Result<()> {
    setsockopt(stream, sockopt::TcpKeepIdle, &8)?;
    setsockopt(stream, sockopt::TcpKeepInterval, &2)?;
    setsockopt(stream, sockopt::TcpKeepCount, &4)?;
    setsockopt(stream, sockopt::KeepAlive, &true)
}

/// Returns a server's certificate after the server has proved that it holds the key. No request is sent.
///
/// # Errors
/// [`Error::Connection`] if the server is unreachable.
pub fn probe_certificate(address: &Address) -> Result<CertificateDer<'static>, Error> {
    let config = tls::trust_any_for_inspection().map_err(TrustError::Tls)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Error::io("set up the connection", error))?;
    let config = Arc::new(config);
    let connection =
        runtime.block_on(dial_any(std::slice::from_ref(address), &config, &RESTART_RETRY_DELAYS));
    let certificate = connection.map(|(_, connection)| connection.certificate);
    runtime.shutdown_background();
    certificate
}
