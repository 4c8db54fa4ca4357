//! Caches the newest log entries. Each is read right after it is written: once per member, and once to apply it.

use std::collections::VecDeque;
use std::ops::{Bound, RangeBounds};

use crate::raft::RaftEntry;

/// Bounds the memory, because entries contain packs. A member that is further behind is served from the database.
const MAX_CACHED_ENTRIES: usize = 256;

/// A contiguous suffix of the log.
#[derive(Default)]
pub(super) struct EntryCache {
    entries: VecDeque<RaftEntry>,
    /// The index of the last entry that is known to be committed.
    pub(super) committed: u64,
}

impl EntryCache {
    pub(super) fn append(&mut self, entries: Vec<RaftEntry>) {
        self.entries.extend(entries);
        let excess = self.entries.len().saturating_sub(MAX_CACHED_ENTRIES);
        self.entries.drain(..excess);
    }

    /// Removes the entries at and after this index.
    pub(super) fn truncate(&mut self, from: u64) {
        self.entries.retain(|entry| entry.log_id.index < from);
    }

    /// Removes the entries up to and including this index.
    pub(super) fn purge(&mut self, to: u64) {
        self.entries.retain(|entry| entry.log_id.index > to);
    }

    /// The entries in a range; `None` unless all of them are cached.
    pub(super) fn get(&self, range: &impl RangeBounds<u64>) -> Option<Vec<RaftEntry>> {
        let start = match range.start_bound() {
            Bound::Included(&start) => start,
            Bound::Excluded(&start) => start + 1,
            Bound::Unbounded => return None,
        };
        // The cache reaches to the end of the log, so only the start of the range can be missing.
        let first = self.entries.front().filter(|first| first.log_id.index <= start)?;
        let skipped = usize::try_from(start - first.log_id.index).ok()?;
        let wanted = self.entries.iter().skip(skipped);
        Some(wanted.take_while(|entry| range.contains(&entry.log_id.index)).cloned().collect())
    }
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;
    use openraft::vote::leader_id_adv::LeaderId;

    use super::*;
    use crate::raft::LogId;

    fn entries(indexes: impl IntoIterator<Item = u64>) -> Vec<RaftEntry> {
        let log_id = |index| LogId::new(LeaderId { term: 1, node_id: 1 }, index);
        let entry = |index| RaftEntry { log_id: log_id(index), payload: EntryPayload::Blank };
        indexes.into_iter().map(entry).collect()
    }

    fn get(cache: &EntryCache, range: impl RangeBounds<u64>) -> Option<Vec<u64>> {
        let found = cache.get(&range)?;
        Some(found.iter().map(|entry| entry.log_id.index).collect())
    }

    #[test]
    fn only_fully_cached_ranges_are_returned() {
        let mut cache = EntryCache::default();
        assert_eq!(get(&cache, 0..), None);
        cache.append(entries(10..13));
        cache.append(entries([13]));
        assert_eq!(get(&cache, 9..11), None);
        assert_eq!(get(&cache, ..11), None);
        assert_eq!(get(&cache, 10..12), Some(vec![10, 11]));
        assert_eq!(get(&cache, 12..), Some(vec![12, 13]));
        assert_eq!(get(&cache, 14..), Some(vec![]));
        cache.truncate(12);
        assert_eq!(get(&cache, 10..), Some(vec![10, 11]));
        cache.purge(10);
        assert_eq!(get(&cache, 10..), None);
        assert_eq!(get(&cache, 11..=11), Some(vec![11]));
    }

    #[test]
    fn cache_size_is_limited() {
        let mut cache = EntryCache::default();
        cache.append(entries(1..=1000));
        assert_eq!(cache.entries.len(), MAX_CACHED_ENTRIES);
        assert_eq!(get(&cache, 999..), Some(vec![999, 1000]));
    }
}
