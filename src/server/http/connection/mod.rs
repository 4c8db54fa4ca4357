//! Serves one connection: the TLS handshake, then HTTP/1.1.

mod http1;
mod parking;
mod poll_once;
mod socket;

use std::convert::Infallible;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ecconfigd_tls::{KeyId, MEMBER_PROTOCOL, NODE_PROTOCOL, ServerTls};
use hyper::body::Incoming;
use hyper::header::{CONNECTION, HeaderValue};
use hyper::service::{Service, service_fn};
use hyper::{Request, Response};
use rustls::server::Acceptor;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;

use self::socket::Socket;
use crate::Handler;
use crate::admission::ConnectionSlot;
use crate::drain::Drain;
use crate::in_flight::RequestsInFlight;
use crate::limits::{HANDSHAKE_TIMEOUT, LAST_REQUEST_TIMEOUT};
use crate::request_body::RequestBody;
use crate::response_body::ResponseBody;

/// A TLS stream, boxed to keep the futures that hold it small.
type Stream = Box<TlsStream<Socket>>;

pub(crate) struct Connection<H> {
    pub(crate) handler: Arc<H>,
    pub(crate) tls: Arc<ServerTls>,
    pub(crate) client: IpAddr,
    pub(crate) drain: Drain,
    pub(crate) slot: Arc<ConnectionSlot>,
}

impl<H: Handler> Connection<H> {
    /// Serves the connection until it closes. Errors are caused by the client, so they are logged at level 6.
    pub(crate) async fn run(self, stream: TcpStream) {
        let client = self.client;
        if let Err(error) = stream.set_nodelay(true) {
            tracing::debug!(%client, "connection from {client}: {error}");
        }
        let socket = Socket::new(stream);
        let has_unsent = socket.has_unsent.clone();
        // Boxed, so that the handshake's memory is freed while the connection waits for requests.
        let handshake = Box::pin(self.handshake(socket));
        let stream = match timeout(HANDSHAKE_TIMEOUT.get(), handshake).await {
            Ok(Ok(stream)) => stream,
            Ok(Err(error)) => {
                tracing::debug!(%client, "TLS handshake with {client} failed: {error}");
                return;
            }
            Err(_) => {
                tracing::debug!(%client, "TLS handshake with {client} timed out");
                return;
            }
        };

        if negotiated_protocol(&stream) == Some(MEMBER_PROTOCOL) {
            return self.serve_member(*stream);
        }
        if let Some(key) = client_key(&stream) {
            self.slot.client().set_key(&key);
        }
        self.slot.client().record_activity();

        if let Err(error) = self.http1(stream, &has_unsent).await {
            tracing::debug!(%client, "connection from {client} closed: {error}");
        }
    }

    /// Members and nodes with keys use the same port as other clients, but present client certificates.
    async fn handshake(&self, socket: Socket) -> io::Result<Stream> {
        let start = LazyConfigAcceptor::new(Acceptor::default(), socket).await?;
        let hello = start.client_hello();
        let offers = |wanted| {
            hello.alpn().is_some_and(|mut offered| offered.any(|protocol| protocol == wanted))
        };
        let config = if offers(MEMBER_PROTOCOL) {
            self.handler.member_tls()
        } else if offers(NODE_PROTOCOL) {
            self.tls.config_for_nodes()
        } else {
            self.tls.config()
        };
        start.into_stream(config).await.map(Box::new)
    }

    /// Serves a member in a separate task. The task keeps running while client connections drain, because their last
    /// requests depend on the other members.
    fn serve_member(self, stream: TlsStream<Socket>) {
        let Some(key) = client_key(&stream) else { return };
        // The handshake has proved that the peer is a member.
        self.slot.authenticated();
        // Not supervised: a panic closes only this connection.
        tokio::spawn(async move { self.handler.serve_member(stream, key, self.client).await });
    }

    /// The service for this connection's requests.
    fn service(
        &self,
        requests: &Arc<RequestsInFlight>,
    ) -> impl Service<
        Request<Incoming>,
        Response = Response<ResponseBody>,
        Error = Infallible,
        Future: Send + 'static,
    > + use<H> {
        let handler = self.handler.clone();
        let client = self.client;
        let requests = requests.clone();
        let drain = self.drain.clone();
        let slot = self.slot.clone();
        service_fn(move |request: Request<Incoming>| {
            let handler = handler.clone();
            let drain = drain.clone();
            let slot = slot.clone();
            let in_flight = requests.start();
            // Boxed to keep the futures that hold the request during a long poll small.
            let request = Box::new(RequestBody::of(request, in_flight.clone()));
            async move {
                let mut response = handler.serve(client, &slot, request).await;
                if drain.is_requested() {
                    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
                }
                let wrap = |body| ResponseBody::new(body, in_flight);
                Ok::<Response<ResponseBody>, Infallible>(response.map(wrap))
            }
        })
    }
}

fn negotiated_protocol(stream: &TlsStream<Socket>) -> Option<&[u8]> {
    let (_, session) = stream.get_ref();
    session.alpn_protocol()
}

/// The key of the client certificate, if one was requested.
fn client_key(stream: &TlsStream<Socket>) -> Option<KeyId> {
    let (_, session) = stream.get_ref();
    let certificate = session.peer_certificates()?.first()?;
    KeyId::of(certificate).ok()
}

/// Returns when all responses have been sent completely and no new request has arrived for a moment.
async fn all_responses_sent(requests: &RequestsInFlight, has_unsent: &AtomicBool) {
    loop {
        let had_unsent = has_unsent.load(Ordering::Relaxed);
        requests.idle_for(LAST_REQUEST_TIMEOUT).await;
        if !had_unsent && !has_unsent.load(Ordering::Relaxed) {
            return;
        }
    }
}
