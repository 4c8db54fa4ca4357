//! During a long poll, a connection is *parked*: it is detached from hyper until the response is ready.
//!
//! hyper holds 16 kB of buffers per connection, which is half the memory that a waiting node uses. hyper keeps no other
//! state between requests, so a new hyper connection can continue where the old one stopped.

use std::convert::Infallible;
use std::future::{pending, poll_fn, ready};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use hyper::body::Body;
use hyper::header::CONNECTION;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, Version};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncWrite};

use crate::in_flight::RequestsInFlight;
use crate::limits::HTTP1_BUFFER;
use crate::response_body::ResponseBody;

type ResponseResult = Result<Response<ResponseBody>, Infallible>;

/// The response that a parked connection is waiting for.
pub(super) type PendingResponse = Pin<Box<dyn Future<Output = ResponseResult> + Send>>;

/// Takes over a connection's pending response from hyper.
pub(super) struct Parking {
    requests: Arc<RequestsInFlight>,
    has_unsent: Arc<AtomicBool>,
    taken: Mutex<Option<PendingResponse>>,
}

impl Parking {
    pub(super) fn new(requests: Arc<RequestsInFlight>, has_unsent: Arc<AtomicBool>) -> Arc<Self> {
        Arc::new(Self { requests, has_unsent, taken: Mutex::default() })
    }

    /// Whether hyper needs no state for this request, because the response is framed as for a plain GET.
    pub(super) fn allows(request: &Request<impl Body>) -> bool {
        if request.version() != Version::HTTP_11 || request.method() == Method::HEAD {
            return false;
        }
        let mut options = request.headers().get_all(CONNECTION).iter();
        options.all(|option| option.as_bytes().eq_ignore_ascii_case(b"keep-alive"))
    }

    /// Wraps the response future for hyper. Once the future moves to [`Parking::taken`], the wrapper never completes.
    pub(super) fn offer<F>(
        self: Arc<Self>,
        is_allowed: bool,
        pending_response: F,
    ) -> impl Future<Output = ResponseResult>
    where
        F: Future<Output = ResponseResult> + Send + Unpin + 'static,
    {
        let mut pending_response = Some(pending_response);
        poll_fn(move |context| {
            let Some(future) = &mut pending_response else { return Poll::Pending };
            let polled = Pin::new(future).poll(context);
            // Do not park while the previous response is unsent, or its tail would be lost with hyper's buffer.
            if polled.is_pending()
                && is_allowed
                && self.requests.is_long_poll()
                && !self.has_unsent.load(Ordering::Relaxed)
                && let Some(pending_response) = pending_response.take()
            {
                *self.taken.lock() = Some(Box::pin(pending_response));
            }
            polled
        })
    }

    /// Returns the response taken from hyper. It registers no waker, so the same task must poll it after hyper.
    pub(super) fn taken(&self) -> impl Future<Output = PendingResponse> {
        poll_fn(|_| self.taken.lock().take().map_or(Poll::Pending, Poll::Ready))
    }
}

/// Returns when the client disconnects. Any data that it sends instead remains unread.
pub(super) async fn closed(stream: &mut (impl AsyncBufRead + Unpin)) {
    if stream.fill_buf().await.is_ok_and(|sent| !sent.is_empty()) {
        pending().await
    }
}

/// Writes the response of a parked connection, and leaves the stream open.
pub(super) async fn write_response(
    stream: &mut (impl AsyncWrite + Unpin),
    response: Response<ResponseBody>,
) -> hyper::Result<()> {
    // hyper only writes responses to requests that it has read, so feed it a dummy request. Without `half_close`, it
    // would treat the end of that request as a disconnect.
    let request = &b"GET / HTTP/1.1\r\n\r\n"[..];
    let response = Mutex::new(Some(response));
    let service = service_fn(|_| {
        let response = response.lock().take();
        ready(Ok::<_, Infallible>(response.expect("hyper reads one request")))
    });
    let stream = TokioIo::new(tokio::io::join(request, KeptOpen(stream)));
    let mut builder = http1::Builder::new();
    builder.half_close(true).max_buf_size(HTTP1_BUFFER).serve_connection(stream, service).await
}

/// A stream that is flushed instead of being shut down.
struct KeptOpen<S>(S);

impl<S: AsyncWrite + Unpin> AsyncWrite for KeptOpen<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        content: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, content)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_flush(context)
    }
}
