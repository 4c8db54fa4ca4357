//! The request body that is handed to the application.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::Request;
use hyper::body::{Body, Frame, Incoming, SizeHint};

use crate::in_flight::InFlight;
use crate::limits::HTTP1_BUFFER;

/// A request's body. Until it is dropped, its request counts as in flight.
pub struct RequestBody {
    body: Incoming,
    in_flight: Arc<InFlight>,
}

impl RequestBody {
    pub(crate) fn of(request: Request<Incoming>, in_flight: Arc<InFlight>) -> Request<Self> {
        request.map(|body| Self { body, in_flight })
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
    /// The minimum overhead of a header field, in addition to its name and value.
    const FIELD: usize = 64;
    let fields = request.headers().iter();
    let head: usize = fields.map(|(name, value)| name.as_str().len() + value.len() + FIELD).sum();

    // hyper reads one buffer of a body ahead of the handler.
    let buffer = HTTP1_BUFFER as u64;
    let body = request.body().size_hint().upper().map_or(buffer, |length| length.min(buffer));
    head + body as usize
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
