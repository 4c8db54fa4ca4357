//! The state that a node's agent stores, and the report that follows from it.

use ecconfigd_api::{
    AgentReport, Assignment, AssignmentKind, FailedRelease, HandledAssignment, NodeHealth,
    ReleaseId, UpdateMethod,
};
use serde::{Deserialize, Serialize};

use super::{EVERY_ATTEMPT, MAX_FAILURES, NodeFiles};
use crate::keep_last;

/// Maximum length of [`AgentMemory::earlier_options`].
const MAX_EARLIER_OPTIONS: usize = 8;

/// What a node remembers between updates and across reboots.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AgentMemory {
    /// The newest assignment that the node has seen.
    pub seen: Option<SeenAssignment>,
    /// The last assignment that the node has acted on.
    pub handled: Option<HandledAssignment>,
    /// The [`Assignment::reverted_at`] that the node has obeyed.
    pub reverted_at: u64,
    /// The [`Assignment::attempt`] of the last assignment. Failures of earlier attempts have been retried.
    pub attempt: u32,
    /// A release that the node has been told to leave.
    pub withdrawn: Option<ReleaseId>,
    /// The release that last passed this node's check and was handed to the mail server. It differs from the
    /// checked-out release after a local commit.
    pub installed: Option<ReleaseId>,
    /// Whether all releases so far were installed before the node had a reload command.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub awaits_mail_server: bool,
    /// The last release that was installed while it was stable.
    pub last_stable: Option<ReleaseId>,
    /// A release that serves as `last_stable` although it is not stable, because the node has no other way back.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_resort: Option<ReleaseId>,
    /// The release that the mail server ran when the last trial began, or else the one that the node was bootstrapped
    /// with. It becomes the `last_resort` if the node needs one. `None` once it has failed, and after an installation
    /// without a trial.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before_trial: Option<ReleaseId>,
    /// Whether the mail server may be running other files than the checked-out ones, and has to reload.
    pub reload_pending: bool,
    /// The release whose trial has failed or was interrupted, if nothing has been handed to the mail server since.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unsuccessful_trial: Option<ReleaseId>,
    /// The result of the last health check.
    pub health: NodeHealth,
    /// Whether the mail server was unhealthy before `installed` was installed, and has been ever since.
    pub was_unhealthy: bool,
    /// Whether the mail server may have been restarted with a release that is not stable. Leaving that release may
    /// then need another restart. The caller sets this before it restarts the mail server in a trial.
    pub may_have_restarted: bool,
    /// The releases before the last changes of options that need a restart, newest last.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub earlier_options: Vec<ReleaseId>,
    /// Whether a stop or an undo has reached the node, and the node has not finished acting on it.
    pub is_undoing: bool,
    /// Whether the node is leaving files that may have harmed its mail server. If restoring the release is not enough,
    /// it may restart the mail server and set local edits aside.
    pub is_recovering: bool,
    /// How many runs have ended without success since the files last changed in this recovery.
    pub recovery_runs: u8,
    /// Whether a recovery has used up its runs, and the mail server has not been healthy since. New files resume it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_given_up: bool,
    /// The release on trial. If it is set at the start of a run, the trial was interrupted.
    pub trial: Option<ReleaseId>,
    /// The releases whose trials have been interrupted once, newest last.
    pub interrupted: Vec<ReleaseId>,
    /// The releases that failed on this node, newest last, until a newer one succeeds.
    pub failures: Vec<FailedRelease>,
    /// Earlier failures. One is reported only if its release is assigned again, as after a stop or a restore.
    pub past_failures: Vec<FailedRelease>,
    /// The changes that the mail server has failed with, newest last. A later release that still has one is skipped.
    pub failed_changes: Vec<FailedChange>,
}

/// The difference between two releases, with which the mail server has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedChange {
    /// The release that worked.
    pub before: ReleaseId,
    /// The release that failed.
    pub after: ReleaseId,
    /// [`Assignment::attempt`] at the time of the failure.
    pub attempt: u32,
}

