//! Limits the memory held by unread responses, in total and per address. With HTTP/2, a client can send any number of
//! requests and read nothing.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::Response;
use hyper::body::{Body as _, Frame, SizeHint};

use crate::Error;
use crate::in_flight::InFlight;
use crate::limits::{
    MAX_RESPONSE_BYTES, MAX_RESPONSE_BYTES_PER_ADDRESS, MAX_SMALL_RESPONSE_BYTES,
    MAX_SMALL_RESPONSE_BYTES_PER_ADDRESS, RESERVED_RESPONSE_BYTES, RESERVED_SMALL_RESPONSE_BYTES,
    SMALL_RESPONSE, STREAM_BYTES, STREAMED_RESPONSE_BYTES,
};
use crate::quota::{Quota, QuotaShare, Requester};
use crate::response::{Body, StreamedBody};

/// Marks a response that reports a completed change. It must always be sent, so its share was reserved in advance.
#[derive(Clone)]
pub struct Reserved(Arc<QuotaShare>);

/// Marks the response to a long poll. Its stream counts against the long-poll quota until the response is sent.
#[derive(Clone)]
pub struct CountedStream(pub Arc<QuotaShare>);

/// The memory for responses that clients have not read yet.
pub struct ResponseQuota {
    large: Arc<Quota>,
    /// The quota for small responses, including the overhead of their HTTP/2 streams.
    small: Arc<Quota>,
}

impl Default for ResponseQuota {
    fn default() -> Self {
        Self {
            large: Quota::with_reserve(
                RESERVED_RESPONSE_BYTES,
                MAX_RESPONSE_BYTES,
                MAX_RESPONSE_BYTES_PER_ADDRESS,
            ),
            small: Quota::with_reserve(
                RESERVED_SMALL_RESPONSE_BYTES,
                MAX_SMALL_RESPONSE_BYTES,
                MAX_SMALL_RESPONSE_BYTES_PER_ADDRESS,
            ),
        }
    }
}

impl ResponseQuota {
    /// Reserves memory for a response of up to `bytes`. Call this before starting the work that the response reports
    /// on.
    ///
    /// # Errors
    /// [`Error::Busy`] if the quota is exhausted.
    pub fn reserve(&self, requester: &impl Requester, bytes: usize) -> Result<Reserved, Error> {
        Ok(Reserved(Arc::new(self.small.take_for(requester, bytes)?)))
    }

    /// Charges a response to the quota until it has been sent.
    ///
    /// # Errors
    /// [`Error::Busy`] if the quota is exhausted.
    pub fn count(
        &self,
        mut response: Response<Body>,
        requester: &(impl Requester + ?Sized),
        in_flight: &InFlight,
    ) -> Result<Response<Body>, Error> {
        if response.body().is_end_stream() {
            return Ok(response);
        }
        let extensions = response.extensions_mut();
        if let Some(Reserved(share)) = extensions.remove() {
            return Ok(counted(response, share, None));
        }

        let stream = extensions.remove::<CountedStream>().map(|CountedStream(share)| share);
        let is_streamed = extensions.remove::<StreamedBody>().is_some();
        let content = match response.body().size_hint().exact() {
            Some(bytes) if !is_streamed => usize::try_from(bytes).unwrap_or(usize::MAX),
            _ => STREAMED_RESPONSE_BYTES,
        };
        let is_small = content <= SMALL_RESPONSE;
        // The response fits in hyper's HTTP/1 buffer, which the connection has anyway.
        if is_small && !in_flight.is_http2() {
            return Ok(response);
        }

        // The long-poll quota covers the overhead of its streams, and the connection's slot that of a single one.
        let bytes = if stream.is_some() || in_flight.is_only_request() {
            content
        } else {
            content.saturating_add(STREAM_BYTES)
        };
        let quota = if is_small { &self.small } else { &self.large };
        Ok(counted(response, Arc::new(quota.take_for(requester, bytes)?), stream))
    }
}

fn counted(
    response: Response<Body>,
    share: Arc<QuotaShare>,
    stream: Option<Arc<QuotaShare>>,
) -> Response<Body> {
    response.map(|body| CountedBody { body, _share: share, _stream: stream }.boxed_unsync())
}

struct CountedBody {
    body: Body,
    _share: Arc<QuotaShare>,
    _stream: Option<Arc<QuotaShare>>,
}

impl hyper::body::Body for CountedBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
