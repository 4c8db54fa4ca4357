//! The entries that are committed and wait to be applied. openraft hands them to the state machine in the portions in
//! which they were committed, however many of these wait.

use std::sync::{Arc, Mutex, PoisonError};

use openraft::Entry;

use super::entry_cache::EntryCache;
use crate::replication::raft::Types;

/// A view of the newest entries of the log.
#[derive(Clone, Default)]
pub(in crate::replication) struct CommittedEntries(pub(super) Arc<Mutex<EntryCache>>);

impl CommittedEntries {
    /// Up to `count` committed entries from this index on; none if they are not in memory.
    pub(in crate::replication) fn from(&self, index: u64, count: u64) -> Vec<Entry<Types>> {
        let cache = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        cache.get(&(index..(index + count).min(cache.committed + 1))).unwrap_or_default()
    }
}