/// The position of an assignment in the order of assignments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeenAssignment {
    /// The node's subcluster. Each has its own generations.
    pub subcluster: String,
    /// See [`Assignment::epoch`].
    pub epoch: u64,
    /// See [`Assignment::generation`].
    pub generation: u64,
}

impl AgentMemory {
    /// The memory of a node that has just been bootstrapped. Its mail server loads `current` when it starts.
    pub fn bootstrapped(current: ReleaseId, assignment: Option<(&str, &Assignment)>) -> Self {
        let Some((subcluster, assignment)) = assignment else {
            return Self {
                last_stable: Some(current),
                before_trial: Some(current),
                ..Self::default()
            };
        };
        Self {
            seen: Some(SeenAssignment {
                subcluster: subcluster.to_owned(),
                epoch: assignment.epoch,
                generation: assignment.generation,
            }),
            // Earlier stops are not about the files that the node starts with.
            reverted_at: assignment.reverted_at,
            last_stable: (assignment.stable.id() == current).then_some(current),
            before_trial: Some(current),
            ..Self::default()
        }
    }

    /// Notes that the node has a mail server. A new one with its own configuration has loaded nothing that was
    /// installed so far, so its first release needs a trial.
    pub(super) fn note_mail_server(&mut self, has_own_configuration: bool) {
        let is_new = std::mem::take(&mut self.awaits_mail_server);
        if is_new && has_own_configuration {
            self.installed = None;
            self.reload_pending = false;
        }
    }

    /// Resets the stored attempts and generations after a restore of the cluster or a switch of subcluster, where
    /// the server counts differently. A higher attempt would otherwise look like a retry, and a lower `reverted_at`
    /// would hide a stop. `attempt` is that of the new assignment.
    pub(super) fn reset_counters(&mut self, attempt: u32) {
        // What has been retried must not become a failure again.
        self.failures.retain(|failed| failed.attempt >= self.attempt);
        self.past_failures.retain(|failed| failed.attempt >= self.attempt);
        self.failed_changes.retain(|change| change.attempt >= self.attempt);

        for failed in self.failures.iter_mut().chain(&mut self.past_failures) {
            if failed.attempt != EVERY_ATTEMPT {
                failed.attempt = attempt;
            }
            failed.generation = 0;
        }
        for change in &mut self.failed_changes {
            change.attempt = attempt;
        }
        self.attempt = attempt;
        self.reverted_at = 0;
        self.handled = None;
    }

    /// Whether `release` is unproven, so that a node that runs it has to check its health and report frequently.
    pub fn is_watched(
        &self,
        assignment: &Assignment,
        files: &impl NodeFiles,
        release: ReleaseId,
    ) -> bool {
        !matches!(assignment.kind, AssignmentKind::Newest | AssignmentKind::Held)
            && files.is_newer(release, assignment.stable.id())
    }

    /// Whether `current` was installed without a trial, because the mail server was unhealthy, and there is a release to
    /// return to.
    pub fn is_untried(&self, current: ReleaseId) -> bool {
        self.was_unhealthy
            && !self.is_recovering
            && self.installed == Some(current)
            && self.last_stable.is_some_and(|stable| stable != current)
    }

    /// The release whose failure `release` would repeat, because it has the same change. The result of installing or
    /// adopting `release` is then [`super::ActionResult::Rejected`]. The node must have fetched it.
    pub fn repeated_failure(
        &self,
        assignment: &Assignment,
        files: &impl NodeFiles,
        release: ReleaseId,
    ) -> Option<ReleaseId> {
        let unretried =
            self.failed_changes.iter().filter(|change| change.attempt >= assignment.attempt);
        let repeated = unretried
            .rev()
            .find(|change| files.keeps_change(release, change.before, change.after))?;
        // Rejecting files that have worked here could leave the node without a way back.
        (!self.has_worked(files, release)).then_some(repeated.after)
    }

