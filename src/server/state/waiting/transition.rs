//! What can happen to a waiting change. A transition is in the command that moves its branches, so of two that race,
//! only one succeeds.

use std::collections::BTreeSet;

use ecconfigd_git::refs::BOOT;
use ecconfigd_momentum::GLOBAL;
use serde::{Deserialize, Serialize};

use super::adoption::split;
use super::{
    Conditions, Contribution, MAX_CONTRIBUTIONS, MAX_RETAINED, MAX_WAITING, PROPOSALS, Predecessor,
    WaitingChange, matches_branches, name_of_branch,
};
use crate::{
    Authority, Cancellation, Change, ChangeOptions, ChangePart, ChangeStatus, Operation, Rejection,
    State, SubclusterChange,
};

/// A change to the record of a waiting change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChangeTransition {
    /// Creates or updates a change. It has a part in each subcluster in which the command moves its branch.
    Push(Box<ProposalPush>),
    /// Acts on an existing change, unless it has been pushed again.
    Step {
        /// A subcluster in which the change has a part.
        subcluster: String,
        /// The name of the change.
        name: String,
        /// See [`WaitingChange::version`].
        version: u64,
        /// What happens to it.
        step: TransitionStep,
    },
}

/// What the receiving member has found out about a push to `proposals/NAME`. The fields are those of [`WaitingChange`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProposalPush {
    /// The name of the change.
    pub name: String,
    /// What its author has asked for.
    pub options: ChangeOptions,
    /// The time of a scheduled change.
    pub at: Option<i64>,
    /// The scheduled changes among the ancestors of its commits.
    pub builds_on: Vec<Predecessor>,
    /// The commits that it shares with earlier pushes.
    pub contributions: BTreeSet<Contribution>,
}

/// What happens to an existing change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TransitionStep {
    /// Stores an approval in place of the account's earlier one.
    Approve {
        /// The approver.
        account: String,
        /// What the approval is bound to.
        binding: String,
    },
    /// The command moves `boot` for this change.
    Commit,
    /// Rejects a proposal, or cancels a scheduled change.
    Cancel {
        /// Why, for people.
        reason: String,
        /// Whether the reason is that its changes are live already, so that those that build on it can follow.
        is_deployed: bool,
    },
    /// Removes a cancelled change.
    Expire,
}

/// Applies the transitions of a command whose references have just moved. Returns the change that it commits, if that
/// has waited.
pub(crate) fn apply_transitions(
    state: &mut State,
    operations: &[SubclusterChange],
    transitions: &[ChangeTransition],
    sender: &Authority,
    time: i64,
) -> Result<Option<Change>, Rejection> {
    let mut committed = None;
    for transition in transitions {
        let record = match transition {
            ChangeTransition::Push(push) => apply_push(state, operations, push, sender)?,
            ChangeTransition::Step { subcluster, name, version, step } => {
                let record = state.changes.named(subcluster, name);
                let record = record.filter(|record| record.version == *version).cloned();
                let record = record.ok_or_else(|| stale(subcluster, name))?;
                if *step == TransitionStep::Commit {
                    committed = Some(Change { name: Some(name.clone()), ..record.change.clone() });
                }
                apply_step(state, record, step, time)?
            }
        };
        for part in &record.change.parts {
            require_matching_branches(state, &part.subcluster, &record.name)?;
        }
    }
    // No branch may move without its transition.
    for operation in operations {
        let Operation::Move(transaction) = &operation.change else { continue };
        for name in transaction.updates.iter().filter_map(|update| name_of_branch(&update.name)) {
            require_matching_branches(state, &operation.subcluster, name)?;
        }
    }
    Ok(committed)
}

fn apply_push(
    state: &mut State,
    operations: &[SubclusterChange],
    push: &ProposalPush,
    sender: &Authority,
) -> Result<WaitingChange, Rejection> {
    let name = &push.name;
    let account = state.account_of(&sender.credential).ok_or(Rejection::WrongParent)?.to_owned();
    let parts = pushed_parts(state, operations, name);
    let mut record = WaitingChange {
        name: name.clone(),
        version: state.next_proposal_version(),
        change: Change {
            parts: parts.clone(),
            author: sender.who.clone(),
            credential: sender.credential.clone(),
            options: push.options.clone(),
            name: None,
            status: ChangeStatus::Waiting,
        },
        account: Some(account.clone()),
        conditions: Conditions {
            at: push.at,
            timeline: parts.first().map_or(0, |part| state.timeline(&part.subcluster)),
            builds_on: push.builds_on.clone(),
            ..Conditions::default()
        },
        pushes: BTreeSet::new(),
        contributions: push.contributions.clone(),
    };

    for ChangePart { subcluster, .. } in &parts {
        match state.changes.named(subcluster, name).cloned() {
            Some(earlier) if earlier.is_open() => {
                earlier.check_is_movable(subcluster)?;
                inherit(&mut record, earlier);
            }
            // The name is free again, but the other half of a joint change still has its branch.
            Some(cancelled) => split(state, &cancelled),
            None => {}
        }
    }
    record.pushes.retain(|earlier| earlier.account != account);
    for ChangePart { subcluster, commit, .. } in parts {
        record.pushes.insert(Contribution { account: account.clone(), subcluster, commit });
    }

    if record.contributions.len() > MAX_CONTRIBUTIONS {
        return Err(Rejection::TooManyContributions(name.clone()));
    }
    check_predecessors(state, &push.builds_on)?;

    // Count after storing, so that an update of an existing change does not count twice.
    state.changes.store(&record);
    for part in &record.change.parts {
        check_budget(state, &part.subcluster, &account)?;
    }
    Ok(record)
}

