//! Proposals and scheduled changes: changes that wait for approvals, for a time, or for both.
//!
//! Each part of such a change has a branch, which keeps its objects alive: `proposals/NAME` while it waits, and
//! `cancelled/NAME` once it has been rejected or cancelled. A branch exists if and only if its record does.

mod adoption;
#[cfg(test)]
mod tests;
mod transition;

use std::collections::{BTreeMap, BTreeSet};

use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_git::refs::PROPOSALS;
use serde::{Deserialize, Serialize};

pub(crate) use self::adoption::{adopt_branches, split_joint_changes};
pub(crate) use self::transition::apply_transitions;
pub use self::transition::{ChangeTransition, ProposalPush, TransitionStep};
use crate::{Cancellation, Change, ChangeStatus, Changes, Rejection, State};

/// The prefix of the branches of rejected and cancelled changes, which only the server writes.
pub const CANCELLED: &str = "refs/heads/cancelled/";
/// Maximum number of proposals and pending scheduled changes of one account in one subcluster.
pub(crate) const MAX_WAITING: usize = 100;
/// Like [`MAX_WAITING`], including the cancelled changes that the leader has not removed yet.
pub(crate) const MAX_RETAINED: usize = 1_000;
/// Maximum size of [`WaitingChange::contributions`].
pub(crate) const MAX_CONTRIBUTIONS: usize = 1_000;
const MAX_NAME: usize = 100;

/// A change that waits for its conditions, or that was cancelled while it did.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WaitingChange {
    /// The name of its branches, without their prefix.
    pub name: String,
    /// Increases with every push to any change, so that no decision about one version applies to another.
    pub version: u64,
    /// The change as it was pushed last. It ends with its credential.
    pub change: Change,
    /// The account that pushed it last, whose budget it uses. `None` if root has moved a branch or deleted a half.
    pub account: Option<String>,
    /// What it waits for.
    pub conditions: Conditions,
    /// The last push of each account.
    pub pushes: BTreeSet<Contribution>,
    /// Commits that this change shares with earlier pushes, and who pushed them.
    pub contributions: BTreeSet<Contribution>,
}

/// What a change waits for. The rules that are in force when it is committed decide how many approvals it needs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conditions {
    /// What each account's approval is bound to; `None` if a push has superseded it.
    pub approvals: BTreeMap<String, Option<String>>,
    /// When a scheduled change is due, in Unix seconds.
    pub at: Option<i64>,
    /// [`State::timeline`] when it was scheduled. In another one, its cancellation may have been lost.
    pub timeline: u64,
    /// The scheduled changes that must be deployed first, at most one for each part.
    pub builds_on: Vec<Predecessor>,
}

/// A scheduled change whose last commit is the base of a later one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Predecessor {
    /// The subcluster whose repository has `commit`.
    pub subcluster: String,
    /// The name of the earlier change.
    pub name: String,
    /// See [`WaitingChange::version`].
    pub version: u64,
    /// Its last commit.
    pub commit: Id,
    /// Whether its changes are live. The history does not show that, because the commit may have been squashed.
    pub is_deployed: bool,
}

/// A commit that an account has pushed. Author lines do not show that, because clients can put any name there.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Contribution {
    /// Who pushed the commit.
    pub account: String,
    /// The subcluster whose repository has it.
    pub subcluster: String,
    /// The commit, which stands for its ancestors too.
    pub commit: Id,
}

/// Whether a proposal may have this name.
pub fn is_proposal_name(name: &str) -> bool {
    name.len() <= MAX_NAME
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter))
}

impl WaitingChange {
    /// The subcluster that lists the change. For a joint change, that is the one other than `global`.
    pub fn subcluster(&self) -> &str {
        self.change.parts.first().map_or("", |part| &part.subcluster)
    }

    /// Whether the change can still be committed.
    pub fn is_open(&self) -> bool {
        self.change.status == ChangeStatus::Waiting
    }

    /// Set if the change was rejected or cancelled.
    pub fn cancellation(&self) -> Option<&Cancellation> {
        match &self.change.status {
            ChangeStatus::Cancelled(cancellation) => Some(cancellation),
            ChangeStatus::Waiting | ChangeStatus::Committed { .. } => None,
        }
    }

    /// The accounts that have pushed to the change, sorted. Empty if there is no record of who pushed its tips.
    pub fn proposed_by(&self) -> Vec<String> {
        if self.account.is_none() {
            return Vec::new();
        }
        let mut accounts: Vec<String> =
            self.pushes.iter().map(|push| push.account.clone()).collect();
        accounts.dedup();
        accounts
    }

