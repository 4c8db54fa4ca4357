//! The log of requests, at level 6, and of those that the server failed to answer, at level 3. Each is counted.

use std::fmt::Display;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use ecconfigd_base::metrics::{METRICS, RouteKind};
use ecconfigd_control::Error;
use ecconfigd_http::response::Body;
use hyper::{Method, Request, Response};

static NEXT_ID: AtomicU64 = AtomicU64::new(1);

/// What the log tells of one request.
pub(crate) struct RequestLog {
    id: u64,
    started: Instant,
    client: IpAddr,
    method: Method,
    route: RouteKind,
    /// A copy, as the buffer that the head came in would be kept in memory until the answer
    /// otherwise.
    path: Box<str>,
}

impl RequestLog {
    /// Notes the request and the time.
    pub(crate) fn new<B>(client: IpAddr, request: &Request<B>) -> Self {
        let (method, path) = (request.method().clone(), request.uri().path().into());
        let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
        let route = RouteKind::of(request.uri().path(), request.uri().query());
        Self { id, started: Instant::now(), client, route, method, path }
    }

    /// The method and the path. The query and the headers may hold secrets.
    fn summary(&self) -> impl Display {
        std::fmt::from_fn(|f| write!(f, "{} {}", self.method, self.path.escape_default()))
    }

    /// Logs why the request was not done.
    pub(crate) fn failed(&self, error: &Error) {
        let Self { id: request_id, client, .. } = self;
        let what = self.summary();
        let cause = error.chain();
        match error {
            Error::Busy => METRICS.refusals.count("busy"),
            Error::Forbidden(_) => METRICS.refusals.count("forbidden"),
            Error::TooManyLogins => METRICS.refusals.count("throttled"),
            Error::TooLarge(_) => METRICS.refusals.count("too_large"),
            _ => {}
        }
        if error.is_ours() {
            let message_id = error.event();
            tracing::error!(message_id, request_id, %client, "{what} of {client} failed: {cause}");
        } else {
            tracing::debug!(request_id, %client, "{what} of {client} refused: {cause}");
        }
    }

    /// Logs the status of the answer and the time that it took.
    pub(crate) fn answered(&self, response: &Response<Body>) {
        let Self { id: request_id, client, .. } = self;
        let what = self.summary();
        let status = response.status().as_u16();
        let duration = self.started.elapsed();
        METRICS.requests.count(self.route, status, duration);
        let duration_us = duration.as_micros() as u64;
        tracing::debug!(
            request_id,
            %client,
            status,
            duration_us,
            "{what} of {client}: {status} after {duration_us} µs",
        );
    }
}
