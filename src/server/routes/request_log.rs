//! Logs and counts requests. Every request is logged at level 6, its details at level 7, and server errors at level 3.

use std::fmt::{self, Display};
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use ecconfigd_base::metrics::{METRICS, RouteKind};
use ecconfigd_control::{Caller, Error};
use ecconfigd_http::response::Body;
use ecconfigd_momentum::masking::mask;
use hyper::header::HeaderName;
use hyper::{HeaderMap, Method, Request, Response};
use tracing::Span;

/// The header that returns the request ID to the client. It is only sent for requests that may change something.
const X_REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

/// Only the values of these headers and parameters are logged. Any other may contain a secret.
const LOGGED_HEADERS: [&str; 12] = [
    "host",
    "user-agent",
    "accept",
    "content-type",
    "content-length",
    "content-encoding",
    "git-protocol",
    "if-none-match",
    "etag",
    "range",
    "retry-after",
    "x-config-revision",
];
const LOGGED_PARAMETERS: [&str; 9] =
    ["service", "name", "subcluster", "r", "revision", "wait", "rollouts", "newest", "consistent"];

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
        let method = request.method().clone();
        let path = request.uri().path().into();
        let id = RequestId(NEXT_ID.fetch_add(1, Ordering::Relaxed));
        let route = RouteKind::of(request.uri().path(), request.uri().query());
        let log = Self { id, started: Instant::now(), client, route, method, path };
        tracing::trace!(
            request_id = %id,
            %client,
            "request: {}{} {:?}; {}",
            log.summary(),
            logged_query(request.uri().query()),
            request.version(),
            logged_headers(request.headers()),
        );
        log
    }

    /// Whether the request may change something. Fetches and polls use POST too, but they are the hot path.
    fn is_change(&self) -> bool {
        !self.method.is_safe()
            && !matches!(self.route, RouteKind::UploadPack)
            && &*self.path != "/subclusters"
    }

    /// A span that adds the request ID to every entry logged for a change. Other requests get one only at level 7.
    pub(crate) fn span(&self) -> Span {
        if self.is_change() {
            // At the error level, the span is enabled whenever anything is logged.
            tracing::error_span!("change", request_id = %self.id)
        } else {
            tracing::trace_span!("read", request_id = %self.id)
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
    pub(crate) fn completed(&self, caller: Option<&Caller>, response: &mut Response<Body>) {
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
        let account = caller.map(|caller| caller.account().name.as_str());
        tracing::trace!(%request_id, %client, "response: {status}; {}", logged_headers(response.headers()));
        tracing::debug!(
            %request_id,
            %client,
            account,
            status,
            duration_us,
            "{what} from {client}: {status} in {duration_us} µs for {}",
            account.unwrap_or("an anonymous client"),
        );
    }
}

fn logged_query(query: Option<&str>) -> String {
    let Some(query) = query else { return String::new() };
    let parameters = query.split('&').map(|parameter| {
        let name = parameter.split_once('=').map_or(parameter, |(name, _)| name);
        if LOGGED_PARAMETERS.contains(&name) { parameter } else { "..." }
    });
    format!("?{}", mask(&parameters.collect::<Vec<_>>().join("&")).escape_default())
}

fn logged_headers(headers: &HeaderMap) -> String {
    let fields = headers.iter().map(|(name, value)| {
        if LOGGED_HEADERS.contains(&name.as_str()) {
            format!("{name}: {value:?}")
        } else {
            format!("{name}: ...")
        }
    });
    mask(&fields.collect::<Vec<_>>().join(", ")).to_string()
}