/// Rejects a predecessor that has ended meanwhile, because [`release_successors`] would never mark it as deployed.
fn check_predecessors(state: &State, predecessors: &[Predecessor]) -> Result<(), Rejection> {
    for earlier in predecessors {
        let current = state.changes.named(&earlier.subcluster, &earlier.name);
        if !current.is_some_and(|current| current.is_open() && current.version == earlier.version) {
            return Err(Rejection::PredecessorEnded(earlier.name.clone()));
        }
    }
    Ok(())
}

fn pushed_parts(state: &State, operations: &[SubclusterChange], name: &str) -> Vec<ChangePart> {
    let branch = format!("{PROPOSALS}{name}");
    let mut parts = Vec::new();
    for operation in operations {
        let mut updates = operation.updates().iter();
        if let Some(update) = updates.find(|update| update.name == branch && !update.new.is_zero())
        {
            let subcluster = operation.subcluster.clone();
            let parent = state.value_of(&subcluster, BOOT);
            parts.push(ChangePart { subcluster, parent, commit: update.new });
        }
    }
    parts.sort_by_key(|part| part.subcluster == GLOBAL);
    parts
}

/// Whoever has pushed to a proposal remains its author, and no approval survives a push.
fn inherit(record: &mut WaitingChange, earlier: WaitingChange) {
    record.pushes.extend(earlier.pushes);
    record.contributions.extend(earlier.contributions);
    let approvers = earlier.conditions.approvals.into_keys();
    record.conditions.approvals.extend(approvers.map(|account| (account, None)));
}

fn check_budget(state: &State, subcluster: &str, account: &str) -> Result<(), Rejection> {
    let mut changes = state.changes.with_part_in(subcluster);
    changes.retain(|change| change.account.as_deref() == Some(account));
    let account = account.to_owned();
    let subcluster = subcluster.to_owned();
    if changes.iter().filter(|change| change.is_open()).count() > MAX_WAITING {
        return Err(Rejection::TooManyWaiting { account, subcluster });
    }
    if changes.len() > MAX_RETAINED {
        return Err(Rejection::TooManyCancelled { account, subcluster });
    }
    Ok(())
}

fn apply_step(
    state: &mut State,
    mut record: WaitingChange,
    step: &TransitionStep,
    time: i64,
) -> Result<WaitingChange, Rejection> {
    let must_be_open = *step != TransitionStep::Expire;
    if record.is_open() != must_be_open {
        return Err(stale(record.subcluster(), &record.name));
    }
    match step {
        TransitionStep::Approve { account, binding } => {
            record.conditions.approvals.insert(account.clone(), Some(binding.clone()));
            state.changes.store(&record);
        }
        TransitionStep::Cancel { reason, is_deployed } => {
            let cancellation = Cancellation { time, reason: reason.clone() };
            record.change.status = ChangeStatus::Cancelled(cancellation);
            state.changes.store(&record);
            if *is_deployed {
                release_successors(state, &record);
            }
        }
        TransitionStep::Commit => {
            state.changes.remove(&record);
            release_successors(state, &record);
        }
        TransitionStep::Expire => state.changes.remove(&record),
    }
    Ok(record)
}

/// Marks a change as deployed in those that build on it. Only a scheduled change can have any.
fn release_successors(state: &mut State, deployed: &WaitingChange) {
    if deployed.conditions.at.is_none() {
        return;
    }
    state.changes.waiting.update_all(|record| {
        let mut is_changed = false;
        for earlier in &mut record.conditions.builds_on {
            if earlier.version == deployed.version {
                earlier.is_deployed = true;
                is_changed = true;
            }
        }
        is_changed
    });
}

fn require_matching_branches(state: &State, subcluster: &str, name: &str) -> Result<(), Rejection> {
    if matches_branches(state, subcluster, name) { Ok(()) } else { Err(stale(subcluster, name)) }
}

fn stale(subcluster: &str, name: &str) -> Rejection {
    Rejection::StaleRef {
        subcluster: subcluster.to_owned(),
        reference: format!("{PROPOSALS}{name}"),
    }
}
