//! A connection to another member: HTTP/2 over TLS, kept open, and made again when it has ended.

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
use tokio::net::TcpStream;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::body;
use super::wire::{MAX_ANSWER, MemberBody, PORT};
use crate::membership::Addresses;
use crate::raft::MemberInfo;

/// Time limit for a new connection.
const CONNECT_TIME: Duration = Duration::from_secs(3);
/// A late answer ends a connection over which nothing came back for so long. Otherwise the member's
/// disk may be slow, and a new connection would be no faster.
pub const SUSPECT_AFTER: Duration = Duration::from_secs(1);
/// Time between HTTP/2 pings, and time limit for their answers.
const KEEP_ALIVE_TIME: Duration = Duration::from_secs(5);

/// Why a member did not answer.
#[derive(Debug, thiserror::Error)]
pub enum PeerError {
    /// No connection, or it ended.
    #[error("{0} cannot be reached: {1}")]
    Unreachable(String, io::Error),
    /// No answer within the time limit.
    #[error("{0} has not answered in time")]
    TooLate(String),
    /// The member answered with an error.
    #[error("{member} answers {status}: {text}")]
    Refused { member: String, status: StatusCode, text: String },
}

/// The connection to one member.
pub struct PeerLink(Arc<SharedLink>);

struct SharedLink {
    member: MemberInfo,
    /// Other addresses at which the member may be reached.
    addresses: Arc<Addresses>,
    tls: Arc<ServerTls>,
    connection: Mutex<Option<SendRequest<MemberBody>>>,
    /// When the member has answered last.
    last_heard: parking_lot::Mutex<Instant>,
}

impl PeerLink {
    pub fn new(member: MemberInfo, addresses: Arc<Addresses>, tls: Arc<ServerTls>) -> Self {
        Self(Arc::new(SharedLink {
            member,
            addresses,
            tls,
            connection: Mutex::default(),
            last_heard: Instant::now().into(),
        }))
    }

    /// Sends a request and returns the answer, which must be short.
    ///
    /// # Errors
    /// If the member cannot be reached, refuses, or does not answer within `limit`.
    pub async fn ask(
        &self,
        path: &str,
        request: Vec<u8>,
        limit: Duration,
    ) -> Result<Bytes, PeerError> {
        let (name, bytes) = (&self.0.member.name, request.len());
        let answered = async {
            let response = self.send(Method::POST, path, body::bytes(request)).await?;
            let body = Limited::new(response.into_body(), MAX_ANSWER).collect().await;
            let body = body.map_err(|e| self.0.unreachable(io::Error::other(e)))?;
            Ok(body.to_bytes())
        };
        match timeout(limit, answered).await {
            Ok(answer) => {
                tracing::trace!("{path} to {name}, {bytes} bytes: {}", summary(&answer));
                answer
            }
            Err(_) => {
                // The next request gets a new connection.
                if self.0.is_silent() {
                    self.0.forget_connection();
                }
                Err(PeerError::TooLate(self.0.member.name.clone()))
            }
        }
    }

    /// Sends a request and waits for the head of the answer.
    pub async fn send(
        &self,
        method: Method,
        path: &str,
        body: MemberBody,
    ) -> Result<Response<Incoming>, PeerError> {
        let mut connection = self.connection().await?;
        let link = &self.0;
        let request = Request::builder()
            .method(method)
            .uri(format!("https://member{path}"))
            .header(PORT, link.addresses.own_port())
            .body(body)
            .expect("the paths of members are plain");
        let response = connection.send_request(request).await;
        let response = response.map_err(|e| link.unreachable(io::Error::other(e)))?;
        link.note_heard();
        let status = response.status();
        if status.is_success() {
            return Ok(response);
        }
        let text = Limited::new(response.into_body(), MAX_ANSWER).collect().await;
        let text = text.map(|text| text.to_bytes()).unwrap_or_default();
        let text = String::from_utf8_lossy(&text).into_owned();
        Err(PeerError::Refused { member: link.member.name.clone(), status, text })
    }

    /// The open connection, or a new one. A new one is made to the end even if this request is given up
    /// before: over a slow network, that takes longer than some requests may.
    async fn connection(&self) -> Result<SendRequest<MemberBody>, PeerError> {
        if let Some(open) = self.0.open_connection() {
            return Ok(open);
        }
        let link = self.0.clone();
        let connected = tokio::spawn(async move { link.connect_once().await });
        connected.await.map_err(|error| self.0.unreachable(io::Error::other(error)))?
    }
}

impl SharedLink {
    fn open_connection(&self) -> Option<SendRequest<MemberBody>> {
        let connection = self.connection.try_lock().ok()?;
        connection.as_ref().filter(|connection| !connection.is_closed()).cloned()
    }

