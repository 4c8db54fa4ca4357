//! The audit log.
//!
//! Each member generates its own text for the record of a subcluster change, so different versions may store different
//! text. That is safe only as long as nothing parses the text, and members never compare their states.

use std::collections::BTreeMap;

use ecconfigd_base::audit::{AuditRecord, ForcedRevision};
use ecconfigd_git::protocol::Id;
use ecconfigd_git::refs::Author;
use serde::{Deserialize, Serialize};

use crate::{Operation, StateTable, SubclusterChange};

/// The oldest records are dropped beyond this limit.
const MAX_RECORDS: usize = 10_000;

/// The newest audit records, keyed by `INDEX/SOURCE`: the log index of their command, and a subcluster or an ID.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditLog(pub(crate) StateTable<AuditRecord>);

impl AuditLog {
    /// All records, oldest first.
    pub fn records(&self) -> Vec<AuditRecord> {
        self.0.iter().map(|(_, record)| record.clone()).collect()
    }

    /// The commits among `commits` that were forced despite validation errors, with the reason given for each.
    pub fn forced(&self, subcluster: &str, commits: &[Id]) -> BTreeMap<Id, String> {
        let forced = self.0.iter().filter_map(|(_, record)| record.forced.as_ref());
        let forced = forced.filter(|forced| forced.subcluster == subcluster);
        let forced = forced.filter_map(|forced| {
            Some((Id::from_hex(forced.commit.as_bytes())?, forced.reason.clone()))
        });
        forced.filter(|(commit, _)| commits.contains(commit)).collect()
    }

    /// Adds a record unless it already exists under this ID.
    pub(crate) fn record_once(&mut self, index: u64, id: u64, record: &AuditRecord) {
        let source = format!("/{id:016x}");
        if !self.0.iter().any(|(key, known)| key.ends_with(&source) && known == record) {
            self.insert(format!("{index:020}{source}"), record.clone());
        }
    }

    /// Records a change that has taken effect. Ordinary commits are left to the repository's history.
    pub(crate) fn record_change(&mut self, index: u64, change: &SubclusterChange) {
        let name = &change.subcluster;
        let mut forced = None;
        let what = match &change.change {
            Operation::Create(_) => format!("created subcluster {name}"),
            Operation::BeginConflict => format!("put subcluster {name} into CONFLICT"),
            Operation::EndConflict => format!("resolved the CONFLICT of subcluster {name}"),
            Operation::Pin { node } => format!("pinned the leader of subcluster {name} to {node}"),
            Operation::Resume { .. } => format!("unpinned the leader of subcluster {name}"),
            Operation::SetRollout(_) => return,
            Operation::Move(transaction) => {
                let (Some(reason), Some(boot)) = (&transaction.forced, transaction.boot()) else {
                    return;
                };
                let commit = boot.new.to_string();
                let what =
                    format!("forced invalid commit {commit:.7} of subcluster {name} ({reason})");
                let (subcluster, reason) = (name.clone(), reason.clone());
                forced = Some(ForcedRevision { subcluster, commit, reason });
                what
            }
        };
        let Author { who, from, when } = change.author.clone();
        self.insert(format!("{index:020}/{name}"), AuditRecord { when, who, from, what, forced });
    }

    fn insert(&mut self, key: String, record: AuditRecord) {
        self.0.insert(key, record);
        let oldest = self.0.iter().next().map(|(key, _)| key.clone());
        if let Some(oldest) = oldest.filter(|_| self.0.len() > MAX_RECORDS) {
            self.0.remove(&oldest);
        }
    }
}