    /// Whether `release` has files that this node has accepted and that have not failed since. If its check rejects them
    /// now, the cause is local, so a revert to them is [`super::ActionResult::Blocked`].
    pub fn has_worked(&self, files: &impl NodeFiles, release: ReleaseId) -> bool {
        [self.installed, self.last_stable].into_iter().flatten().any(|accepted| {
            let has_failed = self.failures.iter().any(|failed| failed.release == accepted);
            !has_failed && files.has_same_files(accepted, release)
        })
    }

    /// Whether changing to `release` is an update to files that have not worked on this node, rather than a revert.
    pub(super) fn is_new(&self, files: &impl NodeFiles, release: ReleaseId) -> bool {
        !is_older(files, release, self.installed.unwrap_or(files.current()))
            && ![self.installed, self.last_stable].contains(&Some(release))
            && !self.has_worked(files, release)
    }

    /// Whether an unsuccessful trial has left the mail server unhealthy, so that the new `release` would get no trial.
    pub(super) fn must_recover_before(&self, files: &impl NodeFiles, release: ReleaseId) -> bool {
        self.is_unhealthy_since_trial() && self.is_new(files, release)
    }

    pub(super) fn is_unhealthy_since_trial(&self) -> bool {
        self.unsuccessful_trial.is_some() && self.health == NodeHealth::Unhealthy
    }

    /// Whether the node has been told to leave its files, and `release` has the stable ones that it ran before.
    pub fn is_way_back(&self, files: &impl NodeFiles, release: ReleaseId) -> bool {
        self.withdrawn.is_some()
            && self.last_stable.is_some_and(|stable| files.has_same_files(stable, release))
    }

    /// The release that the mail server ran last, unless a stop or an undo may be about it. `last_stable` can be much
    /// older, because a release may become stable only after the node has moved on to the next.
    pub(super) fn installed_unless_reverting(&self) -> Option<ReleaseId> {
        let is_told_to_revert = self.withdrawn.is_some() || self.is_undoing;
        self.installed.filter(|_| !is_told_to_revert)
    }

    /// Whether the mail server may load `release` without the node's check. A revert to the very files that have passed
    /// must not depend on it, because the bad release may have taken away the network, disk space or mail server that it
    /// needs. `has_new_edits` is called only during a revert.
    pub fn may_skip_check(
        &self,
        files: &impl NodeFiles,
        release: ReleaseId,
        has_new_edits: impl FnOnce() -> bool,
    ) -> bool {
        let may_run_failed_release = self.reload_pending && !self.failures.is_empty();
        let is_revert = self.is_recovering || may_run_failed_release;
        is_revert && self.has_worked(files, release) && !has_new_edits()
    }

    /// Whether the trial of `release`, or of another release with the same change, has been interrupted before.
    pub(super) fn was_interrupted(&self, files: &impl NodeFiles, release: ReleaseId) -> bool {
        self.interrupted.iter().any(|&interrupted| {
            interrupted == release
                || self.installed.is_some_and(|before| {
                    files.is_newer(interrupted, before)
                        && files.keeps_change(release, before, interrupted)
                })
        })
    }

    /// Whether the mail server has not recovered from the interrupted trial of a candidate that `release` builds on.
    pub(super) fn is_down_since_trial(
        &self,
        files: &impl NodeFiles,
        assignment: &Assignment,
        release: ReleaseId,
    ) -> bool {
        let is_predecessor = |interrupted: &ReleaseId| {
            self.is_watched(assignment, files, *interrupted)
                && files.is_newer(release, *interrupted)
        };
        (self.is_recovering || self.has_given_up) && self.interrupted.iter().any(is_predecessor)
    }

    /// The releases that the node must not try again. The retry of a rollout does not apply to a held node.
    pub(super) fn unretried_failures(
        &self,
        assignment: &Assignment,
    ) -> impl Iterator<Item = ReleaseId> {
        let is_retried = |failed: &FailedRelease| {
            failed.attempt < assignment.attempt && assignment.kind != AssignmentKind::Held
        };
        let failures = self.failures.iter().chain(&self.past_failures);
        failures.filter(move |failed| !is_retried(failed)).map(|failed| failed.release)
    }

