//! The requests on a client's connection, which is handed to hyper and parked in turn.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use hyper::header::{CONNECTION, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt};
use tokio::time::timeout;

use super::parking::{self, Parking, PendingResponse};
use super::poll_once::poll_once;
use super::{Connection, Stream, all_responses_sent};
use crate::Handler;
use crate::in_flight::RequestsInFlight;
use crate::limits::{HEAD_TIMEOUT, HTTP1_BUFFER};

const CLOSE: HeaderValue = HeaderValue::from_static("close");

/// A connection that has been detached from hyper during a long poll.
struct Parked {
    stream: Stream,
    pending_response: PendingResponse,
    /// Whether hyper had read past the request. That input is lost, so the connection is closed after the response and
    /// the client resends it (RFC 9112, section 9.3.2).
    has_lost_input: bool,
}

impl<H: Handler> Connection<H> {
    /// Serves requests until the connection closes.
    pub(super) async fn http1(
        mut self,
        mut stream: Stream,
        has_unsent: &Arc<AtomicBool>,
    ) -> hyper::Result<()> {
        // Boxed, so that the future's memory is freed while the connection is parked.
        while let Some(parked) = Box::pin(self.until_parked(stream, has_unsent)).await? {
            let Some(open) = self.respond_parked(parked).await? else { break };
            stream = open;
        }
        Ok(())
    }

    /// Serves requests with hyper until one becomes a long poll. Returns `None` if the connection closes first.
    ///
    /// During shutdown, the next response tells the client that the connection is closing. An idle connection is closed
    /// after a short delay, because a request may already be in transit.
    async fn until_parked(
        &mut self,
        stream: Stream,
        has_unsent: &Arc<AtomicBool>,
    ) -> hyper::Result<Option<Parked>> {
        let requests = Arc::new(RequestsInFlight::default());
        let parking = Parking::new(requests.clone(), has_unsent.clone());
        let service = self.service(&requests);
        let offering = parking.clone();
        let service = service_fn(move |request| {
            let is_allowed = Parking::allows(&request);
            offering.clone().offer(is_allowed, poll_once(service.call(request)))
        });
        let mut connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(HEAD_TIMEOUT)
            .max_buf_size(HTTP1_BUFFER)
            .serve_connection(TokioIo::new(stream), service);

        let served = async {
            tokio::select! {
                result = &mut connection => return result,
                () = self.drain.requested() => {}
            }
            tokio::select! {
                result = &mut connection => return result,
                () = all_responses_sent(&requests, has_unsent) => {}
            }
            Pin::new(&mut connection).graceful_shutdown();
            // hyper keeps waiting for a partially received request head.
            tokio::select! {
                result = &mut connection => result,
                () = all_responses_sent(&requests, has_unsent) => Ok(()),
            }
        };

        // Biased, because `taken` has no waker: polled before hyper, it would miss the response that hyper hands over.
        let pending_response = tokio::select! {
            biased;
            result = served => return result.map(|()| None),
            pending_response = parking.taken() => pending_response,
        };
        let http1::Parts { io, read_buf, .. } = connection.into_parts();
        Ok(Some(Parked {
            stream: io.into_inner(),
            pending_response,
            has_lost_input: !read_buf.is_empty(),
        }))
    }

    /// Waits for the response and writes it. Returns the stream when hyper is needed again, or `None` if the connection
    /// closes first.
    async fn respond_parked(&mut self, parked: Parked) -> hyper::Result<Option<Stream>> {
        let Parked { mut stream, pending_response, has_lost_input } = parked;
        let Ok(mut response) = tokio::select! {
            result = pending_response => result,
            () = parking::closed(&mut stream) => return Ok(None),
        };

        if has_lost_input {
            response.headers_mut().insert(CONNECTION, CLOSE);
        }
        let is_last = response.headers().get(CONNECTION).is_some_and(|value| value == CLOSE);
        Box::pin(parking::write_response(&mut stream, response)).await?;

        // Stay parked: all nodes receive their responses at the same time, and update their files before polling again.
        if !is_last {
            let needs_hyper = tokio::select! {
                received = timeout(HEAD_TIMEOUT, stream.fill_buf()) => {
                    matches!(received, Ok(Ok(input)) if !input.is_empty())
                }
                // `until_parked` gives a request that is in transit time to arrive.
                () = self.drain.requested() => true,
            };
            if needs_hyper {
                return Ok(Some(stream));
            }
        }
        let _ = stream.shutdown().await;
        Ok(None)
    }
}
