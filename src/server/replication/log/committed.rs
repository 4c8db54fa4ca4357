//! The committed entries that are waiting to be applied. openraft passes them to the state machine in the batches in
//! which they were committed, even if several batches are waiting.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::timeout;

use super::entry_cache::EntryCache;

/// The number of unapplied entries above which new entries are delayed, since they would have to wait anyway.
const BACKLOG: u64 = 3;
/// The maximum delay for a new entry, because the backlog never drains while an entry cannot be applied.
const MAX_HOLD: Duration = Duration::from_millis(50);

/// A view of the newest entries of the log.
#[derive(Clone, Default)]
pub(crate) struct CommittedEntries {
    cache: Arc<Mutex<EntryCache>>,
    drained: Arc<Notify>,
}

impl CommittedEntries {
    pub(super) fn new(cache: Arc<Mutex<EntryCache>>) -> Self {
        Self { cache, drained: Arc::default() }
    }

    /// Delays a new entry while a backlog exists after the index `applied`. The delayed entries then proceed together
    /// and share their disk writes and messages.
    pub(crate) async fn wait_for_backlog(&self, applied: u64) {
        // Subscribe before the check, or a notification in between would be missed.
        let drained = self.drained.notified();
        if self.has_backlog(applied) {
            let _ = timeout(MAX_HOLD, drained).await;
        }
    }

    /// Releases the delayed entries once the backlog has drained.
    pub(crate) fn note_applied(&self, index: u64) {
        if !self.has_backlog(index) {
            self.drained.notify_waiters();
        }
    }

    fn has_backlog(&self, applied: u64) -> bool {
        self.cache.lock().committed > applied + BACKLOG
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    /// The runtime never polls its timers in this test, so the timeout cannot fire.
    #[tokio::test]
    async fn new_entry_is_delayed_only_during_a_backlog() {
        let entries = CommittedEntries::default();
        let context = &mut Context::from_waker(Waker::noop());
        entries.cache.lock().committed = BACKLOG + 2;
        assert!(pin!(entries.wait_for_backlog(2)).poll(context).is_ready());
        let mut held = pin!(entries.wait_for_backlog(0));
        assert!(held.as_mut().poll(context).is_pending());
        entries.note_applied(1);
        assert!(held.as_mut().poll(context).is_pending());
        entries.note_applied(2);
        assert!(held.poll(context).is_ready());
    }
}
