//! Connects to a server over TLS, by the first of its addresses that works.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::thread;
use std::time::Instant;

use ecconfigd_momentum::{Address, DEFAULT_PORT};
use ecconfigd_tls as tls;
use ecconfigd_tls::NODE_PROTOCOL;
use rustls::ClientConfig;
use rustls::pki_types::{CertificateDer, ServerName};
use tokio::net::TcpStream;
use tokio::sync::oneshot;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::tls_error;
use crate::Error;
use crate::limits::{CONNECT_TIMEOUT, HANDSHAKE_TIMEOUT, RESOLVE_TIMEOUT, RESTART_RETRY_DELAYS};

/// A connection, and the certificate that the server has presented.
pub(crate) struct TlsConnection {
    pub(crate) stream: TlsStream<TcpStream>,
    pub(crate) certificate: CertificateDer<'static>,
    /// Whether the server has asked for the key of this node.
    pub(crate) shows_key: bool,
}

/// Connects to the first of these addresses that can be reached and trusted. If none can, and one
/// of the servers may be restarting, all are tried again a few times.
pub(crate) async fn dial_any<'a>(
    addresses: &'a [Address],
    tls: &Arc<ClientConfig>,
) -> Result<(&'a Address, TlsConnection), Error> {
    let mut delays = RESTART_RETRY_DELAYS.iter();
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
            Some(delay) if failures.iter().any(|failure| failure.is_transient) => {
                tracing::debug!(?delay, "a server may be restarting");
                tokio::time::sleep(*delay).await;
            }
            _ => return Err(combined(failures)),
        }
    }
}

/// Logs the servers that were skipped. One that is not trusted deserves a warning even if another
/// can be used: somebody may be pretending to be the server.
fn log_skipped(failures: &[DialError]) {
    for DialError { error, .. } in failures {
        match error {
            Error::Certificate(_) => tracing::warn!("{error}"),
            _ => tracing::debug!("{error}"),
        }
    }
}

/// One error for all servers: the first that is about trust, if there is one.
fn combined(failures: Vec<DialError>) -> Error {
    let mut errors: Vec<Error> = failures.into_iter().map(|failure| failure.error).collect();
    if errors.is_empty() {
        return Error::Connection("no server is named: see repo= in cluster.boot".into());
    }
    let untrusted = errors.iter().position(|error| matches!(error, Error::Certificate(_)));
    if let Some(index) = untrusted.or((errors.len() == 1).then_some(0)) {
        return errors.swap_remove(index);
    }
    let sentences: Vec<String> = errors.iter().map(ToString::to_string).collect();
    Error::Connection(format!("no configuration server can be reached: {}", sentences.join("; ")))
}

/// Connects to the first IP address of this server that works.
async fn dial(address: &Address, tls: &Arc<ClientConfig>) -> Result<TlsConnection, DialError> {
    let start = Instant::now();
    let candidates = resolve(address).await?;
    tracing::debug!(%address, ?candidates, time = ?start.elapsed(), "resolved");
    let mut last_failure = None;
    for candidate in candidates {
        match connect(address, candidate, tls).await {
            Ok(connection) => return Ok(connection),
            Err(failure) => last_failure = Some(failure),
        }
    }
    Err(last_failure.unwrap_or_else(|| {
        DialError::permanent(format!("the host name {} has no address", address.host))
    }))
}

async fn resolve(address: &Address) -> Result<Vec<SocketAddr>, DialError> {
    let (host, port) = (address.host.as_str(), address.port.unwrap_or(DEFAULT_PORT));
    if let Ok(ip) = host.parse::<IpAddr>() {
        return Ok(vec![(ip, port).into()]);
    }
    if address.is_loopback() {
        // Without a look at /etc/hosts, which may have one family only (RFC 6761, section 6.3).
        return Ok(vec![(Ipv4Addr::LOCALHOST, port).into(), (Ipv6Addr::LOCALHOST, port).into()]);
    }
    match timeout(RESOLVE_TIMEOUT, look_up(host.to_owned(), port)).await {
        Ok(Ok(found)) => Ok(found),
        Ok(Err(error)) => Err(DialError::permanent(format!(
            "the host name {host} cannot be resolved ({error}): check how it is written, and DNS or /etc/hosts"
        ))),
        Err(_) => Err(DialError::permanent(format!(
            "the host name {host} cannot be resolved: the name server has not answered within {} seconds",
            RESOLVE_TIMEOUT.as_secs()
        ))),
    }
}

