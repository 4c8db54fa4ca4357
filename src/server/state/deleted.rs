//! The subclusters that can still be undeleted.

use ecconfigd_git::protocol::Id;
use serde::{Deserialize, Serialize};

use crate::{Overrides, RefTransaction, Refs};

/// How many days a deleted subcluster is retained.
pub const RETENTION_DAYS: u64 = 30;

/// A subcluster as it was when it was deleted. Each member retains a repository with these references.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletedSubcluster {
    /// The time of the deletion, in Unix seconds.
    pub when: i64,
    /// All references.
    pub refs: Refs,
    /// The overrides, with the state of its rollouts.
    pub overrides: Overrides,
}

impl DeletedSubcluster {
    /// The full names and values of the references, sorted by name.
    pub fn ref_list(&self) -> Vec<(String, Id)> {
        self.refs.clone().into_iter().collect()
    }

    /// Whether the transaction creates exactly the recorded references.
    pub(crate) fn is_restored_by(&self, transaction: &RefTransaction) -> bool {
        self.refs
            == transaction.updates.iter().map(|update| (update.name.clone(), update.new)).collect()
    }

    pub(crate) fn has_expired(&self, now: i64) -> bool {
        now > self.when.saturating_add_unsigned(RETENTION_DAYS * 24 * 60 * 60)
    }
}
