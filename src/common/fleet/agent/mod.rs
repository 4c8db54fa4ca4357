//! The state machine of a node's agent: what a node does about its assignment.
//!
//! An update is a loop. The caller asks [`AgentRun::next`] for an action, stores the [`AgentMemory`], carries out the
//! action, and passes the result to [`AgentRun::finish`]. Because the memory is stored before each action, the next
//! run can tell that a trial was interrupted.
//!
//! A *trial* has the mail server load a release, and keeps that only if the mail server is then healthy. A release
//! is *checked out* when its files are in place, and *installed* once it has passed the node's check and was handed
//! to the mail server. A *recovery* leaves files that may have harmed the mail server. If a plain revert is not
//! enough, it takes stronger *measures*: it sets local edits aside, or restarts the mail server.

mod action;
mod decide;
mod memory;

use ecconfigd_api::{
    Assignment, AssignmentKind, FailedRelease, HandledAssignment, NodeHealth, Obstacle, Release,
    ReleaseId,
};

use crate::keep_last;

pub use action::{ActionResult, AgentAction, AgentOutcome};
pub use memory::{AgentMemory, FailedChange, SeenAssignment};

/// Maximum number of failed releases that a node remembers. Every commit on top of a bad change adds one.
const MAX_FAILURES: usize = 100;
/// In how many runs a node tries to bring its mail server back after a revert. It then leaves that to a person.
const MAX_RECOVERY_RUNS: u8 = 3;
/// [`FailedRelease::attempt`] of a stable release. `eccfg rollout retry` is about a candidate, and does not retry it.
const EVERY_ATTEMPT: u32 = u32::MAX;

/// The release that a new node checks out. A candidate would get no trial from other files, and the node could not
/// prepare its revert.
pub fn first_release(assignment: &Assignment) -> Release {
    if assignment.kind == AssignmentKind::Held { assignment.release } else { assignment.stable }
}

/// The node's working copy, as the caller finds it before each action.
pub trait NodeFiles {
    /// The checked-out release.
    fn current(&self) -> ReleaseId;

    /// Whether `release` has a commit that is a proper descendant of the corresponding commit of `other`. False for
    /// commits that the node does not have.
    fn is_newer(&self, release: ReleaseId, other: ReleaseId) -> bool;

    /// Whether two releases have the same files, apart from the settings in `global`. False for commits that the node
    /// does not have.
    fn has_same_files(&self, release: ReleaseId, other: ReleaseId) -> bool;

    /// Whether an option that a reload does not apply may differ between two releases.
    fn may_need_restart(&self, before: ReleaseId, after: ReleaseId) -> bool;

    /// Whether files differ between `before` and `after`, and all of them are in `release` as they are in `after`. False
    /// for commits that the node does not have.
    fn keeps_change(&self, release: ReleaseId, before: ReleaseId, after: ReleaseId) -> bool;
}

/// How an update was requested.
#[derive(Clone, Copy, Debug, Default)]
pub struct AgentRequest {
    /// Whether updates reload a mail server.
    pub has_mail_server: bool,
    /// Whether the node has a command to restart it.
    pub can_restart: bool,
    /// Whether the mail server has a configuration of its own, which the caller restores if a trial fails before any
    /// release is installed.
    pub can_restore: bool,
    /// Whether a majority of the servers has confirmed that the assignment is current, or the user allows an older one.
    pub is_confirmed: bool,
    /// `eccfg pull --retry`: whether to try failed releases again.
    pub retries: bool,
    /// Whether the assignment is the last one that the node has stored. It may be out of date, so the node only checks
    /// its health and reverts.
    pub is_offline: bool,
}

/// The assignment is older than one that the node has seen or than its own commit, or from another epoch. The node
/// should try other servers, and finally ask for a confirmed assignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StaleAssignment;

/// One update of a node.
#[derive(Debug)]
pub struct AgentRun {
    assignment: Assignment,
    request: AgentRequest,
    /// The result of a health check since the last reload.
    is_healthy: Option<bool>,
    /// Whether a reload of the current files has failed in this run.
    has_reload_failed: bool,
    /// The releases that could not be applied in this run.
    blocked: Vec<ReleaseId>,
    /// The measures of a recovery that this run has taken since its last failed trial.
    measures: Vec<AgentAction>,
    /// The checked-out release before the next action.
    checked_out: ReleaseId,
}

impl AgentRun {
    /// Starts an update. If `assignment` has [`Assignment::newest`], the node goes on to that release. The caller must
    /// have restored the previous files of an interrupted [`AgentAction::Install`].
    ///
    /// # Errors
    /// [`StaleAssignment`], in which case the memory is unchanged.
    pub fn start(
        memory: &mut AgentMemory,
        files: &impl NodeFiles,
        subcluster: &str,
        assignment: Assignment,
        request: AgentRequest,
    ) -> Result<Self, StaleAssignment> {
        let Assignment { epoch, generation, .. } = assignment;
        let seen = memory.seen.as_ref().filter(|seen| seen.subcluster == subcluster);
        let has_changed_subcluster = seen.is_none() && memory.seen.is_some();
        let current = files.current();
        let release = assignment.release.id();
        // The node's own commit may not have reached this server, or its planner.
        let is_behind = !request.is_offline
            && assignment.kind == AssignmentKind::Newest
            && files.is_newer(current, release);
        // An older assignment means a restore from backup, but only if it is confirmed. Otherwise it may come from a
        // server that lags behind, and could bring back a stopped release.
        let is_restored =
            seen.is_some_and(|seen| seen.epoch != epoch || generation < seen.generation);
        if (is_restored || is_behind) && !request.is_confirmed {
            return Err(StaleAssignment);
        }

        if request.has_mail_server {
            memory.note_mail_server(request.can_restore);
        }
        if is_restored || has_changed_subcluster {
            memory.reset_counters(assignment.attempt);
        }
        // A retry does not apply to a held node.
        if assignment.kind != AssignmentKind::Held {
            memory.attempt = assignment.attempt;
        }
        memory.seen = Some(SeenAssignment { subcluster: subcluster.to_owned(), epoch, generation });
        // The order to revert stands until it has been carried out, even if there is a local commit in the meantime.
        let must_revert = assignment.reverted_at > memory.reverted_at || memory.withdrawn.is_some();
        if is_restored || (must_revert && assignment.kind != AssignmentKind::Held) {
            memory.withdraw_unproven(files, &assignment, request.has_mail_server);
        }
        // The next candidate can arrive with the news that the previous one is stable.
        memory.remember_if_stable(&assignment);
        if request.retries {
            memory.failures.clear();
            memory.past_failures.clear();
            memory.interrupted.clear();
            memory.failed_changes.clear();
        }

        let run = Self {
            assignment,
            request,
            is_healthy: None,
            has_reload_failed: false,
            blocked: Vec::new(),
            measures: Vec::new(),
            checked_out: current,
        };
        if let Some(release) = memory.trial.take() {
            run.record_interruption(memory, files, release);
        }
        Ok(run)
    }

