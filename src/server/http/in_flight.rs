//! The requests that are in flight on one connection.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::timeout;

#[derive(Default)]
pub(crate) struct RequestsInFlight {
    count: AtomicUsize,
    /// Whether the newest request is a long poll.
    is_long_poll: AtomicBool,
    started: Notify,
    ended: Notify,
}

impl RequestsInFlight {
    /// Counts a request until the last clone of the returned guard is dropped.
    pub(crate) fn start(self: &Arc<Self>) -> Arc<InFlight> {
        self.count.fetch_add(1, Ordering::Relaxed);
        self.is_long_poll.store(false, Ordering::Relaxed);
        self.started.notify_waiters();
        Arc::new(InFlight(self.clone()))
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
            if self.count.load(Ordering::Relaxed) > 0 {
                ended.await;
            } else if timeout(limit, started).await.is_err() {
                return;
            }
        }
    }
}

/// A request in flight.
pub(crate) struct InFlight(Arc<RequestsInFlight>);

impl InFlight {
    /// Marks the request as a long poll, which allows its connection to be parked.
    pub(crate) fn mark_long_poll(&self) {
        self.0.is_long_poll.store(true, Ordering::Relaxed);
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.0.count.fetch_sub(1, Ordering::Relaxed);
        self.0.ended.notify_waiters();
    }
}
