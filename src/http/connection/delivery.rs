//! Notices clients that ask and take nothing. The system notices a socket that nobody reads; a
//! client of HTTP/2 can read, answer pings, and leave its answers where they are.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

tokio::task_local! {
    static CURRENT: Arc<Delivery>;
}

/// How the client takes an answer.
#[derive(Default)]
pub(crate) struct Delivery {
    /// When the client was offered a piece that it has not taken yet.
    offered: Mutex<Option<Instant>>,
    has_begun: Notify,
}

impl Delivery {
    /// Runs work whose answers this watches: it is what [`Delivery::current`] returns within. The
    /// work has one answer at a time.
    pub(crate) fn watch<F: Future>(self: Arc<Self>, work: F) -> impl Future<Output = F::Output> {
        // An async function would have room for the work twice.
        CURRENT.scope(self, work)
    }

    /// What watches the answers of the work that calls this.
    pub(crate) fn current() -> Arc<Self> {
        CURRENT.with(Arc::clone)
    }

    /// The client has been offered another piece, which means that it has taken the one before.
    pub(crate) fn offered(&self) {
        let before = self.offered.lock().replace(Instant::now());
        if before.is_none() {
            self.has_begun.notify_one();
        }
    }

    /// The client has taken what it was offered: the server has to make more of the answer, or the
    /// answer has ended.
    pub(crate) fn taken(&self) {
        *self.offered.lock() = None;
    }

    /// Returns when the client has left a piece untaken for this long.
    pub(crate) async fn stalled(&self, limit: Duration) {
        loop {
            let offered = *self.offered.lock();
            match offered {
                None => self.has_begun.notified().await,
                Some(offered) if offered.elapsed() >= limit => return,
                // Another piece may have been offered by then.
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
    async fn a_client_that_takes_nothing_is_noticed_and_nobody_else() {
        let delivery = Delivery::default();
        delivery.offered();
        delivery.taken();
        assert!(!is_stalled(&delivery, 2 * LIMIT).await, "the client waits for the server");
        delivery.offered();
        assert!(is_stalled(&delivery, 100 * LIMIT).await);
        delivery.offered();
        assert!(!is_stalled(&delivery, LIMIT / 10).await, "the client has taken something");
        assert!(is_stalled(&delivery, 100 * LIMIT).await);
        delivery.taken();
        assert!(!is_stalled(&delivery, 2 * LIMIT).await);
    }
}