    /// Records that an earlier run ended in the middle of the trial of `release`. One crash during a trial may be a
    /// coincidence. A second one is a failure, or the release could take the node down after every reboot.
    fn record_interruption(
        &self,
        memory: &mut AgentMemory,
        files: &impl NodeFiles,
        release: ReleaseId,
    ) {
        memory.reload_pending = true;
        memory.is_recovering = true;
        memory.note_unsuccessful_trial(release);
        if memory.was_interrupted(files, release) {
            self.record_mail_server_failure(memory, release);
        } else {
            memory.interrupted.push(release);
            keep_last(&mut memory.interrupted, MAX_FAILURES);
        }
    }

    /// Decides the next action, and notes its start in the memory.
    pub fn next(&self, memory: &mut AgentMemory, files: &impl NodeFiles) -> AgentAction {
        let action = self.decide(memory, files);
        let current = files.current();
        match action {
            AgentAction::Install { release, is_trial: true, .. } => {
                // A run can revert to the stable release and go on to the next candidate.
                memory.remember_if_stable(&self.assignment);
                memory.begin_trial(release);
            }
            AgentAction::Adopt { is_trial: true, .. } => memory.begin_trial(current),
            // A crash after the swap must not leave the mail server on the previous files.
            AgentAction::Install { .. } | AgentAction::Force(_) | AgentAction::TryWithoutEdits => {
                memory.reload_pending |= self.request.has_mail_server
            }
            AgentAction::Done(outcome) => self.conclude(memory, files, outcome),
            _ => {}
        }
        action
    }

    /// Records the result of an action. `before` is the memory from before [`Self::next`] returned the action.
    pub fn finish(
        &mut self,
        memory: &mut AgentMemory,
        before: &AgentMemory,
        files: &impl NodeFiles,
        action: AgentAction,
        result: ActionResult,
    ) {
        let current = files.current();
        let succeeded = result == ActionResult::Succeeded;
        let previous = std::mem::replace(&mut self.checked_out, current);
        // The actions that install a release share the code below. All others return here.
        let (release, is_trial) = match action {
            AgentAction::CheckHealth => {
                if result == ActionResult::Rejected {
                    memory.was_unhealthy = false;
                    self.record_mail_server_failure(memory, current);
                }
                self.record_health(memory, files, succeeded);
                self.use_last_resort_if_stranded(memory, files);
                return;
            }
            AgentAction::Reload { .. } => return self.record_reload(memory, succeeded),
            AgentAction::Restart | AgentAction::TryWithoutEdits => {
                memory.reload_pending = before.reload_pending;
                return self.record_recovery_measure(memory, action, result);
            }
            AgentAction::Force(release) => {
                self.measures.push(action);
                if result != ActionResult::Blocked {
                    self.blocked.clear();
                }
                (release, false)
            }
            AgentAction::Done(_) => return,
            AgentAction::Install { release, is_trial, .. } => (release, is_trial),
            AgentAction::Adopt { is_trial, .. } => (current, is_trial),
        };

        // `next` has set these in case of a crash. Now the result decides.
        memory.trial = None;
        memory.reload_pending = before.reload_pending;
        match result {
            ActionResult::Installed { needs_reload } => {
                // `needs_reload` compares with the previous files, which the mail server may never have loaded.
                let skipped_previous =
                    self.request.has_mail_server && before.installed != Some(previous);
                memory.reload_pending =
                    !is_trial && (needs_reload || skipped_previous || before.reload_pending);
                self.record_installation(memory, before, files, release, is_trial);
            }
            ActionResult::Failed => {
                self.record_mail_server_failure(memory, release);
                // The trial has changed the mail server's state, so what this run knew about it is out of date.
                self.measures.clear();
                memory.note_unsuccessful_trial(release);
                self.is_healthy = None;
                self.has_reload_failed = false;
                self.keep_candidate_if_last_resort(memory, files, release);
                self.use_last_resort_if_stranded(memory, files);
            }
            ActionResult::Rejected => {
                self.record_failure(memory, release);
                // A rejected release that stays checked out is a local commit. Leaving it takes a reload, which
                // also loads any uncommitted edits, and those may harm the mail server.
                memory.is_recovering |= is_trial && release == current;
                self.use_last_resort_if_stranded(memory, files);
            }
            // These actions never return `Succeeded`.
            ActionResult::Blocked | ActionResult::Succeeded => self.blocked.push(release),
        }
    }

    /// Makes the release that the node was told to leave its way back, if its last stable files have just `failed` to
    /// start. Nothing else keeps the mail flowing then.
    fn keep_candidate_if_last_resort(
        &self,
        memory: &mut AgentMemory,
        files: &impl NodeFiles,
        failed: ReleaseId,
    ) {
        let current = Some(files.current());
        let has_restarted = self.request.can_restart && memory.may_have_restarted;
        let is_ruled_out =
            |stable| stable == failed || has_restarted && files.has_same_files(stable, failed);
        if memory.withdrawn == current
            && memory.installed == current
            && memory.last_stable.is_some_and(is_ruled_out)
        {
            memory.use_last_resort();
        } else if memory.last_stable == current && memory.restores_options(files, failed) {
            // The undone release had become stable, so it is the way back already.
            memory.last_resort = current;
        }
    }

    /// Makes the release from before the last trial the way back, if the node needs one and has no other.
    fn use_last_resort_if_stranded(&self, memory: &mut AgentMemory, files: &impl NodeFiles) {
        let Some(previous) = memory.before_trial else { return };
        let Some(loaded) = memory.unsuccessful_trial.or(memory.installed) else { return };
        if loaded == previous || self.runs_own_configuration(memory) {
            return;
        }
        // A crash may be a coincidence, which is no reason to give stopped files to a healthy mail server.
        let is_harmed = memory.is_unhealthy_since_trial() || self.has_failed(memory, loaded);
        let is_proven = memory.installed_unless_reverting() == Some(previous)
            && self.is_usable(memory, previous)
            && !files.is_newer(previous, self.assignment.stable.id());
        if (is_harmed || is_proven) && self.is_stranded(memory, files) {
            memory.use_last_resort();
        }
    }

