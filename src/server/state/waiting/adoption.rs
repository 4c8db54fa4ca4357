//! Keeps the records true when branches change without a transition: `recover` has adopted a repository, or a
//! subcluster is deleted. The affected changes stay visible, but nobody can commit them.

use std::collections::BTreeSet;

use ecconfigd_git::refs::BOOT;

use super::{CANCELLED, Conditions, PROPOSALS, WaitingChange, matches_branches, name_of_branch};
use crate::{Cancellation, Change, ChangeOptions, ChangePart, ChangeStatus, Credential, State};

const UNKNOWN_REASON: &str = "the reason is no longer known";

/// Makes the records of a subcluster follow its branches.
pub(crate) fn adopt_branches(state: &mut State, subcluster: &str, time: i64) {
    let refs = state.refs_of(subcluster).unwrap_or_default();
    let branches = refs.keys().filter_map(|reference| name_of_branch(reference));
    let mut names: BTreeSet<String> = branches.map(str::to_owned).collect();
    names.extend(state.changes.with_part_in(subcluster).iter().map(|record| record.name.clone()));
    for name in names {
        if !matches_branches(state, subcluster, &name) {
            adopt_branch(state, subcluster, &name, time);
        }
    }
}

fn adopt_branch(state: &mut State, subcluster: &str, name: &str, time: i64) {
    let earlier = state.changes.named(subcluster, name).cloned();
    if let Some(earlier) = &earlier {
        split(state, earlier);
    }
    state.changes.waiting.remove(&super::key(subcluster, name));
    let open = state.value_of(subcluster, &format!("{PROPOSALS}{name}"));
    let cancelled = state.value_of(subcluster, &format!("{CANCELLED}{name}"));
    let (commit, status) = if !open.is_zero() {
        (open, ChangeStatus::Waiting)
    } else if !cancelled.is_zero() {
        (cancelled, ChangeStatus::Cancelled(Cancellation { time, reason: UNKNOWN_REASON.into() }))
    } else {
        return;
    };
    let parent = state.value_of(subcluster, BOOT);
    let part = ChangePart { subcluster: subcluster.to_owned(), parent, commit };
    store_orphan(state, name, part, status, earlier.as_ref());
}

/// Separates the halves of the joint changes of a subcluster that is being deleted.
pub(crate) fn split_joint_changes(state: &mut State, subcluster: &str) {
    let records: Vec<WaitingChange> =
        state.changes.with_part_in(subcluster).into_iter().cloned().collect();
    for record in &records {
        split(state, record);
    }
}

/// Gives each half of a joint change a record of its own, so that one can go without the other.
pub(super) fn split(state: &mut State, record: &WaitingChange) {
    if record.change.parts.len() < 2 {
        return;
    }
    for part in &record.change.parts {
        let mut status = record.change.status.clone();
        // The reason can quote files of the subcluster, and every node can read `global`.
        if let ChangeStatus::Cancelled(cancellation) = &mut status
            && part.subcluster != record.subcluster()
        {
            cancellation.reason = UNKNOWN_REASON.into();
        }
        store_orphan(state, &record.name, part.clone(), status, Some(record));
    }
}

/// Stores a change that no account has pushed as it is. It keeps its earlier authors, who must not approve it after a
/// further push, and its time, at which it is cancelled with a notification.
fn store_orphan(
    state: &mut State,
    name: &str,
    part: ChangePart,
    status: ChangeStatus,
    earlier: Option<&WaitingChange>,
) {
    let at = earlier.and_then(|earlier| earlier.conditions.at);
    let record = WaitingChange {
        name: name.to_owned(),
        version: state.next_proposal_version(),
        change: Change {
            parts: vec![part],
            author: String::new(),
            credential: Credential::Host,
            options: ChangeOptions::default(),
            name: None,
            status,
        },
        account: None,
        conditions: Conditions { at, ..Conditions::default() },
        pushes: earlier.map(|earlier| earlier.pushes.clone()).unwrap_or_default(),
        contributions: earlier.map(|earlier| earlier.contributions.clone()).unwrap_or_default(),
    };
    state.changes.store(&record);
}
