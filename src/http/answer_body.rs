//! The body of an answer as hyper takes it.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::body::{Frame, SizeHint};

use crate::connection::delivery::Delivery;
use crate::in_flight::InFlight;
use crate::limits::{ANSWER_PIECE, HTTP1_BUFFER};
use crate::response::Body;

/// An answer's body. Its request is in flight until this is dropped, and what the answer holds in
/// memory is counted until then.
///
/// hyper drops a body as soon as it has been given the last piece, which may then stay in hyper's
/// buffers for as long as the client likes. It asks for another piece only when its buffers have
/// room. So the last byte of what may stay there is a piece of its own: when hyper asks for that,
/// all before it is on its way. Large pieces are cut, so that a slow client is seen to take them.
pub(crate) struct AnswerBody {
    body: Body,
    /// What the body has given and hyper has not asked for yet.
    rest: Option<Bytes>,
    delivery: Arc<Delivery>,
    in_flight: Arc<InFlight>,
}

impl AnswerBody {
    pub(crate) fn new(body: Body, delivery: Arc<Delivery>, in_flight: Arc<InFlight>) -> Self {
        Self { body, rest: None, delivery, in_flight }
    }

    fn cut(&mut self, mut data: Bytes) -> Bytes {
        let unwatched = if self.in_flight.is_http2() { 1 } else { HTTP1_BUFFER };
        let length = match data.len() {
            length if length > ANSWER_PIECE => ANSWER_PIECE,
            // Of an answer in pieces the last one is small, or the client has asked for it by then.
            length if length > unwatched && hyper::body::Body::is_end_stream(&self.body) => {
                length - 1
            }
            length => length,
        };
        let piece = data.split_to(length);
        self.rest = Some(data).filter(|rest| !rest.is_empty());
        piece
    }
}

impl hyper::body::Body for AnswerBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let rest = self.rest.take().map(|rest| Some(Ok(Frame::data(rest))));
        let polled = match rest {
            Some(rest) => Poll::Ready(rest),
            None => Pin::new(&mut self.body).poll_frame(context),
        };
        let Poll::Ready(Some(Ok(frame))) = polled else {
            self.delivery.taken();
            return polled;
        };
        self.delivery.offered();
        let frame = match frame.into_data() {
            Ok(data) => Frame::data(self.cut(data)),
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

impl Drop for AnswerBody {
    fn drop(&mut self) {
        self.delivery.taken();
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;
    use hyper::body::Body as _;

    use super::super::in_flight::RequestsInFlight;
    use super::super::response::full;
    use super::*;

    async fn pieces(is_http2: bool, length: usize) -> Vec<usize> {
        let in_flight = RequestsInFlight::new(is_http2, Arc::default()).start();
        let mut body = AnswerBody::new(full(vec![0; length]), Arc::default(), in_flight);
        let mut pieces = Vec::new();
        while !body.is_end_stream() {
            pieces.push(body.frame().await.unwrap().unwrap().into_data().unwrap().len());
        }
        pieces
    }

    #[tokio::test]
    async fn the_last_byte_of_what_may_stay_in_buffers_comes_by_itself() {
        assert_eq!(pieces(true, 100).await, [99, 1]);
        assert_eq!(pieces(true, ANSWER_PIECE + 10).await, [ANSWER_PIECE, 9, 1]);
        assert_eq!(pieces(false, HTTP1_BUFFER).await, [HTTP1_BUFFER]);
        assert_eq!(pieces(false, HTTP1_BUFFER + 1).await, [HTTP1_BUFFER, 1]);
    }
}
