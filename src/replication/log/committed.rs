//! The entries that are committed and wait to be applied. openraft hands them to the state machine in the portions in
//! which they were committed, however many of these wait.

use std::sync::Arc;
use std::time::Duration;

use openraft::Entry;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::timeout;

use super::entry_cache::EntryCache;
use crate::raft::Types;

/// With more entries than these waiting to be applied, a new one would have to wait in any case.
const BACKLOG: u64 = 3;
/// Time limit for holding a new entry back.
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

    /// Up to `count` committed entries from this index on; none if they are not in memory.
    pub(crate) fn starting_at(&self, index: u64, count: u64) -> Vec<Entry<Types>> {
        let cache = self.cache.lock();
        cache.get(&(index..(index + count).min(cache.committed + 1))).unwrap_or_default()
    }

    /// Holds a new entry back while others wait behind the index `applied`. All that are held then go on together, and
    /// share their writes and messages.
    pub(crate) async fn wait_for_backlog(&self, applied: u64) {
        let drained = self.drained.notified();
        if self.has_backlog(applied) {
            let _ = timeout(MAX_HOLD, drained).await;
        }
    }

    /// Notes that the entry of this index has been applied.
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

    /// The runtime does not get to its timers in this test, so the time limit ends no wait.
    #[tokio::test]
    async fn a_new_entry_is_held_back_only_while_many_wait_to_be_applied() {
        let (entries, context) =
            (CommittedEntries::default(), &mut Context::from_waker(Waker::noop()));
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
