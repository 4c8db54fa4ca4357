//! Limits the memory held by unread responses, in total and per address.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::Response;
use hyper::body::{Body as _, Frame, SizeHint};

use crate::Error;
use crate::limits::{
    MAX_PUSH_REPORT_BYTES, MAX_PUSH_REPORT_BYTES_PER_ADDRESS, MAX_RESPONSE_BYTES,
    MAX_RESPONSE_BYTES_PER_ADDRESS, RESERVED_PUSH_REPORT_BYTES, RESERVED_RESPONSE_BYTES,
    SMALL_RESPONSE, STREAMED_RESPONSE_BYTES,
};
use crate::quota::{Quota, QuotaShare, Requester};
use crate::response::{Body, StreamedBody};

/// Marks a response that reports a completed change. It must always be sent, so its share was reserved in advance.
#[derive(Clone)]
pub struct Reserved(Arc<QuotaShare>);

/// The memory for responses that clients have not read yet.
pub struct ResponseQuota {
    large: Arc<Quota>,
    /// Separate, so that clients that do not read their downloads cannot block pushes.
    push_reports: Arc<Quota>,
}

impl Default for ResponseQuota {
    fn default() -> Self {
        Self {
            large: Quota::with_reserve(
                RESERVED_RESPONSE_BYTES,
                MAX_RESPONSE_BYTES,
                MAX_RESPONSE_BYTES_PER_ADDRESS,
            ),
            push_reports: Quota::with_reserve(
                RESERVED_PUSH_REPORT_BYTES,
                MAX_PUSH_REPORT_BYTES,
                MAX_PUSH_REPORT_BYTES_PER_ADDRESS,
            ),
        }
    }
}

impl ResponseQuota {
    /// Reserves memory for a response of up to `bytes`. Call this before starting the work that the response reports
    /// on.
    ///
    /// # Errors
    /// [`Error::Busy`] if the quota is exhausted.
    pub fn reserve(&self, requester: &impl Requester, bytes: usize) -> Result<Reserved, Error> {
        Ok(Reserved(Arc::new(self.push_reports.take_for(requester, bytes)?)))
    }

    /// Charges a response to the quota until it has been sent.
    ///
    /// # Errors
    /// [`Error::Busy`] if the quota is exhausted.
    pub fn count(
        &self,
        mut response: Response<Body>,
        requester: &(impl Requester + ?Sized),
    ) -> Result<Response<Body>, Error> {
        if response.body().is_end_stream() {
            return Ok(response);
        }
        let extensions = response.extensions_mut();
        if let Some(Reserved(share)) = extensions.remove() {
            return Ok(counted(response, share));
        }

        let is_streamed = extensions.remove::<StreamedBody>().is_some();
        let content = match response.body().size_hint().exact() {
            Some(bytes) if !is_streamed => usize::try_from(bytes).unwrap_or(usize::MAX),
            _ => STREAMED_RESPONSE_BYTES,
        };
        // The response fits in hyper's buffer, which the connection has anyway.
        if content <= SMALL_RESPONSE {
            return Ok(response);
        }
        Ok(counted(response, Arc::new(self.large.take_for(requester, content)?)))
    }
}

fn counted(response: Response<Body>, share: Arc<QuotaShare>) -> Response<Body> {
    response.map(|body| CountedBody { body, _share: share }.boxed_unsync())
}

struct CountedBody {
    body: Body,
    _share: Arc<QuotaShare>,
}

impl hyper::body::Body for CountedBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