    /// The scheduled change on which the part in this subcluster builds.
    pub fn predecessor(&self, subcluster: &str) -> Option<&Predecessor> {
        self.conditions.builds_on.iter().find(|earlier| earlier.subcluster == subcluster)
    }

    /// Checks that a push to this subcluster may move or delete the branch.
    ///
    /// # Errors
    /// If the change is scheduled, or has another half.
    pub fn check_is_movable(&self, subcluster: &str) -> Result<(), Rejection> {
        let name = self.name.clone();
        if self.conditions.at.is_some() {
            return Err(Rejection::ImmutableSchedule(name));
        }
        match self.change.parts.iter().find(|part| part.subcluster != subcluster) {
            Some(part) => Err(Rejection::JointProposal { name, other: part.subcluster.clone() }),
            None => Ok(()),
        }
    }

    /// The transition that takes this version of the change one step further.
    pub fn transition(&self, step: TransitionStep) -> ChangeTransition {
        ChangeTransition::Step {
            subcluster: self.subcluster().to_owned(),
            name: self.name.clone(),
            version: self.version,
            step,
        }
    }

    /// The updates of its branches that must accompany a step, in one of the change's subclusters.
    pub fn branch_updates(
        &self,
        state: &State,
        subcluster: &str,
        step: &TransitionStep,
    ) -> Vec<RefCommand> {
        let commit = self.change.part(subcluster).map_or(Id::ZERO, |part| part.commit);
        let open = |new| RefCommand { name: format!("{PROPOSALS}{}", self.name), old: commit, new };
        let cancelled = |new| {
            let name = format!("{CANCELLED}{}", self.name);
            RefCommand { old: state.value_of(subcluster, &name), name, new }
        };
        match step {
            // This moves nothing, but is rejected if the branch has moved.
            TransitionStep::Approve { .. } => vec![open(commit)],
            TransitionStep::Commit => vec![open(Id::ZERO)],
            TransitionStep::Cancel { .. } => vec![open(Id::ZERO), cancelled(commit)],
            TransitionStep::Expire => vec![cancelled(Id::ZERO)],
        }
    }
}

impl Changes {
    /// The waiting or cancelled change with this name that has a part in the subcluster.
    pub fn named(&self, subcluster: &str, name: &str) -> Option<&WaitingChange> {
        self.waiting.get(&key(subcluster, name)).filter(|change| change.name == name)
    }

    /// The waiting and cancelled changes that have a part in the subcluster, sorted by name.
    pub fn with_part_in(&self, subcluster: &str) -> Vec<&WaitingChange> {
        self.waiting.with_prefix(&key(subcluster, "")).map(|(_, record)| record).collect()
    }

    /// Like [`Self::with_part_in`], without the halves that joint changes have in `global`.
    pub fn listed_in(&self, subcluster: &str) -> Vec<&WaitingChange> {
        let mut changes = self.with_part_in(subcluster);
        changes.retain(|change| change.subcluster() == subcluster);
        changes
    }

    fn store(&mut self, record: &WaitingChange) {
        for part in &record.change.parts {
            self.waiting.insert(key(&part.subcluster, &record.name), record.clone());
        }
    }

    fn remove(&mut self, record: &WaitingChange) {
        for part in &record.change.parts {
            self.waiting.remove(&key(&part.subcluster, &record.name));
        }
    }
}

impl State {
    /// The waiting and cancelled changes of all subclusters that exist, each once.
    pub fn waiting_changes(&self) -> Vec<&WaitingChange> {
        self.subcluster_names().flat_map(|name| self.changes.listed_in(name)).collect()
    }
}

fn key(subcluster: &str, name: &str) -> String {
    format!("{subcluster}/{name}")
}

/// Whether the branches with this name are those that its record calls for.
fn matches_branches(state: &State, subcluster: &str, name: &str) -> bool {
    let open = state.value_of(subcluster, &format!("{PROPOSALS}{name}"));
    let cancelled = state.value_of(subcluster, &format!("{CANCELLED}{name}"));
    let Some(record) = state.changes.named(subcluster, name) else {
        return open.is_zero() && cancelled.is_zero();
    };
    let commit = record.change.part(subcluster).map(|part| part.commit);
    if record.is_open() {
        commit == Some(open) && cancelled.is_zero()
    } else {
        open.is_zero() && commit == Some(cancelled)
    }
}

/// The name of the change that a reference belongs to.
fn name_of_branch(reference: &str) -> Option<&str> {
    let name = reference.strip_prefix(PROPOSALS).or_else(|| reference.strip_prefix(CANCELLED));
    name.filter(|name| is_proposal_name(name))
}
