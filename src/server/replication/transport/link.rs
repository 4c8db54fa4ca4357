//! A persistent connection to another member, over HTTP/2 and TLS. It reconnects when needed.

use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fmt, io};

use bytes::Bytes;
use ecconfigd_momentum::Address;
use ecconfigd_tls::{KeyId, ServerTls};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http2::{self, SendRequest};
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use rustls::pki_types::ServerName;
use rustls::{AlertDescription, ClientConfig};
use tokio::io::AsyncBufReadExt;
use tokio::net::TcpStream;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::body;
use super::wire::{MAX_RESPONSE_BYTES, MemberBody, PORT};
use crate::membership::Addresses;
use crate::raft::MemberInfo;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// After a request times out, the connection is replaced only if nothing was received for this long. Otherwise the
/// member's disk may just be slow, and a new connection would not help.
pub const SUSPECT_AFTER: Duration = Duration::from_secs(1);
/// The interval and the timeout of HTTP/2 pings.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(5);

/// Why a request to a member failed.
#[derive(Debug, thiserror::Error)]
pub enum PeerError {
    /// The connection failed or was closed.
    #[error("cannot reach {0}: {1}")]
    Unreachable(String, io::Error),
    #[error("request to {0} timed out")]
    Timeout(String),
    #[error("{member} responded with {status}: {text}")]
    Rejected { member: String, status: StatusCode, text: String },
}

/// The connection to one member.
pub struct PeerLink {
    shared: Arc<SharedLink>,
}

struct SharedLink {
    member: MemberInfo,
    /// Alternative addresses for the member.
    addresses: Arc<Addresses>,
    tls: Arc<ServerTls>,
    connection: Mutex<Option<SendRequest<MemberBody>>>,
    /// When the member last responded.
    last_response: parking_lot::Mutex<Instant>,
}

impl PeerLink {
    pub fn new(member: MemberInfo, addresses: Arc<Addresses>, tls: Arc<ServerTls>) -> Self {
        let shared = SharedLink {
            member,
            addresses,
            tls,
            connection: Mutex::default(),
            last_response: Instant::now().into(),
        };
        Self { shared: Arc::new(shared) }
    }

    /// Sends a request and returns the response body, which must be small.
    ///
    /// # Errors
    /// If the member is unreachable, rejects the request, or does not respond within `limit`.
    pub async fn call(
        &self,
        path: &str,
        request: Vec<u8>,
        limit: Duration,
    ) -> Result<Bytes, PeerError> {
        let name = &self.shared.member.name;
        let bytes = request.len();
        let exchange = async {
            let response = self.send(Method::POST, path, body::bytes(request)).await?;
            let body = Limited::new(response.into_body(), MAX_RESPONSE_BYTES).collect().await;
            let body =
                body.map_err(|error| self.shared.connection_error(io::Error::other(error)))?;
            Ok(body.to_bytes())
        };
        match timeout(limit, exchange).await {
            Ok(response) => {
                tracing::trace!("{path} to {name}, {bytes} bytes: {}", summary(&response));
                response
            }
            Err(_) => {
                // If other requests get no response either, the connection may be dead, so replace it.
                if self.shared.is_silent() {
                    self.shared.drop_connection();
                }
                Err(PeerError::Timeout(self.shared.member.name.clone()))
            }
        }
    }

    /// Sends a request and waits for the response headers.
    pub async fn send(
        &self,
        method: Method,
        path: &str,
        body: MemberBody,
    ) -> Result<Response<Incoming>, PeerError> {
        let mut connection = self.connection().await?;
        let link = &self.shared;
        let request = Request::builder()
            .method(method)
            .uri(format!("https://member{path}"))
            .header(PORT, link.addresses.own_port())
            .body(body)
            .expect("member request paths are valid URIs");
        let response = connection.send_request(request).await;
        let response = response.map_err(|error| link.connection_error(io::Error::other(error)))?;
        link.record_response();
        let status = response.status();
        if status.is_success() {
            return Ok(response);
        }
        let text = Limited::new(response.into_body(), MAX_RESPONSE_BYTES).collect().await;
        let text = text.map(|text| text.to_bytes()).unwrap_or_default();
        let text = String::from_utf8_lossy(&text).into_owned();
        Err(PeerError::Rejected { member: link.member.name.clone(), status, text })
    }

    /// The open connection, or a new one. Connecting continues even if this request is canceled, because on a slow
    /// network it takes longer than the timeout of some requests.
    async fn connection(&self) -> Result<SendRequest<MemberBody>, PeerError> {
        if let Some(open) = self.shared.existing_connection() {
            return Ok(open);
        }
        let link = self.shared.clone();
        let connected = tokio::spawn(async move { link.reuse_or_connect().await });
        connected.await.map_err(|error| self.shared.connection_error(io::Error::other(error)))?
    }
}

impl SharedLink {
    fn existing_connection(&self) -> Option<SendRequest<MemberBody>> {
        let connection = self.connection.try_lock().ok()?;
        connection.as_ref().filter(|connection| !connection.is_closed()).cloned()
    }

    /// Makes the next request reconnect, unless a connection attempt is in progress.
    fn drop_connection(&self) {
        if let Ok(mut connection) = self.connection.try_lock() {
            connection.take();
        }
    }