    /// Ends a run that cannot continue, for example because the node's own settings are invalid.
    pub fn abandon(&self, memory: &mut AgentMemory, files: &impl NodeFiles) {
        memory.health = NodeHealth::Unknown;
        // The checked-out files may have conflict markers, so they are not a release to return to.
        let last_stable = memory.last_stable;
        let last_resort = memory.last_resort;
        self.conclude(memory, files, AgentOutcome::Blocked(self.assignment.release.id()));
        memory.last_stable = last_stable;
        memory.last_resort = last_resort;
    }

    /// Records the result of `Reload`. After a failure, the reload stays pending for the next run.
    fn record_reload(&mut self, memory: &mut AgentMemory, succeeded: bool) {
        memory.reload_pending = !succeeded;
        memory.unsuccessful_trial = None;
        self.has_reload_failed = !succeeded;
        if succeeded {
            // The last health check was about the previous files.
            self.is_healthy = None;
            memory.health = NodeHealth::Unknown;
        } else {
            self.is_healthy = Some(false);
            memory.health = NodeHealth::Unhealthy;
        }
    }

    /// Makes `release` the installed one, now that it has passed the check and any trial. `before` is the memory
    /// from before the action.
    fn record_installation(
        &mut self,
        memory: &mut AgentMemory,
        before: &AgentMemory,
        files: &impl NodeFiles,
        release: ReleaseId,
        is_trial: bool,
    ) {
        // A fallback that was blocked on the way here is no longer needed.
        if release == self.assignment.release.id() {
            self.blocked.clear();
        }
        // A mail server that was already down on these files has been stopped for other reasons.
        if before.was_unhealthy
            && before.last_stable.is_some_and(|stable| files.has_same_files(stable, release))
        {
            memory.is_recovering = false;
        }
        let has_new_files =
            || before.installed.is_none_or(|old| !files.has_same_files(old, release));
        memory.is_recovering |= memory.has_given_up && !is_trial && has_new_files();
        // A retreat starts without a health check, so the result may be from an earlier run.
        memory.was_unhealthy = !is_trial
            && memory.health == NodeHealth::Unhealthy
            && !memory.is_down_since_trial(files, &self.assignment, release);

        // The mail server may start with these files, although it did not with the previous ones.
        if before.installed != Some(release) {
            self.measures.retain(|measure| *measure != AgentAction::Restart);
        }
        memory.note_restart_options(files, release);
        memory.recovery_runs = 0;
        memory.awaits_mail_server |= !self.request.has_mail_server && memory.installed.is_none();
        memory.installed = Some(release);
        memory.withdrawn = None;
        memory.unsuccessful_trial = None;
        memory.before_trial.take_if(|_| !is_trial);
        memory.clear_failures_of(release);
        // Returning to an older release does not resolve a failure.
        if is_trial || !self.request.has_mail_server {
            memory.archive_resolved_failures(files, &self.assignment);
        }

        // Only a trial includes a health check.
        self.is_healthy = is_trial.then_some(true);
        self.has_reload_failed = false;
        memory.health = if is_trial { NodeHealth::Healthy } else { NodeHealth::Unknown };
    }

    /// Records that `release` has failed on this node, so that it is reported and not installed again until a
    /// retry.
    fn record_failure(&self, memory: &mut AgentMemory, release: ReleaseId) {
        let Assignment { attempt, generation, stable, kind, .. } = self.assignment;
        // Without waves, every release is called stable, and a retry must still reach it.
        let is_stable = release == stable.id() && kind != AssignmentKind::Newest;
        let attempt = if is_stable { EVERY_ATTEMPT } else { attempt };
        memory.clear_failures_of(release);
        memory.before_trial.take_if(|previous| *previous == release);
        memory.failures.push(FailedRelease { release, attempt, generation });
        keep_last(&mut memory.failures, MAX_FAILURES);
    }

    /// Records that the mail server has failed with `release`, and starts a recovery. Also records the change from
    /// the last release that worked, so that later releases with the same change do not harm the mail server again.
    fn record_mail_server_failure(&self, memory: &mut AgentMemory, release: ReleaseId) {
        self.record_failure(memory, release);
        memory.reload_pending = true;
        memory.is_recovering = true;
        memory.recovery_runs = 0;
        let worked =
            memory.installed.filter(|installed| *installed != release).or(memory.last_stable);
        if let Some(before) = worked
            && !self.runs_own_configuration(memory)
        {
            let changes = &mut memory.failed_changes;
            changes.push(FailedChange { before, after: release, attempt: self.assignment.attempt });
            keep_last(changes, MAX_FAILURES);
        }
    }

    /// Records the result of `CheckHealth`. If the mail server turns unhealthy on a release that is not stable yet,
    /// that release has failed.
    fn record_health(
        &mut self,
        memory: &mut AgentMemory,
        files: &impl NodeFiles,
        is_healthy: bool,
    ) {
        let is_unproven =
            |installed: &ReleaseId| memory.is_watched(&self.assignment, files, *installed);
        let is_loaded = !memory.reload_pending && memory.installed == Some(files.current());
        let was_healthy = memory.health == NodeHealth::Healthy && !memory.was_unhealthy;
        if let Some(installed) = memory.installed.filter(is_unproven)
            && was_healthy
            && !is_healthy
        {
            self.record_mail_server_failure(memory, installed);
        } else if is_healthy && is_loaded && self.is_usable(memory, files.current()) {
            memory.archive_resolved_failures(files, &self.assignment);
        }

        memory.health = if is_healthy { NodeHealth::Healthy } else { NodeHealth::Unhealthy };
        self.is_healthy = Some(is_healthy);
        // The node counts in rollouts again, so that a fix for an outage can pass its waves.
        if is_healthy && is_loaded {
            memory.was_unhealthy = false;
        }
    }

