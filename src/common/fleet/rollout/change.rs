//! What the planner knows about a change: its commits, what its author has asked for, and which other changes that
//! covers.
//!
//! A change has one *part* for each repository that it commits to: a subcluster, `global`, or both. A *candidate* is
//! the release that is being rolled out, and can contain the changes of several authors.

use std::collections::{BTreeMap, BTreeSet};

use ecconfigd_api::ReleaseId;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::SETTINGS_NAME;
use serde::{Deserialize, Serialize};

use super::plan::PlanRequest;

/// The commits of a change in one repository.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangePart {
    /// The subcluster whose repository has the commits, which may be `global`.
    pub subcluster: String,
    /// The revision that the commits are based on; zero if there is none.
    pub parent: Id,
    /// The last commit.
    pub commit: Id,
}

/// What the author of a change has asked for. It names other changes by the last commit of any of their parts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ChangeOptions {
    /// Whether the change is urgent: it has `--now`, or is an undo that the server has found urgent at submission.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub now: bool,
    /// Whether the change retries the subclusters that it reaches, when its commit lands.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub retry: bool,
    /// The changes that this change undoes, each by all of its parts that still existed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub reverts: Vec<Id>,
}

/// Identifies a stop.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StopId {
    /// The subcluster that it applies to; `global` if it applies to all.
    pub subcluster: String,
    /// See [`ecconfigd_api::RolloutStop::change`].
    pub change: Id,
    /// Distinguishes the stops of one change, so that consent to retry one does not apply to a later one.
    // The stored name is part of the cluster format.
    #[serde(rename = "attempt")]
    pub generation: u64,
}

/// A change whose commits are on `boot`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedChange {
    /// Orders the changes of all subclusters.
    pub number: u64,
    /// One part, or that of a subcluster followed by that of `global`.
    pub parts: Vec<ChangePart>,
    /// What its author has asked for.
    pub options: ChangeOptions,
}

/// The recorded changes and the contents of the repositories.
pub trait ChangeLog {
    /// The changes that took a repository from the commit `base` to the commit `head`, oldest first.
    fn changes(&self, subcluster: &str, base: Id, head: Id) -> Vec<CommittedChange>;

    /// The paths that differ between two commits, or `None` if they cannot be read. Secrets compare by plaintext.
    fn changed_files(&self, subcluster: &str, from: Id, to: Id) -> Option<BTreeSet<String>>;

    /// The new path of each file that was renamed between two commits, or `None` if they cannot be read.
    fn renames(&self, _subcluster: &str, _from: Id, _to: Id) -> Option<BTreeMap<String, String>> {
        Some(BTreeMap::new())
    }

    /// For each part of the difference between two releases, the nodes that are known not to read it. `None` if the
    /// files cannot be read. This evaluates both releases, so it is too slow for every step.
    fn unaffected_nodes(
        &self,
        _subcluster: &str,
        _from: ReleaseId,
        _to: ReleaseId,
    ) -> Option<Vec<BTreeSet<String>>> {
        None
    }
}

impl CommittedChange {
    /// The commit by which users name the change.
    pub fn id(&self) -> Id {
        self.parts.first().map_or(Id::ZERO, |part| part.commit)
    }

    pub(super) fn has_part_in(&self, subcluster: &str) -> bool {
        self.parts.iter().any(|part| part.subcluster == subcluster)
    }

    /// Whether one of these commits ends a part of the change.
    pub fn is_among(&self, commits: &[Id]) -> bool {
        self.parts.iter().any(|part| commits.contains(&part.commit))
    }

    /// Such a change has taken effect when it was committed, so it belongs to no rollout.
    pub(super) fn is_settings_only(&self, log: &dyn ChangeLog) -> bool {
        let [part] = &self.parts[..] else { return false };
        part.subcluster == GLOBAL
            && log
                .changed_files(GLOBAL, part.parent, part.commit)
                .is_some_and(|files| files.iter().eq([SETTINGS_NAME]))
    }
}

