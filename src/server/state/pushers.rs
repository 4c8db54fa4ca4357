//! The accounts that pushed revisions authored by someone else, that approved revisions, or that forced invalid ones.

use std::collections::BTreeMap;

use ecconfigd_git::protocol::Id;
use ecconfigd_git::refs::Author;
use serde::{Deserialize, Serialize};

use crate::{Origin, StateTable};

/// Maximum number of revisions of one subcluster whose pusher is recorded. The audit log has all of them.
pub const MAX_PUSHERS: usize = 5_000;
/// Memory used per record, in bytes: two short strings and the tree nodes.
pub const PUSHER_BYTES: usize = 400;
/// Eviction scans the whole table, so it is done in batches.
const EVICTION_BATCH: usize = MAX_PUSHERS / 10;

/// The accounts that pushed revisions, keyed by `SUBCLUSTER/COMMIT`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pushers(pub(crate) StateTable<Pushed>);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Pushed {
    /// The name of the account.
    who: String,
    /// The time of the push in Unix seconds.
    when: i64,
    /// The justification for a forced revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    approved_by: Vec<String>,
}

impl Pushers {
    /// The account that pushed a revision, if it is not the author or the revision needed approval.
    pub fn get(&self, subcluster: &str, commit: Id) -> Option<String> {
        self.0.get(&format!("{subcluster}/{commit}")).map(|pushed| pushed.who.clone())
    }

    /// The accounts that approved a revision, if it needed approval.
    pub fn approvers(&self, subcluster: &str, commit: Id) -> Option<Vec<String>> {
        let pushed = self.0.get(&format!("{subcluster}/{commit}"))?;
        Some(pushed.approved_by.clone()).filter(|accounts| !accounts.is_empty())
    }

    /// The justification that was given for forcing a revision.
    pub fn reason(&self, subcluster: &str, commit: Id) -> Option<String> {
        self.0.get(&format!("{subcluster}/{commit}"))?.reason.clone()
    }

    pub(crate) fn record_forced(
        &mut self,
        subcluster: &str,
        author: &Author,
        commit: Id,
        reason: &str,
    ) {
        let pushed = Pushed {
            who: author.who.clone(),
            when: author.when,
            reason: Some(reason.to_owned()),
            ..Pushed::default()
        };
        self.0.insert(format!("{subcluster}/{commit}"), pushed);
        self.evict_oldest(subcluster);
    }

    /// Records the pusher of new revisions.
    pub(crate) fn record(&mut self, subcluster: &str, author: &Author, from: &Origin) {
        match from {
            Origin::Pushed(commits) => {
                for commit in commits {
                    let pushed =
                        Pushed { who: author.who.clone(), when: author.when, ..Pushed::default() };
                    self.0.insert(format!("{subcluster}/{commit}"), pushed);
                }
            }
            Origin::Approved { commits, pusher, approved_by } => {
                let pushed = Pushed {
                    who: pusher.clone(),
                    when: author.when,
                    reason: None,
                    approved_by: approved_by.clone(),
                };
                for commit in commits {
                    self.0.insert(format!("{subcluster}/{commit}"), pushed.clone());
                }
            }
            Origin::Undeleted => {}
            Origin::CopiedFrom(source) => {
                for (commit, pushed) in self.of(source) {
                    self.0.insert(format!("{subcluster}/{commit}"), pushed);
                }
            }
        }
        self.evict_oldest(subcluster);
    }

    pub(crate) fn remove_subcluster(&mut self, subcluster: &str) {
        for (commit, _) in self.of(subcluster) {
            self.0.remove(&format!("{subcluster}/{commit}"));
        }
    }

    fn of(&self, subcluster: &str) -> Vec<(String, Pushed)> {
        let prefix = format!("{subcluster}/");
        let rows = self.0.with_prefix(&prefix);
        rows.map(|(commit, pushed)| (commit.to_owned(), pushed.clone())).collect()
    }

    /// Evicts from the pusher with the most records, so that a flood displaces only itself.
    fn evict_oldest(&mut self, subcluster: &str) {
        let prefix = format!("{subcluster}/");
        while self.0.len() > MAX_PUSHERS && self.0.with_prefix(&prefix).count() > MAX_PUSHERS {
            let mut by_pusher: BTreeMap<&str, Vec<(i64, String)>> = BTreeMap::new();
            for (commit, pushed) in self.0.with_prefix(&prefix) {
                by_pusher
                    .entry(&pushed.who)
                    .or_default()
                    .push((pushed.when, format!("{prefix}{commit}")));
            }
            let mut rows = by_pusher.into_values().max_by_key(Vec::len).unwrap_or_default();
            rows.sort_unstable();
            rows.iter().take(EVICTION_BATCH).for_each(|(_, key)| self.0.remove(key));
        }
    }
}

/// Seeds a new log from the repositories. Each item is a subcluster, a commit and an account.
impl FromIterator<(String, Id, String)> for Pushers {
    fn from_iter<I: IntoIterator<Item = (String, Id, String)>>(found: I) -> Self {
        let row = |(subcluster, commit, who)| {
            (format!("{subcluster}/{commit}"), Pushed { who, when: 0, ..Pushed::default() })
        };
        Self(found.into_iter().map(row).collect())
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
        pushers.record(subcluster, &author, from);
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
    fn flood_evicts_only_its_own_records() {
        let mut pushers = Pushers::default();
        record(&mut pushers, 1, "default", &Origin::Pushed(vec![id(0)]));
        record(&mut pushers, 1, "west", &Origin::Pushed(vec![id(0)]));
        record(&mut pushers, 2, "west", &Origin::Pushed((1..2 * MAX_PUSHERS).map(id).collect()));
        assert!(pushers.of("west").len() <= MAX_PUSHERS);
        assert!(pushers.get("default", id(0)).is_some());
        assert!(pushers.get("west", id(0)).is_some());
    }
}