    /// Records the result of `Restart` or `TryWithoutEdits`, which try to bring back a mail server that is still
    /// unhealthy after a revert. `Blocked` means that the measure was not taken.
    fn record_recovery_measure(
        &mut self,
        memory: &mut AgentMemory,
        action: AgentAction,
        result: ActionResult,
    ) {
        self.measures.push(action);
        if result != ActionResult::Blocked {
            // Either measure may have restarted the mail server. If the files are not stable, leaving them may then
            // take another restart.
            memory.may_have_restarted = true;
        }

        match result {
            // The measure has worked, so the mail server runs the files that are in place.
            ActionResult::Succeeded | ActionResult::Installed { .. } => {
                memory.reload_pending = false;
                self.has_reload_failed = false;
            }
            // The attempt may have changed the files, so the mail server may not be running those now in place.
            // It has to reload, even if an earlier reload in this run has failed.
            ActionResult::Failed if action == AgentAction::TryWithoutEdits => {
                memory.reload_pending = true;
                self.has_reload_failed = false;
            }
            ActionResult::Failed | ActionResult::Rejected | ActionResult::Blocked => {}
        }

        // Only `TryWithoutEdits` has this result. The change that failed last is no longer blamed then, so that later
        // releases with the same change get a trial.
        let were_edits_at_fault = matches!(result, ActionResult::Installed { .. });
        if were_edits_at_fault && let Some(failed) = memory.failures.last() {
            memory.failed_changes.retain(|change| change.after != failed.release);
        }

        // The run checks the health again, unless a failed reload still makes the mail server count as unhealthy.
        if !self.has_reload_failed {
            self.is_healthy = None;
        }
    }

    /// Ends a run: notes whether a recovery goes on, what to report, and which release to return to in the future.
    fn conclude(&self, memory: &mut AgentMemory, files: &impl NodeFiles, outcome: AgentOutcome) {
        let current = files.current();
        self.advance_recovery(memory, current, outcome);
        // An offline run has not tried to follow the assignment, so it must not report it as handled.
        if !self.request.is_offline {
            self.record_handled(memory, current, outcome);
            self.record_last_stable(memory, files);
        }
    }

    /// Ends a recovery that has succeeded or has used up its runs. Otherwise counts this run.
    fn advance_recovery(
        &self,
        memory: &mut AgentMemory,
        current: ReleaseId,
        outcome: AgentOutcome,
    ) {
        let is_blocked = matches!(outcome, AgentOutcome::Blocked(_));
        let is_healthy = self.is_healthy == Some(true) || !self.request.has_mail_server;
        let is_well = is_healthy && !self.must_leave(memory, current);
        let runs = memory.recovery_runs.saturating_add(1);
        // A blocked revert is never given up, because the bad files are still in place.
        let gives_up = !is_blocked && runs >= MAX_RECOVERY_RUNS;
        memory.has_given_up =
            !is_healthy && (memory.has_given_up || memory.is_recovering && gives_up);
        if is_well || gives_up {
            memory.is_recovering = false;
        }
        memory.recovery_runs = if memory.is_recovering { runs.min(MAX_RECOVERY_RUNS) } else { 0 };
    }

    /// Records for the report that the node has acted on its assignment, and what kept it from the assigned release.
    fn record_handled(&self, memory: &mut AgentMemory, current: ReleaseId, outcome: AgentOutcome) {
        let Assignment { epoch, generation, release, .. } = self.assignment;
        let obstacle = match outcome {
            AgentOutcome::Blocked(blocked) if blocked == release.id() => Some(Obstacle::Blocked),
            AgentOutcome::Ahead => Some(Obstacle::Ahead),
            AgentOutcome::Current if current != release.id() => Some(Obstacle::Ahead),
            _ => None,
        };
        memory.handled =
            Some(HandledAssignment { epoch, generation, release: release.id(), obstacle });
        if !matches!(outcome, AgentOutcome::Blocked(_)) {
            memory.is_undoing = false;
        }
    }

    /// Makes the current release the one that later reverts return to, if it is stable and installed, and has not failed.
    fn record_last_stable(&self, memory: &mut AgentMemory, files: &impl NodeFiles) {
        let current = files.current();
        let stable = self.assignment.stable;

        // A release that is stable elsewhere may yet fail here, once the mail server is up.
        let is_suspect = self.is_healthy == Some(false);
        let is_loaded = memory.installed == Some(current) && !is_suspect;
        if current == stable.id() && is_loaded && !self.has_failed(memory, current) {
            memory.last_stable = Some(current);
            memory.last_resort = None;
        }
        // The mail server runs a stable release, so there is no restart left to undo.
        let is_stable = memory.last_stable == Some(current)
            && memory.last_resort != Some(current)
            && !memory.is_watched(&self.assignment, files, current);
        if is_stable && is_loaded && !memory.reload_pending {
            memory.may_have_restarted = false;
        }
    }
}

#[cfg(test)]
mod tests {
    use ecconfigd_api::{NumberedCommit, UpdateMethod};
    use ecconfigd_git::protocol::Id;

    use super::*;

    const HEALTHY: (AgentAction, ActionResult) =
        (AgentAction::CheckHealth, ActionResult::Succeeded);

    /// A working copy with a linear history.
    struct CheckedOut(ReleaseId);

    impl NodeFiles for CheckedOut {
        fn current(&self) -> ReleaseId {
            self.0
        }

        fn is_newer(&self, release: ReleaseId, other: ReleaseId) -> bool {
            release.own > other.own
        }

        fn has_same_files(&self, release: ReleaseId, other: ReleaseId) -> bool {
            release == other
        }

        /// Revisions have the same options if they end in the same digit.
        fn may_need_restart(&self, before: ReleaseId, after: ReleaseId) -> bool {
            before.own.as_bytes()[0] % 10 != after.own.as_bytes()[0] % 10
        }

        fn keeps_change(&self, release: ReleaseId, before: ReleaseId, after: ReleaseId) -> bool {
            release == after && before != after
        }
    }

    fn release(revision: u8) -> Release {
        let commit = Id::from_bytes([revision; 20]);
        let numbered = NumberedCommit { commit, revision: revision.into() };
        Release { own: numbered, global: numbered }
    }

    fn assignment_of(stable: Release) -> Assignment {
        Assignment {
            epoch: 0,
            generation: 1,
            release: stable,
            kind: AssignmentKind::Released,
            stable,
            reverted_at: 0,
            is_stopped: false,
            attempt: 0,
            bake: 0,
            traffic_interval: None,
            newest: None,
            settings: None,
        }
    }

    fn revert_to(release: Release) -> AgentAction {
        AgentAction::Install { release: release.id(), is_trial: false, may_restart: false }
    }

    /// Starts an update, expects these actions and gives them these results. Returns the action that follows.
    #[track_caller]
    fn update(
        memory: &mut AgentMemory,
        current: Release,
        assignment: Assignment,
        steps: &[(AgentAction, ActionResult)],
    ) -> AgentAction {
        let files = CheckedOut(current.id());
        let request =
            AgentRequest { has_mail_server: true, can_restart: true, ..AgentRequest::default() };
        let mut run = AgentRun::start(memory, &files, "default", assignment, request).unwrap();
        for (action, result) in steps {
            let before = memory.clone();
            assert_eq!(run.next(memory, &files), *action);
            run.finish(memory, &before, &files, *action, *result);
        }
        run.next(memory, &files)
    }

