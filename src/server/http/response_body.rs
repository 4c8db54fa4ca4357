//! The response body that is handed to hyper.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::body::{Frame, SizeHint};

use crate::in_flight::InFlight;
use crate::limits::HTTP1_BUFFER;
use crate::response::Body;

/// A response body. Until it is dropped, its request counts as in flight and its memory counts against the quota.
///
/// hyper drops a body as soon as it has the last chunk, which can then stay in hyper's buffers for as long as the
/// client delays reading. However, hyper only polls for another chunk when its buffers have space. The last byte is
/// therefore sent as a separate chunk: by the time hyper polls for it, everything before it has been sent.
pub(crate) struct ResponseBody {
    body: Body,
    /// Data from the inner body that hyper has not polled for yet.
    rest: Option<Bytes>,
    _in_flight: Arc<InFlight>,
}

impl ResponseBody {
    pub(crate) fn new(body: Body, in_flight: Arc<InFlight>) -> Self {
        Self { body, rest: None, _in_flight: in_flight }
    }

    fn split_chunk(&mut self, mut data: Bytes) -> Bytes {
        // Up to one buffer may stay in hyper after the body is dropped, because the connection has that anyway.
        if data.len() > HTTP1_BUFFER && hyper::body::Body::is_end_stream(&self.body) {
            self.rest = Some(data.split_off(data.len() - 1));
        }
        data
    }
}

impl hyper::body::Body for ResponseBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        if let Some(rest) = self.rest.take() {
            return Poll::Ready(Some(Ok(Frame::data(rest))));
        }
        match ready!(Pin::new(&mut self.body).poll_frame(context)) {
            Some(Ok(frame)) => Poll::Ready(Some(Ok(frame.map_data(|data| self.split_chunk(data))))),
            end => Poll::Ready(end),
        }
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

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;
    use hyper::body::Body as _;

    use super::super::in_flight::RequestsInFlight;
    use super::super::response::full;
    use super::*;

    async fn chunks(length: usize) -> Vec<usize> {
        let in_flight = Arc::new(RequestsInFlight::default()).start();
        let mut body = ResponseBody::new(full(vec![0; length]), in_flight);
        let mut chunks = Vec::new();
        while !body.is_end_stream() {
            chunks.push(body.frame().await.unwrap().unwrap().into_data().unwrap().len());
        }
        chunks
    }

    #[tokio::test]
    async fn last_byte_is_sent_as_a_separate_chunk() {
        assert_eq!(chunks(HTTP1_BUFFER).await, [HTTP1_BUFFER]);
        assert_eq!(chunks(HTTP1_BUFFER + 1).await, [HTTP1_BUFFER, 1]);
    }
}
