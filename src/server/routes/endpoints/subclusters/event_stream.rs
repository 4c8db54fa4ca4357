//! Subcluster status as server-sent events (WHATWG HTML, section 9.2), one per change, for browsers and scripts.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use ecconfigd_control::limits::{KEEP_ALIVE_INTERVAL, MAX_EVENT_STREAM};
use ecconfigd_control::{App, Caller, Error, node_identity};
use ecconfigd_http::QuotaShare;
use ecconfigd_http::response::{Body, EVENTS, new_response};
use headers::{ETag, HeaderMap, HeaderMapExt, IfNoneMatch};
use http_body_util::BodyExt;
use hyper::body::{Body as HttpBody, Frame};
use hyper::header::HeaderValue;
use hyper::{Response, StatusCode};
use tokio::time::{Instant, timeout_at};

use super::status::{status_list, wait_for_change};
use crate::endpoints::files::conditional::TaggedContent;
use crate::request::accepts;

/// An empty comment, sent as a keep-alive.
const COMMENT: &[u8] = b":\n\n";

/// Streams all future changes. The first event is the current `status`, unless the client already has it.
pub(super) fn respond(
    app: &Arc<App>,
    names: Vec<String>,
    caller: &Caller,
    share: QuotaShare,
    headers: &HeaderMap,
    status: &TaggedContent,
) -> Response<Body> {
    let last = headers.get("last-event-id").and_then(|id| id.to_str().ok());
    let condition = last.and_then(|id| id.parse::<ETag>().ok()).map(IfNoneMatch::from);
    let condition = condition.or_else(|| headers.typed_get());
    let known = status.is_known(condition.as_ref()).then(|| status.tag().to_owned());

    let caller = caller.clone();
    let deadline = Instant::now() + MAX_EVENT_STREAM;
    let events = EventSource { app: app.clone(), names, caller, known, deadline, _share: share };
    let body = EventBody(Box::pin(events.next())).boxed_unsync();
    let mut response = new_response(StatusCode::OK, EVENTS, body);
    // Otherwise nginx buffers events until it has 4 kB of them.
    response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    response
}

/// Streams the changes of all subclusters.
///
/// # Errors
/// [`Error::Busy`] if there are too many long polls.
pub(crate) fn all_events(
    app: &Arc<App>,
    caller: &Caller,
    headers: &HeaderMap,
) -> Result<Response<Body>, Error> {
    let share = app.quotas.long_polls.take(caller.client, 1)?;
    let status = status_list(app, &[], None)?;
    Ok(respond(app, Vec::new(), caller, share, headers, &status))
}

/// Whether the client accepts an event stream.
pub(super) fn is_wanted(headers: &HeaderMap) -> bool {
    accepts(headers, EVENTS)
}

/// The events for one client.
struct EventSource {
    app: Arc<App>,
    names: Vec<String>,
    caller: Caller,
    /// The tag of the last state sent to the client.
    known: Option<String>,
    deadline: Instant,
    /// The stream's share of the long-poll quota.
    _share: QuotaShare,
}

impl EventSource {
    /// The next chunk of the response, or `None` at the end of the stream.
    async fn next(mut self) -> (Self, Option<Bytes>) {
        let Some(known) = &self.known else {
            let status = status_list(&self.app, &self.names, None).ok();
            let event = status.map(|status| self.event(&status));
            return (self, event);
        };

        let keep_alive_at = self.deadline.min(Instant::now() + KEEP_ALIVE_INTERVAL.get());
        let change = wait_for_change(&self.app, &self.names, None, known, MAX_EVENT_STREAM);
        let changed = tokio::select! {
            changed = timeout_at(keep_alive_at, change) => changed,
            _ = node_identity::revoked(&self.app, &self.caller) => return (self, None),
        };

        // A stream that is left open must not outlive its account.
        if self.is_over() {
            return (self, None);
        }
        let chunk = match changed {
            Err(_timed_out) => Some(Bytes::from_static(COMMENT)),
            // The client reconnects, and then receives the error.
            Ok(Err(_)) => None,
            Ok(Ok(status)) => Some(self.event(&status)),
        };
        (self, chunk)
    }

    fn is_over(&self) -> bool {
        Instant::now() >= self.deadline
            || self.app.drain.is_requested()
            || self.caller.check_revocation(&self.app).is_err()
    }

    fn event(&mut self, status: &TaggedContent) -> Bytes {
        self.known = Some(status.tag().to_owned());
        let mut event = format!("id: {}\ndata: ", status.tag()).into_bytes();
        event.extend_from_slice(status.content().trim_ascii_end());
        event.extend_from_slice(b"\n\n");
        event.into()
    }
}

/// A response body of events. It holds the future that produces the next one.
struct EventBody(Pin<Box<dyn Future<Output = (EventSource, Option<Bytes>)> + Send>>);

impl HttpBody for EventBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let (events, chunk) = ready!(self.0.as_mut().poll(context));
        self.0 = Box::pin(events.next());
        Poll::Ready(chunk.map(|chunk| Ok(Frame::data(chunk))))
    }
}