    #[test]
    fn stop_after_a_local_commit_returns_to_the_stable_release_without_a_server() {
        let stable = release(1).id();
        let assignment =
            Assignment { reverted_at: 1, is_stopped: true, ..assignment_of(release(1)) };
        let mut memory = AgentMemory::bootstrapped(stable, None);
        memory.installed = Some(release(2).id());
        let files = CheckedOut(release(3).id());
        let request =
            AgentRequest { has_mail_server: true, is_offline: true, ..AgentRequest::default() };

        let run = AgentRun::start(&mut memory, &files, "default", assignment, request).unwrap();

        assert_eq!(
            run.next(&mut memory, &files),
            AgentAction::Install { release: stable, is_trial: false, may_restart: false }
        );
    }

    #[test]
    fn blocked_fallback_does_not_fail_a_run_that_installs_its_assignment() {
        let fallback = release(1).id();
        let assigned = release(3);
        let mut files = CheckedOut(release(2).id());
        let mut memory = AgentMemory::bootstrapped(fallback, None);
        memory.trial = Some(assigned.id());
        let request = AgentRequest { has_mail_server: true, ..AgentRequest::default() };
        let assignment = assignment_of(assigned);
        let mut run = AgentRun::start(&mut memory, &files, "default", assignment, request).unwrap();

        let mut was_blocked = false;
        for _ in 0..10 {
            let before = memory.clone();
            let action = run.next(&mut memory, &files);
            let result = match action {
                AgentAction::Done(_) => break,
                AgentAction::Install { release, .. } if release == fallback => {
                    was_blocked = true;
                    ActionResult::Blocked
                }
                AgentAction::Install { release, .. } => {
                    files = CheckedOut(release);
                    ActionResult::Installed { needs_reload: false }
                }
                _ => ActionResult::Succeeded,
            };
            run.finish(&mut memory, &before, &files, action, result);
        }
        assert!(was_blocked);
        assert_eq!(memory.installed, Some(assigned.id()));
        assert_eq!(run.next(&mut memory, &files), AgentAction::Done(AgentOutcome::Current));
    }

    #[test]
    fn crash_at_the_end_of_a_trial_returns_to_the_previous_release_without_a_server() {
        // Revision 2 has become stable only after the node had left it.
        let previous = release(3).id();
        let candidate = release(4);
        let assignment = Assignment { release: candidate, ..assignment_of(release(2)) };
        let mut memory = AgentMemory::bootstrapped(release(1).id(), None);
        memory.installed = Some(previous);
        memory.trial = Some(candidate.id());
        let files = CheckedOut(candidate.id());
        let request =
            AgentRequest { has_mail_server: true, is_offline: true, ..AgentRequest::default() };

        let run = AgentRun::start(&mut memory, &files, "default", assignment, request).unwrap();

        assert_eq!(
            run.next(&mut memory, &files),
            AgentAction::Install { release: previous, is_trial: false, may_restart: false }
        );
    }

    /// Revision 2 has passed its trial, and the node was killed in the trial of revision 3.
    fn killed_in_second_trial() -> AgentMemory {
        let mut memory = AgentMemory::bootstrapped(release(1).id(), None);
        memory.installed = Some(release(2).id());
        memory.health = NodeHealth::Healthy;
        memory.begin_trial(release(3).id());
        memory
    }

    #[test]
    fn crash_in_the_trial_of_the_stable_release_returns_to_the_previous_one() {
        let mut memory = killed_in_second_trial();
        assert_eq!(
            update(&mut memory, release(3), assignment_of(release(3)), &[]),
            AgentAction::Install { release: release(2).id(), is_trial: false, may_restart: false }
        );
    }

    #[test]
    fn crash_in_the_trial_of_a_fix_does_not_leave_the_node_on_the_faulty_candidate() {
        let mut memory = killed_in_second_trial();
        let mut run =
            |steps: &[_]| update(&mut memory, release(2), assignment_of(release(3)), steps);
        let recovery = [
            (AgentAction::Reload { may_restart: false }, ActionResult::Failed),
            (AgentAction::Restart, ActionResult::Blocked),
            (AgentAction::TryWithoutEdits, ActionResult::Blocked),
        ];
        // After a reboot, the mail server may simply not have started yet.
        for _ in 0..MAX_RECOVERY_RUNS {
            assert_eq!(run(&recovery), AgentAction::Done(AgentOutcome::Deferred(release(3).id())));
        }
        assert_eq!(
            run(&recovery[..1]),
            AgentAction::Install { release: release(1).id(), is_trial: false, may_restart: false }
        );
    }

    #[test]
    fn failure_during_the_bake_keeps_the_stable_changes_without_a_server() {
        // Revision 2 has become stable only after the node had left it.
        let stable = release(2);
        let candidate = release(3);
        let assignment = Assignment { release: candidate, ..assignment_of(stable) };
        let mut memory = AgentMemory::bootstrapped(release(1).id(), None);
        memory.installed = Some(candidate.id());
        memory.health = NodeHealth::Healthy;
        let files = CheckedOut(candidate.id());
        let request =
            AgentRequest { has_mail_server: true, is_offline: true, ..AgentRequest::default() };
        let mut run = AgentRun::start(&mut memory, &files, "default", assignment, request).unwrap();

        let before = memory.clone();
        run.finish(&mut memory, &before, &files, AgentAction::CheckHealth, ActionResult::Failed);

        assert_eq!(
            run.next(&mut memory, &files),
            AgentAction::Install { release: stable.id(), is_trial: false, may_restart: false }
        );
    }

    #[test]
    fn restore_keeps_only_the_failures_that_nobody_has_retried() {
        for (attempt, is_remembered) in [(0, true), (1, false)] {
            let before = release(1).id();
            let after = release(2).id();
            let files = CheckedOut(before);
            let mut memory = AgentMemory::bootstrapped(before, None);
            memory.failed_changes.push(FailedChange { before, after, attempt: 0 });
            memory.past_failures.push(FailedRelease { release: after, attempt: 0, generation: 1 });
            let original = Assignment { attempt, ..assignment_of(release(1)) };
            let restored = Assignment { epoch: 1, ..assignment_of(release(2)) };
            let request = AgentRequest { is_confirmed: true, ..AgentRequest::default() };

            for assignment in [original, restored.clone()] {
                AgentRun::start(&mut memory, &files, "default", assignment, request).unwrap();
            }

            assert_eq!(memory.repeated_failure(&restored, &files, after).is_some(), is_remembered);
            assert_eq!(memory.unretried_failures(&restored).next().is_some(), is_remembered);
        }
    }