/// Like tokio's `lookup_host`, which panics if the system allows no thread.
async fn look_up(host: String, port: u16) -> io::Result<Vec<SocketAddr>> {
    let (sender, found) = oneshot::channel();
    thread::Builder::new().spawn(move || sender.send((host, port).to_socket_addrs()))?;
    Ok(found.await.map_err(io::Error::other)??.collect())
}

async fn connect(
    address: &Address,
    candidate: SocketAddr,
    tls: &Arc<ClientConfig>,
) -> Result<TlsConnection, DialError> {
    let start = Instant::now();
    let stream = match timeout(CONNECT_TIMEOUT, TcpStream::connect(candidate)).await {
        Ok(stream) => stream.map_err(|error| connect_error(address, &error))?,
        Err(_) => {
            return Err(DialError::permanent(format!(
                "{address} does not answer: no connection within {} seconds; check the network and the firewalls on the way",
                CONNECT_TIMEOUT.as_secs()
            )));
        }
    };
    tracing::debug!(%address, %candidate, time = ?start.elapsed(), "connected");
    // Each request is written in one piece, so delaying small packets only costs time.
    let _ = stream.set_nodelay(true);
    let start = Instant::now();
    let stream = start_tls(address, candidate, stream, tls).await?;
    let (_, session) = stream.get_ref();
    let version = session.protocol_version();
    let shows_key = session.alpn_protocol() == Some(NODE_PROTOCOL);
    let certificate = session.peer_certificates().and_then(|chain| chain.first()).cloned();
    tracing::debug!(%address, ?version, time = ?start.elapsed(), "TLS is agreed on");
    let certificate =
        certificate.ok_or_else(|| DialError::permanent(format!("{address} has no certificate")))?;
    Ok(TlsConnection { stream, certificate: certificate.into_owned(), shows_key })
}

async fn start_tls(
    address: &Address,
    candidate: SocketAddr,
    stream: TcpStream,
    tls: &Arc<ClientConfig>,
) -> Result<TlsStream<TcpStream>, DialError> {
    // TLS does not allow every host name, such as one with an underscore at its end. The key of
    // such a server can be checked all the same.
    let name = ServerName::try_from(address.host.clone())
        .unwrap_or_else(|_| ServerName::from(candidate.ip()));
    let handshake = TlsConnector::from(tls.clone()).connect(name, stream);
    match timeout(HANDSHAKE_TIMEOUT, handshake).await {
        Ok(Ok(stream)) => Ok(stream),
        Ok(Err(error)) => Err(tls_error::dial_error(address, &error)),
        Err(_) => Err(DialError::permanent(format!(
            "{address} took the connection and has said nothing for {} seconds: it is overloaded, or no ecconfigd",
            HANDSHAKE_TIMEOUT.as_secs()
        ))),
    }
}

fn connect_error(address: &Address, error: &io::Error) -> DialError {
    match error.kind() {
        ErrorKind::ConnectionRefused => DialError::transient(format!(
            "{address} refuses the connection: is ecconfigd running there, and is this its port?"
        )),
        ErrorKind::ConnectionReset => {
            DialError::transient(format!("{address} resets the connection"))
        }
        _ => DialError::permanent(format!(
            "{address} cannot be reached ({error}): check the network"
        )),
    }
}

/// A failed attempt to connect.
pub(crate) struct DialError {
    pub(crate) error: Error,
    /// Whether a server that is being restarted fails in this way for a moment.
    pub(crate) is_transient: bool,
}

impl DialError {
    /// An error that may go away within seconds.
    pub(crate) fn transient(text: String) -> Self {
        Self { error: Error::Connection(text), is_transient: true }
    }

    /// An error that another attempt does not change.
    pub(crate) fn permanent(text: String) -> Self {
        Self { error: Error::Connection(text), is_transient: false }
    }
}

/// The certificate that a server presents, after it has proved that it holds the key. No request is
/// sent to the server.
///
/// # Errors
/// [`Error::Connection`] if the server cannot be reached.
pub fn probe_certificate(address: &Address) -> Result<CertificateDer<'static>, Error> {
    let config = tls::trust_any_for_inspection().map_err(|e| Error::Certificate(e.to_string()))?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|e| Error::io("setting up the connection", &e))?;
    let config = Arc::new(config);
    let connection = runtime.block_on(dial_any(std::slice::from_ref(address), &config));
    let certificate = connection.map(|(_, connection)| connection.certificate);
    runtime.shutdown_background();
    certificate
}
