//! Detects clients that stop reading their responses. A write timeout catches an unread socket, but an HTTP/2 client
//! can keep reading and acknowledging pings while it never opens its flow-control window.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

tokio::task_local! {
    static CURRENT: Arc<Delivery>;
}

/// Tracks a client's progress in reading a response.
#[derive(Default)]
pub(crate) struct Delivery {
    /// The time at which the unread chunk was offered to the client, if there is one.
    offered: Mutex<Option<Instant>>,
    started: Notify,
}

impl Delivery {
    /// Runs `work` with this tracker as [`Delivery::current`]. The work must send one response at a time.
    pub(crate) fn watch<F: Future>(self: Arc<Self>, work: F) -> impl Future<Output = F::Output> {
        // An async function would store the future twice.
        CURRENT.scope(self, work)
    }

    /// The tracker of the current task.
    pub(crate) fn current() -> Arc<Self> {
        CURRENT.with(Arc::clone)
    }

    /// Records that another chunk was offered, which implies that the client read the previous one.
    pub(crate) fn offered(&self) {
        let before = self.offered.lock().replace(Instant::now());
        if before.is_none() {
            self.started.notify_one();
        }
    }

    /// Records that the client has read everything offered so far.
    pub(crate) fn taken(&self) {
        *self.offered.lock() = None;
    }

    /// Returns when a chunk has remained unread for `limit`.
    pub(crate) async fn stalled(&self, limit: Duration) {
        loop {
            // Copied, so that the lock is not held while waiting.
            let offered = *self.offered.lock();
            match offered {
                None => self.started.notified().await,
                Some(offered) if offered.elapsed() >= limit => return,
                // Another chunk may have been offered by then.
                Some(offered) => sleep_until(offered + limit).await,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;

    const LIMIT: Duration = Duration::from_millis(300);

    async fn is_stalled(delivery: &Delivery, within: Duration) -> bool {
        timeout(within, delivery.stalled(LIMIT)).await.is_ok()
    }

    #[tokio::test]
    async fn only_a_client_that_stops_reading_is_stalled() {
        let delivery = Delivery::default();
        delivery.offered();
        delivery.taken();
        assert!(!is_stalled(&delivery, 2 * LIMIT).await, "the client is waiting for the server");
        delivery.offered();
        assert!(is_stalled(&delivery, 100 * LIMIT).await);
        delivery.offered();
        assert!(!is_stalled(&delivery, LIMIT / 10).await, "the client has made progress");
        assert!(is_stalled(&delivery, 100 * LIMIT).await);
        delivery.taken();
        assert!(!is_stalled(&delivery, 2 * LIMIT).await);
    }
}
