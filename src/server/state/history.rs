//! A running hash of the applied log entries, by which members compare their histories.
//!
//! Raft takes two entries with the same index and term for the same, and never looks at a committed one again. Neither
//! holds if the disks of a majority are reverted, because they then commit other entries at the same indexes.

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::StateTable;

/// A member that is further behind than this receives a snapshot instead of entries.
const MAX_HASHES: usize = 2000;

/// The hash of all entries up to an index, for each of the last indexes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogHistory(pub(crate) StateTable<u64>);

/// Padded, so that the rows are in the order of their indexes.
fn key(index: u64) -> String {
    format!("{index:020}")
}

impl LogHistory {
    /// Adds the next entry. `identity` must tell it from any other entry that may have had this index.
    pub fn record(&mut self, index: u64, identity: &[u64]) {
        let previous = self.0.iter().next_back().map_or(0, |(_, hash)| *hash);
        let mut hash = Sha256::new();
        for number in [previous, index].iter().chain(identity) {
            hash.update(number.to_be_bytes());
        }
        let hash = hash.finalize();
        let (first, _) = hash.split_first_chunk().expect("the hash has 32 bytes");
        self.0.insert(key(index), u64::from_be_bytes(*first));
        if self.0.len() > MAX_HASHES
            && let Some(oldest) = self.0.first().map(|(key, _)| key.clone())
        {
            self.0.remove(&oldest);
        }
    }

    /// `None` if the entry has not been applied, or is too old.
    pub fn hash_at(&self, index: u64) -> Option<u64> {
        self.0.get(&key(index)).copied()
    }

    /// The index of the last entry; 0 if there is none.
    pub fn last_index(&self) -> u64 {
        self.0.iter().next_back().and_then(|(key, _)| key.parse().ok()).unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(entries: impl IntoIterator<Item = u64>) -> LogHistory {
        let mut history = LogHistory::default();
        (1..).zip(entries).for_each(|(index, entry)| history.record(index, &[entry]));
        history
    }

    #[test]
    fn histories_differ_from_their_first_different_entry_on() {
        let [left, right] = [history([7, 8, 9]), history([7, 0, 9])];
        let agree = [1, 2, 3].map(|index| left.hash_at(index) == right.hash_at(index));
        assert_eq!(agree, [true, false, false]);
    }

    #[test]
    fn only_the_last_hashes_are_kept() {
        let history = history(0..MAX_HASHES as u64 + 1);
        assert_eq!(history.last_index(), MAX_HASHES as u64 + 1);
        assert_eq!([1, 2].map(|index| history.hash_at(index).is_some()), [false, true]);
    }
}
