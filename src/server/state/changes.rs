//! The record of each change: which commits belong together, who submitted them, and with which options.

use ecconfigd_fleet::rollout::{ChangeOptions, ChangePart, CommittedChange};
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use serde::{Deserialize, Serialize};

use crate::{Authority, Credential, Operation, State, StateTable, SubclusterChange, WaitingChange};

/// How many committed changes are remembered for each repository. An older revision counts as a change of its own.
pub const MAX_COMMITTED_CHANGES: usize = 5_000;
/// Eviction scans the whole table, so it runs only once in this many changes.
const EVICTION_INTERVAL: u64 = 250;

/// Commits to a subcluster, to `global` or to both, which were submitted together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// One part, or that of a subcluster followed by that of `global`. Until the change is committed, the parent of a
    /// part is the revision that was the newest when it was pushed.
    pub parts: Vec<ChangePart>,
    /// The submitter's name in the audit log.
    pub author: String,
    /// What the submitter authenticated with.
    pub credential: Credential,
    /// What the submitter has asked for.
    pub options: ChangeOptions,
    /// For a committed change, the name under which it has waited, so that users can keep calling it that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// What has become of the change.
    pub status: ChangeStatus,
}

/// What has become of a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ChangeStatus {
    /// It waits for its [conditions](crate::Conditions).
    Waiting,
    /// It was rejected or cancelled, and will never be committed.
    Cancelled(Cancellation),
    /// Its commits are on `boot`.
    Committed {
        /// Orders the changes of all subclusters.
        number: u64,
        /// When `boot` moved, in Unix seconds.
        time: i64,
    },
}

/// When and why a change was rejected or cancelled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cancellation {
    /// The time in Unix seconds.
    pub time: i64,
    /// The reason, for people.
    pub reason: String,
}

/// The records of changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changes {
    /// Keyed by `SUBCLUSTER/COMMIT`, once for each part.
    pub(crate) committed: StateTable<Change>,
    /// Keyed by `SUBCLUSTER/NAME`, once for each part.
    pub(crate) waiting: StateTable<WaitingChange>,
    /// Keyed by `SUBCLUSTER/NAME`. Nothing is evicted, or a flood of commits would hide a thief's.
    pub(crate) committers: StateTable<()>,
}

impl Change {
    /// The part in a subcluster's repository.
    pub fn part(&self, subcluster: &str) -> Option<&ChangePart> {
        self.parts.iter().find(|part| part.subcluster == subcluster)
    }

    fn number(&self) -> u64 {
        match self.status {
            ChangeStatus::Committed { number, .. } => number,
            ChangeStatus::Waiting | ChangeStatus::Cancelled(_) => 0,
        }
    }
}

impl Changes {
    /// The change that moved `boot` of a subcluster to this commit.
    pub fn ending_at(&self, subcluster: &str, commit: Id) -> Option<&Change> {
        self.committed.get(&format!("{subcluster}/{commit}"))
    }

    /// The recorded changes that moved `boot` of a subcluster, in no particular order.
    pub fn committed_to(&self, subcluster: &str) -> Vec<Change> {
        let prefix = format!("{subcluster}/");
        self.committed.with_prefix(&prefix).map(|(_, change)| change.clone()).collect()
    }

    /// Whether an account, or `token ACCOUNT/NAME`, has ever committed to a subcluster. The commits of an account include
    /// those of the tokens and accounts that it has created.
    pub fn has_committed(&self, name: &str, subcluster: &str) -> bool {
        self.committers.contains_key(&format!("{subcluster}/{name}"))
    }

    /// Like [`Self::ending_at`], in the form that the planner reads.
    pub fn committed_at(&self, subcluster: &str, commit: Id) -> Option<CommittedChange> {
        let change = self.ending_at(subcluster, commit)?;
        let parts = change.parts.clone();
        Some(CommittedChange { number: change.number(), parts, options: change.options.clone() })
    }

    /// The changes that took `boot` of a subcluster from `base` to `head`, oldest first. The revisions that have no
    /// record, because they were imported or are too old, appear as one change without options.
    pub fn between(&self, subcluster: &str, base: Id, head: Id) -> Vec<CommittedChange> {
        let mut changes = Vec::new();
        let mut commit = head;
        let mut later_number = u64::MAX;
        while commit != base {
            // Root can move `boot` back to an earlier commit, so the parents alone may form a cycle.
            let record =
                self.ending_at(subcluster, commit).filter(|change| change.number() < later_number);
            let part = record.and_then(|change| change.part(subcluster));
            let (Some(change), Some(part)) = (record, part) else {
                let part = ChangePart { subcluster: subcluster.to_owned(), parent: base, commit };
                let options = ChangeOptions::default();
                changes.push(CommittedChange { number: 0, parts: vec![part], options });
                break;
            };
            commit = part.parent;
            later_number = change.number();
            changes.push(CommittedChange {
                number: later_number,
                parts: change.parts.clone(),
                options: change.options.clone(),
            });
        }
        changes.reverse();
        changes
    }

