//! The operations on one subcluster, and the overrides that some of them set.

use std::collections::BTreeSet;
use std::sync::Arc;

use ecconfigd_fleet::rollout::RolloutState;
use ecconfigd_git::protocol::Id;
use ecconfigd_git::refs::{Author, BOOT, RefUpdate};
use serde::{Deserialize, Serialize};

/// A change to one subcluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubclusterChange {
    /// The name of the subcluster.
    pub subcluster: String,
    /// The operation.
    pub change: Operation,
    /// Who requested the change.
    pub author: Author,
}

/// An operation on a subcluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// Moves references.
    Move(RefTransaction),
    /// Creates the subcluster with these references.
    Create(RefTransaction),
    /// Puts the subcluster into CONFLICT.
    BeginConflict,
    /// Ends the CONFLICT.
    EndConflict,
    /// Pins the subcluster's leader to a member until [`Operation::Resume`].
    Pin {
        /// The host name of the member.
        node: String,
    },
    /// Unpins the subcluster's leader.
    Resume {
        /// The host name of the member that should lead until the next election.
        node: String,
    },
    /// Replaces the rollout state. It is rejected unless its serial number is the next one.
    SetRollout(Arc<RolloutState>),
}

/// Reference updates that are applied atomically.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefTransaction {
    /// The updates, at most one for each reference.
    pub updates: Vec<RefUpdate>,
    /// The name of the pack with the new objects; `None` if the repository already has them all.
    pub pack: Option<String>,
    /// Who pushed the new revisions, if not their authors.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<Origin>,
    /// The administrator's reason for forcing a commit that failed validation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forced: Option<String>,
    /// The overrides that [`Operation::Create`] starts with, so that no node sees an undeleted subcluster without them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overrides: Option<Box<Overrides>>,
    /// The recipients that new secrets are encrypted to. A move is rejected if one has been destroyed meanwhile.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub secret_keys: BTreeSet<String>,
    /// The [`State::incarnation`](crate::State::incarnation) that a move was prepared for. It applies to no other.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub incarnation: u64,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// Who pushed revisions authored by someone else.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Origin {
    /// These commits were pushed by the account that requested the change.
    Pushed(Vec<Id>),
    /// These commits are those of an approved change. The request may come from its last approver.
    Approved {
        /// The new revisions.
        commits: Vec<Id>,
        /// Who submitted the change.
        pusher: String,
        /// The accounts whose approvals counted.
        approved_by: Vec<String>,
    },
    /// The revisions were copied from this subcluster and keep their pushers.
    CopiedFrom(String),
    /// The revisions are those of the deleted subcluster with the same name.
    Undeleted,
}

/// The state of a subcluster other than its content. A copy is stored in a file in its repository.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Overrides {
    /// Who put the subcluster into CONFLICT. Pulls and commits are rejected until an administrator resolves it.
    pub conflict: Option<Author>,
    /// The host name of the pinned leader.
    pub master: Option<String>,
    /// Which release each node should run. Every poll reads it, so it is shared instead of copied.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollout: Option<Arc<RolloutState>>,
}

impl SubclusterChange {
    /// The references that the change sets, if it moves any or creates the subcluster.
    pub fn transaction(&self) -> Option<&RefTransaction> {
        match &self.change {
            Operation::Move(transaction) | Operation::Create(transaction) => Some(transaction),
            _ => None,
        }
    }

    /// The updates of [`Self::transaction`]; empty for other operations.
    pub fn updates(&self) -> &[RefUpdate] {
        match self.transaction() {
            Some(transaction) => &transaction.updates,
            None => &[],
        }
    }

    /// The name of the pack with the change's new objects, if there are any.
    pub fn pack(&self) -> Option<&str> {
        self.transaction()?.pack.as_deref()
    }
}

impl RefTransaction {
    /// The update of [`BOOT`], if there is one.
    pub fn boot(&self) -> Option<&RefUpdate> {
        self.updates.iter().find(|update| update.name == BOOT)
    }

    /// The overrides of the subcluster that this transaction creates.
    pub fn initial_overrides(&self) -> Overrides {
        self.overrides.as_deref().cloned().unwrap_or_default()
    }
}

impl Overrides {
    /// The serial number of the rollout state; 0 if there is none.
    pub fn rollout_serial(&self) -> u64 {
        self.rollout.as_ref().map_or(0, |state| state.serial)
    }

    /// Applies the part of a change that affects the overrides.
    pub fn apply(&mut self, change: &SubclusterChange) {
        match &change.change {
            Operation::BeginConflict => {
                if self.conflict.is_none() {
                    self.conflict = Some(change.author.clone());
                }
            }
            Operation::EndConflict => self.conflict = None,
            Operation::Pin { node } => self.master = Some(node.clone()),
            Operation::Resume { .. } => self.master = None,
            // A repository may be ahead of an entry that is replayed after a restart.
            Operation::SetRollout(next) => {
                if next.serial > self.rollout_serial() {
                    self.rollout = Some(next.clone());
                }
            }
            Operation::Create(_) | Operation::Move(_) => {}
        }
    }
}
