//! Logs and counts requests. Every request is logged at level 6, and server errors at level 3.

use std::fmt::{self, Display};
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use ecconfigd_base::metrics::{METRICS, RouteKind};
use ecconfigd_control::Error;
use ecconfigd_http::response::Body;
use ecconfigd_momentum::masking::mask;
use hyper::header::HeaderName;
use hyper::{Method, Request, Response};
use tracing::Span;

/// The header that returns the request ID to the client. It is only sent for requests that may change something.
const X_REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

static NEXT_ID: AtomicU64 = AtomicU64::new(1);

/// A request's sequence number. It is displayed as a randomly keyed hash, so that IDs differ between members and across
/// restarts. Requests that are not logged never compute the hash.
#[derive(Clone, Copy)]
struct RequestId(u64);

impl Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        static KEY: LazyLock<RandomState> = LazyLock::new(RandomState::new);
        write!(f, "{:016x}", KEY.hash_one(self.0))
    }
}

/// The data that is logged for a request.
pub(crate) struct RequestLog {
    id: RequestId,
    started: Instant,
    client: IpAddr,
    method: Method,
    route: RouteKind,
    /// A copy, because a reference would keep the request head's buffer alive until the response.
    path: Box<str>,
}

impl RequestLog {
    pub(crate) fn new<B>(client: IpAddr, request: &Request<B>) -> Self {
        let (method, path) = (request.method().clone(), request.uri().path().into());
        let id = RequestId(NEXT_ID.fetch_add(1, Ordering::Relaxed));
        let route = RouteKind::of(request.uri().path(), request.uri().query());
        Self { id, started: Instant::now(), client, route, method, path }
    }

    /// Whether the request may change something. Fetches and polls use POST too, but they are the hot path.
    fn is_change(&self) -> bool {
        !self.method.is_safe()
            && !matches!(self.route, RouteKind::UploadPack)
            && &*self.path != "/subclusters"
    }

    /// A span that adds the request ID to every entry logged for a change. It is disabled for other requests.
    pub(crate) fn span(&self) -> Span {
        match self.is_change() {
            // At the error level, the span is enabled whenever anything is logged.
            true => tracing::error_span!("change", request_id = %self.id),
            false => Span::none(),
        }
    }

    /// The method and the path. The query and the headers are omitted because they may contain secrets.
    fn summary(&self) -> impl Display {
        fmt::from_fn(|f| write!(f, "{} {}", self.method, mask(&self.path).escape_default()))
    }

    pub(crate) fn failed(&self, error: &Error) {
        let Self { id: request_id, client, .. } = self;
        let what = self.summary();
        let cause = error.chain();
        match error {
            Error::Busy => METRICS.refusals.count("busy"),
            Error::Forbidden(_) => METRICS.refusals.count("forbidden"),
            Error::Problem(problem) if problem.status == 403 => METRICS.refusals.count("forbidden"),
            Error::TooManyLogins => METRICS.refusals.count("throttled"),
            Error::TooLarge(_) => METRICS.refusals.count("too_large"),
            _ => {}
        }
        if error.is_unexpected() {
            let message_id = error.event();
            tracing::error!(message_id, %request_id, %client, "{what} from {client} failed: {cause}");
        } else {
            tracing::debug!(%request_id, %client, "{what} from {client} was rejected: {}", mask(&cause));
        }
    }

    /// Logs the response's status and duration, and adds the request ID header for changes.
    pub(crate) fn completed(&self, response: &mut Response<Body>) {
        let Self { id: request_id, client, .. } = self;
        let what = self.summary();
        if self.is_change() {
            let id = request_id.to_string().parse().expect("hexadecimal digits");
            response.headers_mut().insert(X_REQUEST_ID, id);
        }
        let status = response.status().as_u16();
        let duration = self.started.elapsed();
        METRICS.requests.count(self.route, status, duration);
        let duration_us = duration.as_micros() as u64;
        tracing::debug!(
            %request_id,
            %client,
            status,
            duration_us,
            "{what} from {client}: {status} in {duration_us} µs",
        );
    }
}