    pub(crate) fn remove_subcluster(&mut self, subcluster: &str) {
        let prefix = format!("{subcluster}/");
        self.committed.retain_keys(|key| !key.starts_with(&prefix));
        self.waiting.retain_keys(|key| !key.starts_with(&prefix));
        self.committers.retain_keys(|key| !key.starts_with(&prefix));
    }

    fn evict_oldest(&mut self, subcluster: &str) {
        let prefix = format!("{subcluster}/");
        let rows = self.committed.with_prefix(&prefix);
        let mut keys: Vec<(u64, String)> =
            rows.map(|(commit, change)| (change.number(), format!("{prefix}{commit}"))).collect();
        keys.sort_unstable();
        let excess = keys.len().saturating_sub(MAX_COMMITTED_CHANGES);
        for (_, key) in &keys[..excess] {
            self.committed.remove(key);
        }
    }
}

/// Records the moves of `boot` in one command as one change. Every such move passes here, so none lacks a record.
/// `waited` is the change that the command commits on behalf of its author.
pub(crate) fn record_commit(
    state: &mut State,
    operations: &[SubclusterChange],
    sender: &Authority,
    options: &ChangeOptions,
    waited: Option<Change>,
    time: i64,
) {
    let mut parts: Vec<ChangePart> = operations.iter().filter_map(moved_part).collect();
    if parts.is_empty() {
        return;
    }
    parts.sort_by_key(|part| part.subcluster == GLOBAL);
    let number = state.next_change_number();
    let (author, credential, name) = match waited {
        Some(change) => (change.author, change.credential, change.name),
        None => (sender.who.clone(), sender.credential.clone(), None),
    };
    let change = Change {
        parts,
        author,
        credential,
        options: options.clone(),
        name,
        status: ChangeStatus::Committed { number, time },
    };
    let accounts = state.creator_of(&change.credential).accounts;
    for ChangePart { subcluster, commit, .. } in &change.parts {
        state.changes.committed.insert(format!("{subcluster}/{commit}"), change.clone());
        for name in accounts.iter().chain([&change.author]) {
            state.changes.committers.insert(format!("{subcluster}/{name}"), ());
        }
    }
    if number.is_multiple_of(EVICTION_INTERVAL) {
        let names: Vec<String> = state.subcluster_names().cloned().collect();
        for name in names {
            state.changes.evict_oldest(&name);
        }
    }
}

fn moved_part(operation: &SubclusterChange) -> Option<ChangePart> {
    let Operation::Move(transaction) = &operation.change else { return None };
    let boot = transaction.boot().filter(|boot| boot.old != boot.new)?;
    Some(ChangePart {
        subcluster: operation.subcluster.clone(),
        parent: boot.old,
        commit: boot.new,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: u64) -> Id {
        let mut bytes = [1; 20];
        bytes[..8].copy_from_slice(&number.to_be_bytes());
        Id::from_bytes(bytes)
    }

    /// Records that change `number` has moved `boot` of `default` from `parent` to `commit`.
    fn record(changes: &mut Changes, number: u64, parent: u64, commit: u64) {
        let part =
            ChangePart { subcluster: "default".into(), parent: id(parent), commit: id(commit) };
        let change = Change {
            parts: vec![part],
            author: "postmaster".into(),
            credential: Credential::Host,
            options: ChangeOptions { now: true, ..ChangeOptions::default() },
            name: None,
            status: ChangeStatus::Committed { number, time: 0 },
        };
        changes.committed.insert(format!("default/{}", id(commit)), change);
    }

    fn numbers(changes: &Changes, base: u64, head: u64) -> Vec<u64> {
        let between = changes.between("default", id(base), id(head));
        between.iter().map(|change| change.number).collect()
    }

    #[test]
    fn changes_between_two_commits_are_listed_oldest_first() {
        let mut changes = Changes::default();
        for number in 1..=3 {
            record(&mut changes, number, number - 1, number);
        }
        assert_eq!(numbers(&changes, 1, 3), [2, 3]);
        assert_eq!(numbers(&changes, 3, 3), [0; 0]);
    }

    #[test]
    fn evicted_changes_become_one_change_without_options() {
        let mut changes = Changes::default();
        let count = MAX_COMMITTED_CHANGES as u64 + 2;
        for number in 1..=count {
            record(&mut changes, number, number - 1, number);
        }
        changes.evict_oldest("default");
        let between = changes.between("default", id(0), id(count));
        assert_eq!(between.len(), MAX_COMMITTED_CHANGES + 1);
        let oldest = &between[0];
        assert_eq!((oldest.parts[0].parent, oldest.parts[0].commit), (id(0), id(2)));
        assert!(!oldest.options.now && between[1].options.now);
    }

    #[test]
    fn moving_back_to_an_earlier_commit_does_not_loop() {
        let mut changes = Changes::default();
        record(&mut changes, 1, 0, 1);
        record(&mut changes, 2, 1, 2);
        record(&mut changes, 3, 2, 1);
        assert_eq!(numbers(&changes, 0, 1), [0, 2, 3]);
    }
}
