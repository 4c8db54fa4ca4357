//! The requests that are in flight on one connection.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::timeout;

use crate::connection::read_ahead::ReadAhead;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum HttpVersion {
    Http1,
    Http2,
}

pub(crate) struct RequestsInFlight {
    version: HttpVersion,
    read_ahead: Arc<ReadAhead>,
    count: AtomicUsize,
    /// Whether the newest request is a long poll.
    is_long_poll: AtomicBool,
    started: Notify,
    ended: Notify,
}

impl RequestsInFlight {
    pub(crate) fn new(version: HttpVersion, read_ahead: Arc<ReadAhead>) -> Arc<Self> {
        Arc::new(Self {
            version,
            read_ahead,
            count: AtomicUsize::new(0),
            is_long_poll: AtomicBool::new(false),
            started: Notify::new(),
            ended: Notify::new(),
        })
    }

    /// Counts a request until the last clone of the returned guard is dropped.
    pub(crate) fn start(self: &Arc<Self>) -> Arc<InFlight> {
        self.count.fetch_add(1, Ordering::Relaxed);
        self.is_long_poll.store(false, Ordering::Relaxed);
        self.started.notify_waiters();
        Arc::new(InFlight(self.clone()))
    }

    pub(crate) fn count(&self) -> usize {
        self.count.load(Ordering::Relaxed)
    }

    /// Whether the newest request is a long poll, which may not need the connection for minutes.
    pub(crate) fn is_long_poll(&self) -> bool {
        self.is_long_poll.load(Ordering::Relaxed)
    }

    /// Completes once the connection has been idle for this long.
    pub(crate) async fn idle_for(&self, limit: Duration) {
        loop {
            // Created before the count is read, so that a change in between is not missed.
            let started = self.started.notified();
            let ended = self.ended.notified();
            if self.count() > 0 {
                ended.await;
            } else if timeout(limit, started).await.is_err() {
                return;
            }
        }
    }
}

/// A request in flight.
pub struct InFlight(Arc<RequestsInFlight>);

impl InFlight {
    pub(crate) fn is_http2(&self) -> bool {
        self.0.version == HttpVersion::Http2
    }

    /// Records that body bytes have been consumed.
    pub(crate) fn record_consumed(&self, bytes: usize) {
        self.0.read_ahead.record_consumed(bytes);
    }

    /// Marks the request as a long poll, which allows its connection to be parked.
    pub(crate) fn mark_long_poll(&self) {
        self.0.is_long_poll.store(true, Ordering::Relaxed);
    }

    /// Whether this is the only request in flight on its connection.
    pub(crate) fn is_only_request(&self) -> bool {
        self.0.count() == 1
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        let was_last = self.0.count.fetch_sub(1, Ordering::Relaxed) == 1;
        if was_last {
            self.0.read_ahead.reset();
        }
        self.0.ended.notify_waiters();
    }
}