    /// Has the next request make a new connection, unless one is being made.
    fn forget_connection(&self) {
        if let Ok(mut connection) = self.connection.try_lock() {
            connection.take();
        }
    }

    /// Whoever comes while a connection is being made waits for that one.
    async fn connect_once(&self) -> Result<SendRequest<MemberBody>, PeerError> {
        let mut kept = self.connection.lock().await;
        if let Some(connection) = kept.as_ref().filter(|connection| !connection.is_closed()) {
            return Ok(connection.clone());
        }
        let made = timeout(CONNECT_TIME, self.connect()).await;
        let late = |_| io::Error::from(io::ErrorKind::TimedOut);
        let made = made.map_err(late).flatten().map_err(|e| self.unreachable(e))?;
        self.note_heard();
        Ok(kept.insert(made).clone())
    }

    async fn connect(&self) -> io::Result<SendRequest<MemberBody>> {
        let stream = self.dial_all().await?;
        let (sender, connection) = http2::Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .keep_alive_interval(KEEP_ALIVE_TIME)
            .keep_alive_timeout(KEEP_ALIVE_TIME)
            .handshake(TokioIo::new(stream))
            .await
            .map_err(io::Error::other)?;
        let name = self.member.name.clone();
        // Not supervised: the next request connects again.
        tokio::spawn(async move {
            if let Err(error) = connection.await {
                tracing::debug!("the connection to {name} has ended: {error}");
            }
        });
        Ok(sender)
    }

    /// Connects to all addresses at once, for a request may not wait for one after the other, and takes
    /// the first at which the member answers.
    async fn dial_all(&self) -> io::Result<TlsStream<TcpStream>> {
        let key: KeyId =
            self.member.key.parse().map_err(|()| {
                io::Error::other(format!("the key of {} is no key", self.member.name))
            })?;
        let tls = Arc::new(self.tls.to_member(key).map_err(io::Error::other)?);
        let mut dialing = JoinSet::new();
        for address in self.addresses.of(&self.member) {
            let tls = tls.clone();
            dialing.spawn(async move { (dial(&address, tls).await, address) });
        }
        let mut failed = io::Error::from(io::ErrorKind::NotFound);
        while let Some(dialled) = dialing.join_next().await {
            match dialled {
                Ok((Ok(stream), address)) => {
                    self.addresses.worked(&self.member.key, &address);
                    return Ok(stream);
                }
                Ok((Err(error), _)) => failed = error,
                Err(error) => failed = io::Error::other(error),
            }
        }
        Err(failed)
    }

    fn note_heard(&self) {
        *self.last_heard.lock() = Instant::now();
    }

    fn is_silent(&self) -> bool {
        self.last_heard.lock().elapsed() >= SUSPECT_AFTER
    }

    fn unreachable(&self, error: io::Error) -> PeerError {
        let member = self.member.name.clone();
        match is_refused_by_tls(&error) {
            true => PeerError::Refused {
                member,
                status: StatusCode::FORBIDDEN,
                text: "the key of this server is not known there".into(),
            },
            false => PeerError::Unreachable(member, error),
        }
    }
}

/// An answer in a few words, for the log.
fn summary(answer: &Result<Bytes, PeerError>) -> impl fmt::Display {
    fmt::from_fn(move |f| match answer {
        Ok(answer) => write!(f, "answered with {} bytes", answer.len()),
        Err(error) => write!(f, "{error}"),
    })
}

/// Whether the other server has ended the TLS connection because of this server's certificate.
fn is_refused_by_tls(error: &io::Error) -> bool {
    let mut next: Option<&(dyn std::error::Error + 'static)> = Some(error);
    while let Some(error) = next {
        if let Some(rustls::Error::AlertReceived(AlertDescription::AccessDenied)) =
            error.downcast_ref()
        {
            return true;
        }
        // The source of an `io::Error` is that of the error in it.
        let inner = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
        next = inner.map(|inner| inner as _).or_else(|| error.source());
    }
    false
}

/// Connects to an address. Fails unless the server there has the key that `tls` expects.
async fn dial(address: &str, tls: Arc<ClientConfig>) -> io::Result<TlsStream<TcpStream>> {
    let address: Address = address.parse().map_err(io::Error::other)?;
    let Address { host, port } = address.with_default_port();
    let port = port.expect("with_default_port sets one");
    let stream = TcpStream::connect((host.as_str(), port)).await?;
    stream.set_nodelay(true)?;
    // The server is verified by its key, not by a name.
    let name = ServerName::try_from("member").expect("a valid DNS name");
    TlsConnector::from(tls).connect(name, stream).await
}
