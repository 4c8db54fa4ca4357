//! A request body that is drained even if the handler ignores it.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use hyper::{HeaderMap, Request};
use tokio::time::timeout;

use crate::in_flight::InFlight;
use crate::limits::{DISCARD_TIMEOUT, HTTP2_WINDOW, MAX_DISCARDED_BODY};

/// A request's body. When the body of an HTTP/2 request is dropped, the rest is read and discarded, up to a limit.
///
/// HTTP/2 allows a response before the end of the request body (RFC 9113, section 8.1). But libcurl 7.88, which git
/// uses on many nodes, then reports a broken stream instead of the response. HTTP/1 is not affected.
pub struct RequestBody {
    /// `None` only during drop.
    body: Option<Incoming>,
    in_flight: Arc<InFlight>,
}

impl RequestBody {
    pub(crate) fn of(request: Request<Incoming>, in_flight: Arc<InFlight>) -> Request<Self> {
        request.map(|body| Self { body: Some(body), in_flight })
    }

    /// Marks the request as a long poll, which allows its connection to be parked. Has no effect until the body has
    /// been read, because the rest would be taken for the next request.
    pub fn mark_long_poll(&self) {
        if self.is_end_stream() {
            self.in_flight.mark_long_poll();
        }
    }
}

/// The memory that a waiting request holds, including any buffered part of its body.
pub fn request_bytes<B: Body>(request: &Request<B>) -> usize {
    // Flow control keeps the client from sending more than one window of an unread body.
    let window = u64::from(HTTP2_WINDOW);
    let body = request.body().size_hint().upper().map_or(window, |length| length.min(window));
    head_bytes(request.headers()) + body as usize
}

/// The memory that a request head uses.
pub(crate) fn head_bytes(headers: &HeaderMap) -> usize {
    /// The minimum overhead of a header field, in addition to its name and value.
    const FIELD: usize = 64;
    headers.iter().map(|(name, value)| name.as_str().len() + value.len() + FIELD).sum()
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let Some(body) = &mut self.body else { return Poll::Ready(None) };
        let frame = ready!(Pin::new(body).poll_frame(context));
        self.in_flight.record_consumed(data_length(&frame));
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.as_ref().is_none_or(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.as_ref().map(Body::size_hint).unwrap_or_default()
    }
}

impl Drop for RequestBody {
    fn drop(&mut self) {
        if let Some(rest) = self.body.take()
            && self.in_flight.is_http2()
            && !rest.is_end_stream()
        {
            let in_flight = self.in_flight.clone();
            // Not supervised: the task is scoped to this request.
            tokio::spawn(async move {
                let _ = timeout(DISCARD_TIMEOUT, discard(rest, &in_flight)).await;
                drop(in_flight);
            });
        }
    }
}

async fn discard(mut body: Incoming, in_flight: &InFlight) {
    let mut discarded = 0;
    while let frame @ Some(Ok(_)) = body.frame().await {
        let length = data_length(&frame);
        in_flight.record_consumed(length);
        discarded += length;
        if discarded > MAX_DISCARDED_BODY {
            return;
        }
    }
}

fn data_length(frame: &Option<Result<Frame<Bytes>, hyper::Error>>) -> usize {
    let Some(Ok(frame)) = frame else { return 0 };
    frame.data_ref().map_or(0, Bytes::len)
}