    /// The node's report. It must not be sent during a run.
    pub fn report(
        &self,
        current: ReleaseId,
        has_mail_server: bool,
        updates: UpdateMethod,
    ) -> AgentReport {
        let loaded = if has_mail_server && self.reload_pending { None } else { self.installed };
        let is_loaded = loaded == Some(current);
        // Good health with other files must not confirm `current`. Without a mail server, passing the check is enough.
        let health = if !has_mail_server {
            if is_loaded { NodeHealth::Healthy } else { NodeHealth::Unknown }
        } else if is_loaded || self.health == NodeHealth::Unhealthy {
            self.health
        } else {
            NodeHealth::Unknown
        };
        // The release to revert to may have failed afterwards, which must not hide this failure from the rollout.
        let assigned = self.handled.map(|handled| handled.release);
        let failed = self.failures.iter().find(|failed| Some(failed.release) == assigned);
        AgentReport {
            handled: self.handled,
            current,
            loaded,
            health,
            was_unhealthy: self.was_unhealthy && self.installed == Some(current),
            failed: failed.or(self.refused_past_failure()).or(self.failures.last()).copied(),
            has_mail_server,
            is_manager: false,
            updates,
        }
    }

    /// The earlier failure for which the node has refused its last assignment. Without it in the report, the node would
    /// drop out of the rollout, and a release that every node refuses would become stable.
    fn refused_past_failure(&self) -> Option<&FailedRelease> {
        let handled = self.handled.filter(|handled| handled.obstacle.is_none())?;
        let refused = self.past_failures.iter().find(|failed| failed.release == handled.release)?;
        // A report names one failure, and a later one may be that of a candidate that is still rolling out.
        let is_latest = self.failures.iter().all(|failed| failed.generation <= refused.generation);
        (is_latest && refused.attempt >= self.attempt).then_some(refused)
    }

    /// Notes what the node has to leave, now that a stop or an undo has reached it.
    pub(super) fn withdraw_unproven(
        &mut self,
        files: &impl NodeFiles,
        assignment: &Assignment,
        has_mail_server: bool,
    ) {
        self.reverted_at = assignment.reverted_at;
        let current = files.current();
        let stable = assignment.stable.id();

        // Without waves, a node takes every release for stable until now.
        self.last_stable.take_if(|release| files.is_newer(*release, stable));

        let allowed = [Some(assignment.release.id()), Some(stable), self.last_stable];
        let must_leave = |release: &ReleaseId| !allowed.contains(&Some(*release));
        // After a local commit, the mail server runs other files than the checked-out ones, and has to leave those too.
        let unloads =
            self.installed.filter(must_leave).is_some_and(|installed| installed != current);
        self.reload_pending |= unloads && has_mail_server;
        self.withdrawn = Some(current).filter(must_leave);

        self.is_undoing = true;
        let leaves_files = self.withdrawn.is_some()
            || !files.has_same_files(self.installed.unwrap_or(current), assignment.release.id());
        self.is_recovering |= leaves_files;
    }

    /// Whether an undo to `release` brings back earlier values of options that need a restart. A new value that arrives
    /// together with an undo does not count, because all nodes would restart at once.
    pub(super) fn restores_options(&self, files: &impl NodeFiles, release: ReleaseId) -> bool {
        self.is_undoing && self.has_earlier_options(files, release)
    }

    /// Like [`Self::restores_options`], for an older release to which the node returns without being told to.
    pub(super) fn reverts_options(&self, files: &impl NodeFiles, release: ReleaseId) -> bool {
        self.installed.is_some_and(|left| is_older(files, release, left))
            && self.has_earlier_options(files, release)
    }

