//! The requests that are in flight on one connection.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::timeout;

use crate::connection::read_ahead::ReadAhead;

/// How many requests of a connection are in flight.
pub(crate) struct RequestsInFlight {
    is_http2: bool,
    read_ahead: Arc<ReadAhead>,
    count: AtomicUsize,
    /// Whether the newest one waits for news.
    waits_for_news: AtomicBool,
    started: Notify,
    ended: Notify,
}

impl RequestsInFlight {
    /// None yet, on a connection that speaks HTTP/2 or HTTP/1.
    pub(crate) fn new(is_http2: bool, read_ahead: Arc<ReadAhead>) -> Arc<Self> {
        let (started, ended) = (Notify::new(), Notify::new());
        let (count, waits_for_news) = Default::default();
        Arc::new(Self { is_http2, read_ahead, count, waits_for_news, started, ended })
    }

    /// Counts a request until the last copy of what this returns is dropped.
    pub(crate) fn start(self: &Arc<Self>) -> Arc<InFlight> {
        self.count.fetch_add(1, Ordering::Relaxed);
        self.waits_for_news.store(false, Ordering::Relaxed);
        self.started.notify_waiters();
        Arc::new(InFlight(self.clone()))
    }

    /// How many there are.
    pub(crate) fn count(&self) -> usize {
        self.count.load(Ordering::Relaxed)
    }

    /// Whether the newest one may take minutes, during which it needs nothing of the connection.
    pub(crate) fn waits_for_news(&self) -> bool {
        self.waits_for_news.load(Ordering::Relaxed)
    }

    /// Returns when there has been no request for this long.
    pub(crate) async fn idle_for(&self, limit: Duration) {
        loop {
            let (started, ended) = (self.started.notified(), self.ended.notified());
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
    /// Whether it came over HTTP/2.
    pub(crate) fn is_http2(&self) -> bool {
        self.0.is_http2
    }

    /// Notes that so many bytes of a body have been taken.
    pub(crate) fn has_taken(&self, bytes: usize) {
        self.0.read_ahead.has_taken(bytes);
    }

    /// Notes that it waits for news from now on.
    pub fn mark_waiting(&self) {
        self.0.waits_for_news.store(true, Ordering::Relaxed);
    }

    /// Whether its connection has no other request in flight.
    pub(crate) fn is_alone(&self) -> bool {
        self.0.count() == 1
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        if self.0.count.fetch_sub(1, Ordering::Relaxed) == 1 {
            self.0.read_ahead.is_idle();
        }
        self.0.ended.notify_waiters();
    }
}
