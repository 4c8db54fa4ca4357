//! Serves one connection: the TLS handshake, then HTTP/1.1 or HTTP/2.

pub(crate) mod delivery;
mod http1;
mod http2;
mod parking;
mod poll_once;
pub(crate) mod read_ahead;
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
use hyper_util::rt::{TokioIo, TokioTimer};
use rustls::server::Acceptor;
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::timeout;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::server::TlsStream;

use self::delivery::Delivery;
use self::http2::StreamExecutor;
use self::socket::Socket;
use crate::Handler;
use crate::admission::ConnectionSlot;
use crate::drain::Drain;
use crate::in_flight::{HttpVersion, RequestsInFlight};
use crate::limits::{
    HANDSHAKE_TIMEOUT, HEAD_TIMEOUT, HTTP2_WINDOW, LAST_REQUEST_TIMEOUT, MAX_HEAD, MAX_STREAMS,
};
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
        let socket = Socket::new(stream, self.slot.client().read_ahead.clone());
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

        let is_http2 = negotiated_protocol(&stream) == Some(b"h2");
        let result = if is_http2 {
            // Boxed, so that nodes, which use HTTP/1, do not pay for the larger HTTP/2 future.
            Box::pin(self.http2(stream, &has_unsent)).await
        } else {
            let delivery = Arc::new(Delivery::default());
            delivery.clone().watch(self.http1(stream, &has_unsent, &delivery)).await
        };
        if let Err(error) = result {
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

    /// At shutdown, a GOAWAY frame tells the client which requests will still be served. If the client does not close
    /// the connection, it is closed once those responses have been sent.
    async fn http2(mut self, stream: Stream, has_unsent: &AtomicBool) -> hyper::Result<()> {
        let read_ahead = &self.slot.client().read_ahead;
        read_ahead.limit();
        let requests = RequestsInFlight::new(HttpVersion::Http2, read_ahead.clone());
        let all_stalled = Arc::new(Notify::new());
        let service = self.service(&requests);
        let executor = StreamExecutor {
            client: self.client,
            requests: requests.clone(),
            all_stalled: all_stalled.clone(),
        };
        let connection = hyper::server::conn::http2::Builder::new(executor)
            .timer(TokioTimer::new())
            .max_concurrent_streams(MAX_STREAMS)
            .max_header_list_size(MAX_HEAD as u32)
            .initial_stream_window_size(HTTP2_WINDOW)
            .initial_connection_window_size(HTTP2_WINDOW)
            // This detects dead clients, but does not close idle connections.
            .keep_alive_interval(HEAD_TIMEOUT)
            // Makes hyper poll for the next chunk only after everything before it has been sent.
            .max_send_buf_size(1)
            .serve_connection(TokioIo::new(stream), service);

        tokio::pin!(connection);
        tokio::select! {
            result = &mut connection => return result,
            () = self.drain.requested() => {}
            () = requests.idle_for(HEAD_TIMEOUT) => {}
            () = all_stalled.notified() => self.log_stalled(),
        }

        connection.as_mut().graceful_shutdown();
        tokio::select! {
            result = &mut connection => result,
            () = all_responses_sent(&requests, has_unsent) => Ok(()),
        }
    }

    fn log_stalled(&self) {
        let client = self.client;
        tracing::debug!(%client, "closed connection from {client}: it is not reading its responses");
    }

    /// The service for this connection's requests. With HTTP/2, each request runs in its own task.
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
            let counted = slot.client().count_head(request);
            // Boxed to keep the futures that hold the request during a long poll small.
            let counted = counted.map(|(request, head)| {
                (Box::new(RequestBody::of(request, in_flight.clone())), head)
            });
            async move {
                let mut response = match counted {
                    Ok((request, head)) => {
                        handler.serve(client, &slot, request, head, &in_flight).await
                    }
                    Err(error) => handler.reject(client, error, &in_flight),
                };
                if drain.is_requested() && !in_flight.is_http2() {
                    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
                }
                let wrap = |body| ResponseBody::new(body, Delivery::current(), in_flight);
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
