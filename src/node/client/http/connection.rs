//! HTTP/1.1 over one persistent connection.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use ecconfigd_momentum::Address;
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::task::{JoinHandle, yield_now};
use tokio::time::timeout;

use super::dial::TlsConnection;
use super::request::{RequestStream, SendError};
use crate::limits::{CLOSE_TIMEOUT, HANDSHAKE_TIMEOUT, IDLE_TIMEOUT};
use crate::{ConnectionError, Error};

/// The interval between upload progress checks.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) struct HttpConnection {
    sender: SendRequest<RequestStream>,
    task: JoinHandle<()>,
}

impl HttpConnection {
    /// Starts HTTP on a TLS connection.
    pub(crate) async fn open(address: &Address, tls: TlsConnection) -> Result<Self, Error> {
        let failed = || ConnectionError::ClosedAfterHandshake(address.clone());
        let handshake = http1::handshake(TokioIo::new(tls.stream));
        let (sender, connection) = timeout(HANDSHAKE_TIMEOUT, handshake)
            .await
            .map_err(|_| failed())?
            .map_err(|_| failed())?;
        let task = tokio::spawn(async move {
            if let Err(error) = connection.await {
                tracing::debug!("connection closed: {error}");
            }
        });
        Ok(Self { sender, task })
    }

    /// Returns the connection, unless the server has closed it.
    pub(crate) async fn if_open(mut self) -> Option<Self> {
        // The connection's task must run to notice a close.
        yield_now().await;
        yield_now().await;
        match timeout(IDLE_TIMEOUT, self.sender.ready()).await {
            Ok(Ok(())) => Some(self),
            _ => None,
        }
    }

    /// Sends a request and waits for the response headers. `response_timeout` starts once the request is fully sent.
    /// `on_sent` is called periodically with the number of bytes sent so far.
    pub(crate) async fn send(
        &mut self,
        request: Request<RequestStream>,
        response_timeout: Duration,
        on_sent: &mut dyn FnMut(u64),
    ) -> Result<Response<Incoming>, SendError> {
        let sent_counter = request.body().sent.clone();
        let length = request.body().content.len();
        let response = self.sender.try_send_request(request);
        tokio::pin!(response);
        // The connection's task sends a small body at once, so a long poll need not wake up to check its progress.
        yield_now().await;
        let mut sent_before = sent_counter.load(Ordering::Relaxed);
        let mut last_progress = Instant::now();
        loop {
            let wait = if sent_before < length {
                PROGRESS_INTERVAL
            } else {
                response_timeout.saturating_sub(last_progress.elapsed())
            };
            if let Ok(response) = timeout(wait, &mut response).await {
                return response.map_err(|mut error| match error.take_message() {
                    Some(_) => SendError::NotSent(error.into_error()),
                    None => SendError::ConnectionLost(error.into_error()),
                });
            }
            let sent = sent_counter.load(Ordering::Relaxed);
            if sent != sent_before {
                sent_before = sent;
                last_progress = Instant::now();
                on_sent(sent);
            }
            let limit = if sent < length { IDLE_TIMEOUT } else { response_timeout };
            if last_progress.elapsed() > limit {
                return Err(SendError::TimedOut);
            }
        }
    }

    /// Closes the connection, gracefully if that can be done quickly.
    pub(crate) async fn close(self) {
        drop(self.sender);
        let _ = timeout(CLOSE_TIMEOUT, self.task).await;
    }
}