/// The changes by which a release of a subcluster differs from an earlier one, oldest first.
pub(super) fn between(
    log: &dyn ChangeLog,
    subcluster: &str,
    base: ReleaseId,
    release: ReleaseId,
) -> Vec<CommittedChange> {
    let mut changes = log.changes(GLOBAL, base.global, release.global);
    if subcluster != GLOBAL {
        changes.extend(log.changes(subcluster, base.own, release.own));
        changes.sort_by_key(|change| change.number);
        // Both repositories list a joint change.
        changes.dedup();
    }
    changes
}

/// The commits that `changes`, which are oldest first, have reverted. A revert that was itself reverted does not count:
/// if B reverts A and C reverts B, the result has only B.
pub fn reverted(changes: &[CommittedChange]) -> Vec<Id> {
    let mut reverted = Vec::new();
    // Newest first, because only a later change can cancel a revert.
    for change in changes.iter().rev() {
        if !change.is_among(&reverted) {
            reverted.extend(&change.options.reverts);
        }
    }
    reverted
}

/// Whether one of the changes from `base` to `release` reverts a change that was already in `base`. Reverts of the
/// settings alone do not count.
pub(super) fn reverts_part_of(
    log: &dyn ChangeLog,
    subcluster: &str,
    base: ReleaseId,
    release: ReleaseId,
) -> bool {
    let changes = between(log, subcluster, base, release);
    // A reverted commit that is not among the new changes must be older than them.
    let is_in_base = |commit: &Id| !changes.iter().any(|change| change.is_among(&[*commit]));
    changes.iter().any(|change| {
        change.options.reverts.iter().any(is_in_base) && !change.is_settings_only(log)
    })
}

/// What the authors of a candidate's changes have asked for.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Requests {
    /// Whether every change may skip the waves, a freeze and the maintenance windows.
    pub(super) is_urgent: bool,
    /// The distinct plans of the changes. There is at least one.
    pub(super) plans: Vec<PlanRequest>,
}

impl Requests {
    /// Combines the options of `changes`, which a candidate of `subcluster` takes to its nodes, oldest first. A change
    /// without options requests the plan in the settings.
    ///
    /// `now` counts only on the changes in `arrived`, which have just been committed, because it is consent to a
    /// deployment at that moment.
    pub(super) fn of(
        log: &dyn ChangeLog,
        _subcluster: &str,
        mut changes: Vec<CommittedChange>,
        arrived: &[CommittedChange],
    ) -> Self {
        let is_now = |change: &CommittedChange| change.options.now && arrived.contains(change);
        let by_settings = Self { is_urgent: false, plans: vec![PlanRequest::default()] };
        let reverted = reverted(&changes);
        changes.retain(|change| !change.is_among(&reverted));
        if !changes.iter().any(is_now) {
            return by_settings;
        }

        // Newest first, because a change that includes earlier ones replaces their requests with its own.
        let mut requests = Self { is_urgent: true, plans: Vec::new() };
        while let Some(change) = changes.pop() {
            if change.is_settings_only(log) {
                continue;
            }
            requests.is_urgent &= is_now(&change);
            let plan = PlanRequest::default();
            if !requests.plans.contains(&plan) {
                requests.plans.push(plan);
            }
        }
        // There is no plan if every change was only to the settings.
        if requests.plans.is_empty() { by_settings } else { requests }
    }
}

/// Every range of revisions is one change, whose files cannot be read.
#[cfg(test)]
pub(super) struct Unrecorded;

#[cfg(test)]
impl ChangeLog for Unrecorded {
    fn changes(&self, subcluster: &str, parent: Id, commit: Id) -> Vec<CommittedChange> {
        let parts = vec![ChangePart { subcluster: subcluster.to_owned(), parent, commit }];
        let change = CommittedChange { number: 0, parts, options: ChangeOptions::default() };
        Vec::from_iter((parent != commit).then_some(change))
    }

    fn changed_files(&self, _: &str, _: Id, _: Id) -> Option<BTreeSet<String>> {
        None
    }

    fn unaffected_nodes(
        &self,
        _: &str,
        _: ReleaseId,
        _: ReleaseId,
    ) -> Option<Vec<BTreeSet<String>>> {
        Some(vec![BTreeSet::new(), ["unaffected1", "unaffected2"].map(str::to_owned).into()])
    }
}
