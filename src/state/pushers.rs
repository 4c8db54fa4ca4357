//! The accounts that pushed revisions authored by someone else, or that forced invalid ones.

use ecconfigd_git::protocol::Id;
use ecconfigd_git::refs::Author;
use serde::{Deserialize, Serialize};

use crate::{Origin, StateTable};

/// Maximum number of revisions whose pusher is recorded. The oldest are evicted first.
pub const MAX_PUSHERS: usize = 5_000;
/// Memory used per record, in bytes: two short strings and the tree nodes.
pub const PUSHER_BYTES: usize = 400;
/// Eviction scans the whole table, so it is done in batches.
const EVICTION_BATCH: usize = MAX_PUSHERS / 10;

/// The accounts that pushed revisions, keyed by `SUBCLUSTER/COMMIT`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pushers(pub(crate) StateTable<Pushed>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Pushed {
    /// The name of the account.
    who: String,
    /// The index of the log entry that added the revision.
    entry: u64,
    /// The justification for a forced revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
}

impl Pushers {
    /// The account that pushed a revision, if it is not the author.
    pub fn get(&self, subcluster: &str, commit: Id) -> Option<String> {
        self.0.get(&format!("{subcluster}/{commit}")).map(|pushed| pushed.who.clone())
    }

    /// The justification that was given for forcing a revision.
    pub fn reason(&self, subcluster: &str, commit: Id) -> Option<String> {
        self.0.get(&format!("{subcluster}/{commit}"))?.reason.clone()
    }

    pub(crate) fn record_forced(
        &mut self,
        entry: u64,
        subcluster: &str,
        author: &Author,
        commit: Id,
        reason: &str,
    ) {
        let pushed = Pushed { who: author.who.clone(), entry, reason: Some(reason.to_owned()) };
        self.0.insert(format!("{subcluster}/{commit}"), pushed);
        self.evict_oldest();
    }

    /// Records the pusher of the revisions that the log entry with this index added.
    pub(crate) fn record(&mut self, entry: u64, subcluster: &str, author: &Author, from: &Origin) {
        match from {
            Origin::Pushed(commits) => {
                for commit in commits {
                    let pushed = Pushed { who: author.who.clone(), entry, reason: None };
                    self.0.insert(format!("{subcluster}/{commit}"), pushed);
                }
            }
            Origin::CopiedFrom(source) => {
                for (commit, pushed) in self.of(source) {
                    self.0.insert(format!("{subcluster}/{commit}"), pushed);
                }
            }
        }
        self.evict_oldest();
    }

    fn of(&self, subcluster: &str) -> Vec<(String, Pushed)> {
        let prefix = format!("{subcluster}/");
        let rows = self.0.with_prefix(&prefix);
        rows.map(|(commit, pushed)| (commit.to_owned(), pushed.clone())).collect()
    }

    fn evict_oldest(&mut self) {
        if self.0.len() <= MAX_PUSHERS {
            return;
        }
        let rows = self.0.iter().map(|(key, pushed)| (pushed.entry, key.clone()));
        let mut rows: Vec<(u64, String)> = rows.collect();
        rows.sort_unstable();
        let surplus = rows.len() - MAX_PUSHERS + EVICTION_BATCH;
        rows.iter().take(surplus).for_each(|(_, key)| self.0.remove(key));
    }
}

/// Seeds a new log from the repositories. Each item is a subcluster, a commit and an account.
impl FromIterator<(String, Id, String)> for Pushers {
    fn from_iter<I: IntoIterator<Item = (String, Id, String)>>(found: I) -> Self {
        let row = |(subcluster, commit, who)| {
            (format!("{subcluster}/{commit}"), Pushed { who, entry: 0, reason: None })
        };
        let mut pushers = Self(found.into_iter().map(row).collect());
        pushers.evict_oldest();
        pushers
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: usize) -> Id {
        let mut bytes = [0; 20];
        bytes[..8].copy_from_slice(&number.to_be_bytes());
        Id::from_bytes(bytes)
    }

    fn record(pushers: &mut Pushers, entry: u64, subcluster: &str, from: &Origin) {
        let author = Author { who: format!("admin{entry}"), from: "localhost".into(), when: 0 };
        pushers.record(entry, subcluster, &author, from);
    }

    #[test]
    fn copy_inherits_only_the_pushers_of_its_source() {
        let mut pushers = Pushers::default();
        record(&mut pushers, 1, "default", &Origin::Pushed(vec![id(1), id(2)]));
        record(&mut pushers, 2, "default-2", &Origin::Pushed(vec![id(1)]));
        record(&mut pushers, 3, "west", &Origin::CopiedFrom("default".into()));
        assert_eq!(pushers.get("west", id(1)).as_deref(), Some("admin1"));
        assert_eq!(pushers.get("default-2", id(1)).as_deref(), Some("admin2"));
        assert_eq!(pushers.get("west", id(2)).as_deref(), Some("admin1"));
    }

    #[test]
    fn oldest_records_are_evicted_regardless_of_commit_id() {
        let mut pushers = Pushers::default();
        for entry in 1..=MAX_PUSHERS + 1 {
            // The newest entries have the smallest IDs.
            let commit = id(MAX_PUSHERS * 2 - entry);
            record(&mut pushers, entry as u64, "default", &Origin::Pushed(vec![commit]));
            assert!(pushers.0.len() <= MAX_PUSHERS);
        }
        let is_known = |entry: usize| pushers.get("default", id(MAX_PUSHERS * 2 - entry)).is_some();
        assert!(is_known(MAX_PUSHERS + 1) && is_known(EVICTION_BATCH + 2));
        assert!(!is_known(1) && !is_known(EVICTION_BATCH + 1));
    }
}