    /// Connects, unless a concurrent caller has just done so. The wait for that caller is limited, or callers would
    /// pile up while packets are dropped.
    async fn reuse_or_connect(&self) -> Result<SendRequest<MemberBody>, PeerError> {
        let timed_out = |_| io::Error::from(io::ErrorKind::TimedOut);
        let current = timeout(CONNECT_TIMEOUT, self.connection.lock()).await;
        let mut current = current.map_err(|elapsed| self.connection_error(timed_out(elapsed)))?;
        if let Some(connection) = current.as_ref().filter(|connection| !connection.is_closed()) {
            return Ok(connection.clone());
        }
        let result = timeout(CONNECT_TIMEOUT, self.connect()).await;

        let connection =
            result.map_err(timed_out).flatten().map_err(|error| self.connection_error(error))?;
        self.record_response();
        Ok(current.insert(connection).clone())
    }

    /// Opens an HTTP/2 connection, and starts the task that drives it.
    async fn connect(&self) -> io::Result<SendRequest<MemberBody>> {
        let stream = self.dial_all().await?;
        let (sender, connection) = http2::Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .keep_alive_interval(KEEP_ALIVE_INTERVAL)
            .keep_alive_timeout(KEEP_ALIVE_INTERVAL)
            .handshake(TokioIo::new(stream))
            .await
            .map_err(io::Error::other)?;
        let name = self.member.name.clone();
        // Not supervised: when this task ends, the next request connects again.
        tokio::spawn(async move {
            if let Err(error) = connection.await {
                tracing::debug!("connection to {name} was closed: {error}");
            }
        });
        Ok(sender)
    }

    /// Connects to all addresses in parallel and uses the first that works. Trying them in sequence would be too slow.
    async fn dial_all(&self) -> io::Result<TlsStream<TcpStream>> {
        let key: KeyId = self.member.key.parse().map_err(|()| {
            io::Error::other(format!("member {} has an invalid key", self.member.name))
        })?;
        let tls = Arc::new(self.tls.to_member(key).map_err(io::Error::other)?);
        let mut dialing = JoinSet::new();
        for address in self.addresses.of(&self.member) {
            let tls = tls.clone();
            dialing.spawn(async move { (dial(&address, tls).await, address) });
        }
        let mut failed = io::Error::from(io::ErrorKind::NotFound);
        while let Some(dialed) = dialing.join_next().await {
            match dialed {
                Ok((Ok(stream), address)) => {
                    self.addresses.record_success(&self.member.key, &address);
                    return Ok(stream);
                }
                Ok((Err(error), _)) if is_rejected_by_tls(&error) => return Err(error),
                Ok((Err(error), _)) => failed = error,
                Err(error) => failed = io::Error::other(error),
            }
        }
        Err(failed)
    }

    fn record_response(&self) {
        *self.last_response.lock() = Instant::now();
    }

    fn is_silent(&self) -> bool {
        self.last_response.lock().elapsed() >= SUSPECT_AFTER
    }

    /// Classifies a failed connection. A peer that refuses this server's key in the TLS handshake is up, so that counts
    /// as a rejection.
    fn connection_error(&self, error: io::Error) -> PeerError {
        let member = self.member.name.clone();
        if is_rejected_by_tls(&error) {
            PeerError::Rejected {
                member,
                status: StatusCode::FORBIDDEN,
                text: "it does not recognize this server's key".into(),
            }
        } else {
            PeerError::Unreachable(member, error)
        }
    }
}

/// Summarizes a response for the trace log.
fn summary(response: &Result<Bytes, PeerError>) -> impl fmt::Display {
    fmt::from_fn(move |f| match response {
        Ok(response) => write!(f, "received {} bytes", response.len()),
        Err(error) => write!(f, "{error}"),
    })
}

/// Whether the peer closed the TLS connection because it rejected this server's certificate.
fn is_rejected_by_tls(error: &io::Error) -> bool {
    let mut next: Option<&(dyn std::error::Error + 'static)> = Some(error);
    while let Some(error) = next {
        if let Some(rustls::Error::AlertReceived(AlertDescription::AccessDenied)) =
            error.downcast_ref()
        {
            return true;
        }
        // `io::Error::source` skips the wrapped error.
        let inner = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        next = inner.map(|inner| inner as _).or_else(|| error.source());
    }
    false
}

/// Connects to an address. Fails unless the server there has the key that `tls` expects.
async fn dial(address: &str, tls: Arc<ClientConfig>) -> io::Result<TlsStream<TcpStream>> {
    let address: Address = address.parse().map_err(io::Error::other)?;
    let Address { host, port } = address.with_default_port();
    let port = port.expect("with_default_port always sets a port");
    let stream = TcpStream::connect((host.as_str(), port)).await?;
    stream.set_nodelay(true)?;
    // The server is verified by its key, not by a name.
    let name = ServerName::try_from("member").expect("a valid DNS name");
    let mut stream = TlsConnector::from(tls).connect(name, stream).await?;
    // In TLS 1.3, the server rejects a key only after the client's handshake is complete, and HTTP/2 would hide that
    // alert. A server that accepts the key sends its settings at once.
    stream.fill_buf().await?;
    Ok(stream)
}