    #[test]
    fn resolved_failure_is_reported_again_when_the_node_refuses_that_release() {
        let failure = FailedRelease { release: release(2).id(), attempt: 0, generation: 1 };
        // On revision 3, the node is ahead of its assignment and has nothing to refuse.
        for (current, expected) in [(release(1), Some(failure)), (release(3), None)] {
            let mut memory = AgentMemory::bootstrapped(release(1).id(), None);
            memory.installed = Some(current.id());
            memory.past_failures.push(failure);
            let assignment = Assignment { release: release(2), ..assignment_of(release(1)) };

            update(&mut memory, current, assignment, &[HEALTHY]);

            assert_eq!(memory.report(current.id(), true, UpdateMethod::Timer).failed, expected);
        }
    }

    #[test]
    fn refused_stable_release_does_not_hide_the_later_failure_of_a_candidate() {
        let earlier = FailedRelease { release: release(2).id(), attempt: 0, generation: 1 };
        let later = FailedRelease { release: release(3).id(), attempt: 0, generation: 2 };
        let mut memory = AgentMemory::bootstrapped(release(1).id(), None);
        memory.installed = memory.last_stable;
        memory.past_failures.push(earlier);
        memory.failures.push(later);

        update(&mut memory, release(1), assignment_of(release(2)), &[HEALTHY]);

        assert_eq!(memory.report(release(1).id(), true, UpdateMethod::Timer).failed, Some(later));
    }

    #[test]
    fn undo_restarts_on_trial_and_only_for_earlier_options() {
        for (revision, may_restart) in [(11, true), (12, true), (13, false), (14, false)] {
            let current = release(3);
            let mut memory = AgentMemory::bootstrapped(current.id(), None);
            memory.installed = Some(current.id());
            memory.earlier_options = vec![release(1).id(), release(2).id()];
            let target = release(revision);
            let undo = Assignment { reverted_at: 1, ..assignment_of(target) };
            let trial = AgentAction::Install { release: target.id(), is_trial: true, may_restart };
            assert_eq!(update(&mut memory, current, undo, &[HEALTHY]), trial);
        }
    }

    #[test]
    fn node_without_a_fallback_loads_its_previous_files_after_a_failed_trial() {
        let stable = release(2);
        let mut memory = AgentMemory::default();
        let trial =
            AgentAction::Install { release: stable.id(), is_trial: true, may_restart: false };
        let unhealthy = (AgentAction::CheckHealth, ActionResult::Failed);
        let steps = [HEALTHY, (trial, ActionResult::Failed), unhealthy];
        let action = update(&mut memory, release(1), assignment_of(stable), &steps);
        assert_eq!(action, AgentAction::Adopt { is_trial: false, may_restart: false });
    }

    #[test]
    fn failed_trial_returns_to_the_installed_release_if_nothing_else_is_usable() {
        let installed = release(2);
        let local_commit = release(3);
        let assigned = release(4);
        let failure =
            |release: Release| FailedRelease { release: release.id(), attempt: 0, generation: 1 };
        let without_stable = AgentMemory { installed: Some(installed.id()), ..Default::default() };
        let with_failed_stable = AgentMemory {
            last_stable: Some(release(1).id()),
            failures: vec![failure(release(1))],
            ..without_stable.clone()
        };
        let reload = AgentAction::Reload { may_restart: false };
        let revert = revert_to(installed);

        for base in [without_stable, with_failed_stable] {
            let stopped =
                |release: Release| AgentMemory { withdrawn: Some(release.id()), ..base.clone() };
            let mut failed_earlier = base.clone();
            failed_earlier.failures.push(failure(installed));
            let cases = [
                (stopped(installed), installed, reload),
                (stopped(local_commit), local_commit, revert),
                (base.clone(), local_commit, revert),
                (failed_earlier, installed, reload),
            ];
            for (mut memory, current, expected) in cases {
                let assignment =
                    Assignment { kind: AssignmentKind::Newest, ..assignment_of(assigned) };
                let trial = AgentAction::Install {
                    release: assigned.id(),
                    is_trial: true,
                    may_restart: false,
                };
                let steps = [HEALTHY, (trial, ActionResult::Failed)];

                assert_eq!(update(&mut memory, current, assignment, &steps), expected);
                let report = memory.report(current.id(), true, UpdateMethod::Timer);
                assert_eq!(report.failed, Some(failure(assigned)));
            }
        }
    }

    #[test]
    fn interrupted_trial_returns_to_a_stopped_release_only_if_the_mail_server_is_unhealthy() {
        let stopped = release(2);
        let assigned = release(3);
        let assignment = Assignment { kind: AssignmentKind::Newest, ..assignment_of(assigned) };
        let reload = AgentAction::Reload { may_restart: false };
        let trial =
            AgentAction::Install { release: assigned.id(), is_trial: true, may_restart: false };
        // A second interruption is a failure, whatever the health.
        let cases = [
            (vec![], ActionResult::Succeeded, trial),
            (vec![], ActionResult::Failed, reload),
            (vec![assigned.id()], ActionResult::Succeeded, reload),
        ];
        for (interrupted, health, expected) in cases {
            let mut memory = AgentMemory {
                installed: Some(stopped.id()),
                before_trial: Some(stopped.id()),
                withdrawn: Some(stopped.id()),
                trial: Some(assigned.id()),
                interrupted,
                ..AgentMemory::default()
            };
            let steps = [(AgentAction::CheckHealth, health)];

            assert_eq!(update(&mut memory, stopped, assignment.clone(), &steps), expected);
        }
    }

    #[test]
    fn stable_release_that_has_failed_does_not_replace_a_candidate_that_works() {
        let stable = release(1);
        let wave_of = |revision| Assignment { release: release(revision), ..assignment_of(stable) };
        let adopt = AgentAction::Adopt { is_trial: true, may_restart: false };
        let passes = [HEALTHY, (adopt, ActionResult::Installed { needs_reload: false })];
        let mut memory = AgentMemory::bootstrapped(stable.id(), None);
        update(
            &mut memory,
            stable,
            assignment_of(stable),
            &[HEALTHY, (adopt, ActionResult::Failed)],
        );
        update(&mut memory, release(2), wave_of(2), &passes);

        let stop = Assignment { reverted_at: 1, is_stopped: true, ..assignment_of(stable) };
        let after_stop = update(&mut memory.clone(), release(2), stop, &[HEALTHY]);
        assert_eq!(after_stop, AgentAction::Done(AgentOutcome::Failed(stable.id())));

        update(&mut memory, release(3), wave_of(3), &passes);
        let unhealthy = (AgentAction::CheckHealth, ActionResult::Failed);
        let after_failure = update(&mut memory, release(3), wave_of(3), &[unhealthy]);
        assert_eq!(after_failure, revert_to(release(2)));
    }