    fn has_earlier_options(&self, files: &impl NodeFiles, release: ReleaseId) -> bool {
        self.installed.is_some_and(|left| files.may_need_restart(left, release))
            && self.earlier_options.iter().any(|earlier| !files.may_need_restart(*earlier, release))
    }

    /// Remembers the installed release if `release` changes an option that needs a restart, so that a later undo of
    /// that change is recognized. Must be called before `release` becomes the installed one.
    pub(super) fn note_restart_options(&mut self, files: &impl NodeFiles, release: ReleaseId) {
        self.may_have_restarted |= self.restores_options(files, release);
        if let Some(left) = self.installed
            && files.may_need_restart(left, release)
        {
            self.earlier_options.push(left);
        }
        keep_last(&mut self.earlier_options, MAX_EARLIER_OPTIONS);
    }

    /// Makes the installed release the one to revert to, if it is stable and the mail server is healthy.
    pub(super) fn remember_if_stable(&mut self, assignment: &Assignment) {
        if self.installed == Some(assignment.stable.id()) && self.health == NodeHealth::Healthy {
            self.last_stable = self.installed;
            self.last_resort = None;
        }
    }

    /// Records the start of a trial. Assumes the worst, because this is what the next run finds if the node crashes
    /// during the trial.
    pub(super) fn begin_trial(&mut self, release: ReleaseId) {
        // If the first trial has failed, nothing is installed, and the node knows no better files than those.
        let failed = self.unsuccessful_trial.filter(|tried| !self.interrupted.contains(tried));
        self.before_trial = self.installed.or(self.before_trial).or(failed);
        self.trial = Some(release);
        self.reload_pending = true;
    }

    /// Notes that the trial of `release` has failed or was interrupted. The health check before it no longer counts.
    pub(super) fn note_unsuccessful_trial(&mut self, release: ReleaseId) {
        self.unsuccessful_trial = Some(release);
        // A trial starts from a healthy mail server, so an earlier outage does not explain the harm.
        self.was_unhealthy = false;
        self.health = NodeHealth::Unknown;
    }

    /// Makes the release from before the last trial the way back. It may have been stopped, or may have failed
    /// earlier, but the mail server was healthy with it.
    pub(super) fn use_last_resort(&mut self) {
        let Some(release) = self.before_trial else { return };
        self.clear_failures_of(release);
        self.withdrawn.take_if(|withdrawn| *withdrawn == release);
        self.last_stable = Some(release);
        self.last_resort = Some(release);
    }

    /// Drops every record that `release` has failed or was interrupted.
    pub fn clear_failures_of(&mut self, release: ReleaseId) {
        self.interrupted.retain(|interrupted| *interrupted != release);
        self.failures.retain(|failed| failed.release != release);
        self.past_failures.retain(|failed| failed.release != release);
        self.failed_changes.retain(|change| change.after != release);
    }

    /// Stops reporting the failures of releases that the current one has replaced.
    pub(super) fn archive_resolved_failures(
        &mut self,
        files: &impl NodeFiles,
        assignment: &Assignment,
    ) {
        let current = files.current();
        let newest = assignment.newest.map(|newest| newest.id());
        // A fallback resolves nothing, although after a restore it can be newer than the release that failed.
        if current != assignment.release.id() && Some(current) != newest {
            return;
        }
        // The test is "not newer" instead of "older", because a local commit or one that a restore has lost never
        // becomes an ancestor of the current release. Its failure would be reported forever.
        let is_resolved = |failed: &mut FailedRelease| {
            failed.release != current && !files.is_newer(failed.release, current)
        };
        self.past_failures.extend(self.failures.extract_if(.., is_resolved));
        keep_last(&mut self.past_failures, MAX_FAILURES);
    }
}

/// Whether `release` is behind `other` in one repository, and ahead of it in neither.
fn is_older(files: &impl NodeFiles, release: ReleaseId, other: ReleaseId) -> bool {
    files.is_newer(other, release) && !files.is_newer(release, other)
}
