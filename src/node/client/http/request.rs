//! Requests, their bodies, and the ways sending them can fail.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
pub use ecconfigd_api::query::encode as percent_encode;
use ecconfigd_momentum::Address;
use hyper::Method;
use hyper::body::{Body, Frame, SizeHint};

use crate::limits::QUICK_RESPONSE_TIMEOUT;
use crate::{ConnectionError, Error};

/// Pairs of lowercase name and value.
pub(crate) type StaticHeaders = &'static [(&'static str, &'static str)];

pub(crate) struct HttpRequest {
    pub(crate) method: Method,
    /// Path and query, percent-encoded.
    pub(crate) path: String,
    pub(crate) headers: StaticHeaders,
    /// The ETag of a cached response.
    pub(crate) if_none_match: Option<String>,
    pub(crate) content: RequestContent,
    /// Time allowed between the end of the request and the first byte of the response.
    pub(crate) response_timeout: Duration,
    /// Whether the request may be retried when its outcome is unknown.
    pub(crate) is_idempotent: bool,
}

impl HttpRequest {
    /// A GET request with the short timeout. `path` must be percent-encoded.
    pub(crate) fn get(path: String) -> Self {
        Self {
            method: Method::GET,
            path,
            headers: &[],
            if_none_match: None,
            content: RequestContent::empty(),
            response_timeout: QUICK_RESPONSE_TIMEOUT,
            is_idempotent: true,
        }
    }
}

/// Why a request has no usable response.
pub(crate) enum RequestError {
    /// The server did not execute the request.
    NotExecuted(Error),
    /// The connection was lost, and the outcome is unknown.
    ConnectionLost(Error),
    /// The server did not respond in time, and may still be executing the request.
    TimedOut(Error),
}

impl From<RequestError> for Error {
    fn from(error: RequestError) -> Self {
        match error {
            RequestError::NotExecuted(error)
            | RequestError::ConnectionLost(error)
            | RequestError::TimedOut(error) => error,
        }
    }
}

/// Why a single attempt got no response.
pub(crate) enum SendError {
    /// No part of the request was sent.
    NotSent(hyper::Error),
    /// The connection was lost, and the outcome is unknown.
    ConnectionLost(hyper::Error),
    TimedOut,
}

impl SendError {
    pub(crate) fn into_request_error(
        self,
        address: &Address,
        response_timeout: Duration,
    ) -> RequestError {
        let server = address.clone();
        let error = Error::from(match &self {
            Self::TimedOut => {
                ConnectionError::ResponseTimeout { server, timeout: response_timeout }
            }
            Self::NotSent(reason) | Self::ConnectionLost(reason) if reason.is_parse() => {
                ConnectionError::NotHttp(server)
            }
            Self::NotSent(_) | Self::ConnectionLost(_) => ConnectionError::Closed(server),
        });
        match self {
            Self::NotSent(_) => RequestError::NotExecuted(error),
            Self::ConnectionLost(_) => RequestError::ConnectionLost(error),
            Self::TimedOut => RequestError::TimedOut(error),
        }
    }
}

/// Bytes per body frame.
const CHUNK: u64 = 64 << 10;

/// A request body that can be sent more than once.
#[derive(Clone)]
pub(crate) enum RequestContent {
    Memory(Bytes),
    /// A file and its length in bytes.
    File(Arc<File>, u64),
}

/// One transmission of a [`RequestContent`].
pub(crate) struct RequestStream {
    pub(crate) content: RequestContent,
    /// Bytes sent so far.
    pub(crate) sent: Arc<AtomicU64>,
}

impl RequestContent {
    pub(crate) fn empty() -> Self {
        Self::Memory(Bytes::new())
    }

    pub(crate) fn len(&self) -> u64 {
        match self {
            Self::Memory(bytes) => bytes.len() as u64,
            Self::File(_, length) => *length,
        }
    }

    pub(crate) fn stream(&self) -> RequestStream {
        RequestStream { content: self.clone(), sent: Arc::default() }
    }

    fn read_chunk(&self, offset: u64) -> io::Result<Bytes> {
        let length = CHUNK.min(self.len() - offset) as usize;
        match self {
            Self::Memory(bytes) => Ok(bytes.slice(offset as usize..offset as usize + length)),
            Self::File(file, _) => {
                let mut chunk = vec![0; length];
                file.read_exact_at(&mut chunk, offset).map(|()| chunk.into())
            }
        }
    }
}

impl Body for RequestStream {
    type Data = Bytes;
    type Error = io::Error;

    /// Blocking file reads are fine here, because the runtime serves only this connection.
    fn poll_frame(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let offset = self.sent.load(Ordering::Relaxed);
        if offset == self.content.len() {
            return Poll::Ready(None);
        }
        let chunk = self.content.read_chunk(offset);
        if let Ok(chunk) = &chunk {
            self.sent.store(offset + chunk.len() as u64, Ordering::Relaxed);
        }
        Poll::Ready(Some(chunk.map(Frame::data)))
    }

    fn is_end_stream(&self) -> bool {
        self.sent.load(Ordering::Relaxed) == self.content.len()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.content.len() - self.sent.load(Ordering::Relaxed))
    }
}