    #[test]
    fn interrupted_revert_is_repeated_once_the_last_resort_is_healthy() {
        let stable = release(1);
        let stopped = release(2);
        let mut memory = AgentMemory {
            installed: Some(stopped.id()),
            before_trial: Some(stopped.id()),
            withdrawn: Some(stopped.id()),
            trial: Some(stable.id()),
            health: NodeHealth::Healthy,
            may_have_restarted: true,
            ..AgentMemory::bootstrapped(stable.id(), None)
        };
        let steps = [
            (AgentAction::CheckHealth, ActionResult::Failed),
            (AgentAction::Reload { may_restart: true }, ActionResult::Succeeded),
            HEALTHY,
        ];

        assert_eq!(
            update(&mut memory, stopped, assignment_of(stable), &steps),
            AgentAction::Install { release: stable.id(), is_trial: true, may_restart: true }
        );
    }

    #[test]
    fn failed_local_commit_is_left_although_the_check_rejects_the_stable_release() {
        let stable = release(1);
        let installed = release(2);
        let local_commit = release(3);
        let mut memory = AgentMemory { installed: Some(installed.id()), ..AgentMemory::default() };
        let assignment = Assignment { release: local_commit, ..assignment_of(stable) };
        let steps = [
            HEALTHY,
            (AgentAction::Adopt { is_trial: true, may_restart: false }, ActionResult::Failed),
            (revert_to(stable), ActionResult::Rejected),
        ];

        assert_eq!(update(&mut memory, local_commit, assignment, &steps), revert_to(installed));
    }

    #[test]
    fn failed_local_commit_is_left_although_the_forced_stable_release_is_rejected() {
        let stable = release(1);
        let installed = release(2);
        let local_commit = release(3);
        let mut memory = AgentMemory { installed: Some(installed.id()), ..AgentMemory::default() };
        let assignment = Assignment { release: local_commit, ..assignment_of(stable) };
        let steps = [
            HEALTHY,
            (AgentAction::Adopt { is_trial: true, may_restart: false }, ActionResult::Failed),
            (revert_to(stable), ActionResult::Blocked),
            (AgentAction::CheckHealth, ActionResult::Failed),
            (AgentAction::Force(stable.id()), ActionResult::Rejected),
        ];

        assert_eq!(update(&mut memory, local_commit, assignment, &steps), revert_to(installed));
    }

    #[test]
    fn local_commit_after_an_interrupted_trial_does_not_replace_the_last_stable_release() {
        let local_commit = release(4);
        let mut memory = killed_in_second_trial();
        let unhealthy = (AgentAction::CheckHealth, ActionResult::Failed);

        update(&mut memory, local_commit, assignment_of(local_commit), &[unhealthy]);

        assert_eq!(memory.last_stable, Some(release(1).id()));
    }

    #[test]
    fn healthy_node_without_a_server_does_not_reload_a_stopped_release_after_a_crash() {
        let stable = release(1);
        let files = CheckedOut(release(2).id());
        let mut memory = AgentMemory {
            installed: Some(files.current()),
            before_trial: Some(files.current()),
            withdrawn: Some(files.current()),
            trial: Some(stable.id()),
            ..AgentMemory::bootstrapped(stable.id(), None)
        };
        let request =
            AgentRequest { has_mail_server: true, is_offline: true, ..AgentRequest::default() };
        let mut run =
            AgentRun::start(&mut memory, &files, "default", assignment_of(stable), request)
                .unwrap();

        let before = memory.clone();
        run.finish(&mut memory, &before, &files, AgentAction::CheckHealth, ActionResult::Succeeded);

        assert_eq!(run.next(&mut memory, &files), AgentAction::Done(AgentOutcome::Offline));
    }

    #[test]
    fn stable_release_that_a_run_only_passes_through_becomes_the_way_back() {
        let stable = release(2);
        let candidate = release(4);
        let mut memory = AgentMemory::bootstrapped(release(1).id(), None);
        memory.installed = Some(release(3).id());
        let assignment = Assignment { release: candidate, reverted_at: 1, ..assignment_of(stable) };
        let request = AgentRequest { has_mail_server: true, ..AgentRequest::default() };
        let mut files = CheckedOut(release(3).id());
        let mut run = AgentRun::start(&mut memory, &files, "default", assignment, request).unwrap();

        loop {
            let before = memory.clone();
            let action = run.next(&mut memory, &files);
            let result = match action {
                AgentAction::Install { release, .. } if release == candidate.id() => break,
                AgentAction::Install { release, .. } => {
                    files = CheckedOut(release);
                    ActionResult::Installed { needs_reload: true }
                }
                AgentAction::Done(outcome) => panic!("the run has ended with {outcome:?}"),
                _ => ActionResult::Succeeded,
            };
            run.finish(&mut memory, &before, &files, action, result);
        }

        assert_eq!(memory.last_stable, Some(stable.id()));
    }

    #[test]
    fn interrupted_trial_of_a_local_commit_is_repeated_from_the_installed_release() {
        let installed = release(1);
        let local_commit = release(2);
        let mut memory = AgentMemory {
            installed: Some(installed.id()),
            before_trial: Some(installed.id()),
            trial: Some(local_commit.id()),
            ..AgentMemory::default()
        };

        let next = update(&mut memory, local_commit, assignment_of(local_commit), &[HEALTHY]);

        assert_eq!(next, revert_to(installed));
    }

    #[test]
    fn return_to_an_older_stable_release_may_restart_for_its_options() {
        // Without waves, the node was told that revision 2 is stable. It has since restarted with it.
        let current = release(2);
        let stable = release(1);
        let failed = release(12);
        let mut memory = AgentMemory::bootstrapped(current.id(), None);
        memory.installed = Some(current.id());
        memory.earlier_options = vec![stable.id()];
        memory.failures.push(FailedRelease { release: failed.id(), attempt: 0, generation: 1 });
        let assignment = Assignment { release: failed, ..assignment_of(stable) };

        assert_eq!(
            update(&mut memory, current, assignment, &[HEALTHY]),
            AgentAction::Install { release: stable.id(), is_trial: true, may_restart: true }
        );
    }

