//! The response body that is handed to hyper.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::body::{Frame, SizeHint};

use crate::connection::delivery::Delivery;
use crate::in_flight::InFlight;
use crate::limits::{HTTP1_BUFFER, RESPONSE_CHUNK};
use crate::response::Body;

/// A response body. Until it is dropped, its request counts as in flight and its memory counts against the quota.
///
/// hyper drops a body as soon as it has the last chunk, which can then stay in hyper's buffers for as long as the
/// client delays reading. However, hyper only polls for another chunk when its buffers have space. The last byte is
/// therefore sent as a separate chunk: by the time hyper polls for it, everything before it has been sent. Large chunks
/// are split, so that a slow client's progress is visible.
pub(crate) struct ResponseBody {
    body: Body,
    /// Data from the inner body that hyper has not polled for yet.
    rest: Option<Bytes>,
    delivery: Arc<Delivery>,
    in_flight: Arc<InFlight>,
}

impl ResponseBody {
    pub(crate) fn new(body: Body, delivery: Arc<Delivery>, in_flight: Arc<InFlight>) -> Self {
        Self { body, rest: None, delivery, in_flight }
    }

    fn split_chunk(&mut self, mut data: Bytes) -> Bytes {
        // This much may stay in hyper after the body is dropped. An HTTP/1 connection has its buffer anyway.
        let max_last_chunk = if self.in_flight.is_http2() { 1 } else { HTTP1_BUFFER };
        let length = if data.len() > RESPONSE_CHUNK {
            RESPONSE_CHUNK
        } else if data.len() > max_last_chunk && hyper::body::Body::is_end_stream(&self.body) {
            data.len() - 1
        } else {
            // For a streamed response, the last chunk is either small or already requested by the client.
            data.len()
        };
        let chunk = data.split_to(length);
        self.rest = Some(data).filter(|rest| !rest.is_empty());
        chunk
    }
}

impl hyper::body::Body for ResponseBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let polled = match self.rest.take() {
            Some(rest) => Poll::Ready(Some(Ok(Frame::data(rest)))),
            None => Pin::new(&mut self.body).poll_frame(context),
        };
        let Poll::Ready(Some(Ok(frame))) = polled else {
            // Nothing is on offer, so the time that follows must not count as a stalled client.
            self.delivery.taken();
            return polled;
        };
        self.delivery.offered();
        let frame = match frame.into_data() {
            Ok(data) => Frame::data(self.split_chunk(data)),
            Err(trailers) => trailers,
        };
        Poll::Ready(Some(Ok(frame)))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_none() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let rest = self.rest.as_ref().map_or(0, Bytes::len) as u64;
        let mut hint = self.body.size_hint();
        if let Some(upper) = hint.upper() {
            hint.set_upper(upper + rest);
        }
        hint.set_lower(hint.lower() + rest);
        hint
    }
}

impl Drop for ResponseBody {
    fn drop(&mut self) {
        self.delivery.taken();
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;
    use hyper::body::Body as _;

    use super::super::in_flight::{HttpVersion, RequestsInFlight};
    use super::super::response::full;
    use super::*;

    async fn chunks(version: HttpVersion, length: usize) -> Vec<usize> {
        let in_flight = RequestsInFlight::new(version, Arc::default()).start();
        let mut body = ResponseBody::new(full(vec![0; length]), Arc::default(), in_flight);
        let mut chunks = Vec::new();
        while !body.is_end_stream() {
            chunks.push(body.frame().await.unwrap().unwrap().into_data().unwrap().len());
        }
        chunks
    }

    #[tokio::test]
    async fn last_byte_is_sent_as_a_separate_chunk() {
        assert_eq!(chunks(HttpVersion::Http2, 100).await, [99, 1]);
        assert_eq!(chunks(HttpVersion::Http2, RESPONSE_CHUNK + 10).await, [RESPONSE_CHUNK, 9, 1]);
        assert_eq!(chunks(HttpVersion::Http1, HTTP1_BUFFER).await, [HTTP1_BUFFER]);
        assert_eq!(chunks(HttpVersion::Http1, HTTP1_BUFFER + 1).await, [HTTP1_BUFFER, 1]);
    }
}
