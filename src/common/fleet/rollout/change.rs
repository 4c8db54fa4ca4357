//! What the planner knows about a change: its commits, what its author has asked for, and whether it is pending.
//!
//! A change has one *part* for each repository that it commits to: a subcluster, `global`, or both.

use std::collections::BTreeSet;
use std::sync::Arc;

use ecconfigd_api::ReleaseId;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::SETTINGS_NAME;
use serde::{Deserialize, Serialize};

/// The commits of a change in one repository.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ChangePart {
    /// The subcluster whose repository has the commits, which may be `global`.
    pub subcluster: String,
    /// The revision that the commits are based on; zero if there is none.
    pub parent: Id,
    /// The last commit.
    pub commit: Id,
}

/// What the author of a change has asked for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct ChangeOptions {
    /// Whether the change is urgent, so that it skips the waves, a freeze and the maintenance windows.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub now: bool,
    /// Whether `now` is only the default for an undo, which is decided again if the undo waits for approval.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_now_by_default: bool,
    /// Whether the change retries the rollout in the subclusters that it reaches.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub retry: bool,
    /// Whether its author has acknowledged a risk of blocked or lost mail, which the gates would take for a failure.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub expects_worse_mail: bool,
    /// The codes of the risks that its author has acknowledged with an option, for the validation after a wait.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub allowed_risks: BTreeSet<String>,
    /// The changes that this change undoes, each by the last commit of all of its parts that still existed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub reverts: Vec<Id>,
    /// The commits that the servers have lost, and whose files this change brings back. It only counts with `retry`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub restores: Vec<Id>,
}

impl ChangeOptions {
    /// Maximum length of [`Self::restores`].
    pub const MAX_RESTORED: usize = 256;
}

/// A change whose commits are on `boot`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CommittedChange {
    /// Orders the changes of all subclusters, starting at 1. It is 0 for the revisions that have no record.
    pub number: u64,
    /// One part, or that of a subcluster followed by that of `global`.
    pub parts: Vec<ChangePart>,
    /// What its author has asked for.
    pub options: ChangeOptions,
}

/// A change that a subcluster has yet to roll out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct PendingChange {
    /// See [`CommittedChange::id`].
    pub id: Id,
    /// Its last revision in the subcluster, if it has one.
    pub own: Option<u64>,
    /// Its last revision in `global`, if it has one.
    pub global: Option<u64>,
    /// See [`ChangeOptions::now`].
    pub is_urgent: bool,
    /// Whether it is the recorded undo of other changes.
    pub is_undo: bool,
    /// Whether it stands for all revisions that have no record, because they were imported or are too old.
    pub is_unrecorded: bool,
}

/// The recorded changes and the contents of the repositories.
pub trait ChangeLog {
    /// The changes that took a repository from the commit `base` to the commit `head`, oldest first.
    fn changes(&self, subcluster: &str, base: Id, head: Id) -> Vec<CommittedChange>;

    /// The revision number of a commit, or `None` if it is not a revision of this repository.
    fn revision(&self, subcluster: &str, commit: Id) -> Option<u64>;

    /// The paths that differ between two commits, or `None` if they cannot be read. Secrets compare by plaintext.
    fn changed_files(&self, subcluster: &str, from: Id, to: Id) -> Option<BTreeSet<String>>;

    /// The nodes that are known to read none of the files that differ between two releases. Each planning step can ask
    /// for this, so the result should be cached.
    fn unaffected_nodes(
        &self,
        subcluster: &str,
        from: ReleaseId,
        to: ReleaseId,
    ) -> Arc<BTreeSet<String>>;

    /// The result of [`pending_changes`], which an implementation may cache.
    fn pending(
        &self,
        subcluster: &str,
        stable: ReleaseId,
        release: ReleaseId,
    ) -> Arc<[PendingChange]> {
        pending_changes(self, subcluster, stable, release).into()
    }
}

impl CommittedChange {
    /// The commit by which users name the change.
    pub fn id(&self) -> Id {
        self.parts.first().map_or(Id::ZERO, |part| part.commit)
    }

    /// Whether one of these commits ends a part of the change.
    pub fn is_among(&self, commits: &[Id]) -> bool {
        self.parts.iter().any(|part| commits.contains(&part.commit))
    }

    pub(super) fn part(&self, subcluster: &str) -> Option<&ChangePart> {
        self.parts.iter().find(|part| part.subcluster == subcluster)
    }
}

impl PendingChange {
    /// Whether this change is one of `changes`. The record of a change can expire while it is pending, and it is then
    /// part of the unrecorded one.
    pub(super) fn is_among(&self, changes: &[Self]) -> bool {
        let is_up_to = |own: Option<u64>, last: Option<u64>| own.is_some() && own <= last;
        changes.iter().any(|other| {
            other.id == self.id
                || other.is_unrecorded
                    && (is_up_to(self.own, other.own) || is_up_to(self.global, other.global))
        })
    }
}

/// The changes by which a release of a subcluster differs from an earlier one, oldest first.
pub(super) fn between(
    log: &(impl ChangeLog + ?Sized),
    subcluster: &str,
    base: ReleaseId,
    release: ReleaseId,
) -> Vec<CommittedChange> {
    let mut changes = log.changes(GLOBAL, base.global, release.global);
    changes.extend(log.changes(subcluster, base.own, release.own));
    changes.sort_by_key(|change| change.number);
    // Both repositories list a joint change.
    changes.dedup();
    changes
}

/// The changes from `stable` up to `release`, oldest first, without those that have been undone or whose files have
/// their stable content again. The settings take effect without a rollout, so that file never makes a change pending.
/// A change whose files cannot be read is pending.
pub fn pending_changes(
    log: &(impl ChangeLog + ?Sized),
    subcluster: &str,
    stable: ReleaseId,
    release: ReleaseId,
) -> Vec<PendingChange> {
    if stable == release {
        return Vec::new();
    }
    let changes = between(log, subcluster, stable, release);
    // The commits that have a part in the difference.
    let mut effective = BTreeSet::new();
    for name in [subcluster, GLOBAL] {
        let mut differing = log.changed_files(name, stable.half(name), release.half(name));
        if let (GLOBAL, Some(files)) = (name, &mut differing) {
            files.remove(SETTINGS_NAME);
        }
        for change in log.changes(name, stable.half(name), release.half(name)) {
            let Some(part) = change.part(name) else { continue };
            let files = log.changed_files(name, part.parent, part.commit);
            if files.zip(differing.as_ref()).is_none_or(|(files, all)| !files.is_disjoint(all)) {
                effective.insert(part.commit);
            }
        }
    }
    // An undo answers for the files of what it undoes, because a rollback can leave one as an undone change made it.
    // Otherwise that file would become stable without a rollout.
    for change in &changes {
        if change.options.reverts.iter().any(|commit| effective.contains(commit)) {
            effective.extend(change.parts.iter().map(|part| part.commit));
        }
    }
    for commit in changes.iter().flat_map(|change| &change.options.reverts) {
        effective.remove(commit);
    }

    let is_pending = |change: &&CommittedChange| {
        change.parts.iter().any(|part| effective.contains(&part.commit))
    };
    let describe = |change: &CommittedChange| {
        let revision = |name: &str| log.revision(name, change.part(name)?.commit);
        PendingChange {
            id: change.id(),
            own: revision(subcluster),
            global: revision(GLOBAL),
            is_urgent: change.options.now,
            is_undo: !change.options.reverts.is_empty(),
            is_unrecorded: change.number == 0,
        }
    };
    changes.iter().filter(is_pending).map(describe).collect()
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