    #[test]
    fn revert_after_a_late_failure_does_not_allow_the_next_release_to_restart() {
        let stable = release(1).id();
        let failed = release(2).id();
        let mut memory = AgentMemory::bootstrapped(stable, None);
        memory.installed = Some(failed);
        memory.earlier_options = vec![stable];

        memory.note_restart_options(&CheckedOut(stable), stable);

        assert!(!memory.may_have_restarted);
    }

    #[test]
    fn undo_to_older_files_gets_a_trial_on_a_node_that_runs_a_candidate() {
        let candidate = release(11);
        let undo = release(21);
        let mut memory = AgentMemory::bootstrapped(release(1).id(), None);
        memory.installed = Some(candidate.id());
        let assignment = Assignment { reverted_at: 1, ..assignment_of(undo) };

        assert_eq!(
            update(&mut memory, candidate, assignment, &[HEALTHY]),
            AgentAction::Install { release: undo.id(), is_trial: true, may_restart: false }
        );
    }

    #[test]
    fn node_stays_on_the_candidate_if_the_stable_release_no_longer_starts() {
        let stable = release(1);
        let candidate = release(2);
        let mut memory = AgentMemory::bootstrapped(stable.id(), None);
        memory.installed = Some(candidate.id());
        memory.may_have_restarted = true;
        let assignment = Assignment { reverted_at: 1, is_stopped: true, ..assignment_of(stable) };
        let trial =
            AgentAction::Install { release: stable.id(), is_trial: true, may_restart: true };
        let restart = AgentAction::Reload { may_restart: true };
        let steps =
            [HEALTHY, (trial, ActionResult::Failed), (restart, ActionResult::Succeeded), HEALTHY];

        let last = update(&mut memory, candidate, assignment.clone(), &steps);

        assert_eq!(last, AgentAction::Done(AgentOutcome::Failed(stable.id())));
        assert_eq!(update(&mut memory, candidate, assignment, &[HEALTHY]), last);
    }

    #[test]
    fn failed_revert_does_not_install_the_next_candidate_without_a_trial() {
        let stable = release(1);
        let undone = release(2);
        let mut memory = AgentMemory::bootstrapped(stable.id(), None);
        memory.installed = Some(undone.id());
        memory.may_have_restarted = true;
        let assignment =
            Assignment { release: release(3), reverted_at: 1, ..assignment_of(stable) };
        let trial =
            AgentAction::Install { release: stable.id(), is_trial: true, may_restart: true };

        let next =
            update(&mut memory, undone, assignment, &[HEALTHY, (trial, ActionResult::Failed)]);

        assert_eq!(next, AgentAction::Reload { may_restart: true });
    }

    #[test]
    fn retry_of_a_failed_undo_may_restart_again() {
        let mut memory = AgentMemory::bootstrapped(release(2).id(), None);
        memory.installed = memory.last_stable;
        memory.earlier_options = vec![release(1).id()];
        memory.may_have_restarted = true;
        let undo = Assignment { reverted_at: 1, ..assignment_of(release(11)) };
        let trial =
            AgentAction::Install { release: release(11).id(), is_trial: true, may_restart: true };
        let restart = AgentAction::Reload { may_restart: true };
        let steps =
            [HEALTHY, (trial, ActionResult::Failed), (restart, ActionResult::Succeeded), HEALTHY];
        update(&mut memory, release(2), undo.clone(), &steps);

        memory.clear_failures_of(release(11).id());

        assert_eq!(update(&mut memory, release(2), undo, &[HEALTHY]), trial);
    }

    #[test]
    fn recovery_by_restart_does_not_allow_the_next_release_to_restart() {
        let mut memory = AgentMemory::bootstrapped(release(1).id(), None);
        memory.installed = memory.last_stable;
        let trial = |revision| AgentAction::Install {
            release: release(revision).id(),
            is_trial: true,
            may_restart: false,
        };
        let steps = [
            HEALTHY,
            (trial(2), ActionResult::Failed),
            (AgentAction::Reload { may_restart: false }, ActionResult::Failed),
            (AgentAction::Restart, ActionResult::Succeeded),
            HEALTHY,
        ];
        update(&mut memory, release(1), assignment_of(release(2)), &steps);

        let next = update(&mut memory, release(1), assignment_of(release(3)), &[HEALTHY]);

        assert_eq!(next, trial(3));
    }

    #[test]
    fn new_files_resume_a_recovery_that_was_given_up() {
        let mut memory = AgentMemory::bootstrapped(release(1).id(), None);
        memory.installed = memory.last_stable;
        memory.is_recovering = true;
        memory.recovery_runs = MAX_RECOVERY_RUNS;
        let unhealthy = (AgentAction::CheckHealth, ActionResult::Failed);
        update(&mut memory, release(1), assignment_of(release(1)), &[unhealthy]);
        assert!(!memory.is_recovering);

        let fix = (
            AgentAction::Adopt { is_trial: false, may_restart: false },
            ActionResult::Installed { needs_reload: true },
        );
        let reload = (AgentAction::Reload { may_restart: false }, ActionResult::Failed);
        let next =
            update(&mut memory, release(2), assignment_of(release(2)), &[unhealthy, fix, reload]);

        assert_eq!(next, AgentAction::Restart);
    }

    #[test]
    fn pull_before_the_mail_server_is_set_up_does_not_skip_the_first_trial() {
        let files = CheckedOut(release(1).id());
        let mut memory = AgentMemory::bootstrapped(files.current(), None);
        let set_up =
            AgentRequest { has_mail_server: true, can_restore: true, ..AgentRequest::default() };
        let mut next = Vec::new();
        for (request, result) in [
            (AgentRequest::default(), ActionResult::Installed { needs_reload: true }),
            (set_up, ActionResult::Succeeded),
        ] {
            let assignment = assignment_of(release(1));
            let mut run =
                AgentRun::start(&mut memory, &files, "default", assignment, request).unwrap();
            let before = memory.clone();
            let action = run.next(&mut memory, &files);
            run.finish(&mut memory, &before, &files, action, result);
            next.push(run.next(&mut memory, &files));
        }
        let trial = AgentAction::Adopt { is_trial: true, may_restart: false };
        assert_eq!(next, [AgentAction::Done(AgentOutcome::Current), trial]);
    }

    #[test]
    fn stable_release_stays_untried_while_the_mail_server_is_down() {
        let stable = release(2);
        let mut memory = AgentMemory::bootstrapped(release(1).id(), None);
        memory.installed = Some(stable.id());
        memory.was_unhealthy = true;
        let unhealthy = (AgentAction::CheckHealth, ActionResult::Failed);

        update(&mut memory, stable, assignment_of(stable), &[unhealthy]);

        assert!(memory.is_untried(stable.id()));
    }
}
