//! The state machine of a node's agent: what a node does about its assignment.
//!
//! An update is a loop. The caller asks [`AgentRun::next`] for an action, stores the [`AgentMemory`], carries out the
//! action, and passes the result to [`AgentRun::finish`]. Because the memory is stored before each action, the next
//! run can tell that a trial was interrupted.

mod memory;

use std::cmp::Ordering;

use ecconfigd_api::{
    Assignment, AssignmentKind, FailedRelease, HandledAssignment, NodeHealth, Obstacle, ReleaseId,
};

pub use memory::{AgentMemory, FailedChange, SeenAssignment};

/// Maximum number of failed releases that a node remembers. Every commit on top of a bad change adds one.
const MAX_FAILURES: usize = 100;
/// In how many runs a node tries to bring its mail server back after a revert. It then leaves that to a person.
const MAX_RECOVERY_RUNS: u8 = 3;
/// [`FailedRelease::attempt`] of a stable release. `eccfg rollout retry` is about a candidate, and does not retry it.
const EVERY_ATTEMPT: u32 = u32::MAX;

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

/// What the caller has to do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AgentAction {
    /// Run the health check once. The result is `Succeeded` or `Failed`.
    CheckHealth,
    /// Fetch a release, run the node's check on it, and check it out. The result is `Installed`, `Rejected` or
    /// `Blocked`. Except after `Installed`, the previous files must be in place, also after a crash.
    Install {
        /// The release to install.
        release: ReleaseId,
        /// Whether to go on to reload the mail server and wait for it to be healthy. If that fails, the previous
        /// files are restored without a reload, and the result is `Failed`.
        is_trial: bool,
        /// Whether the trial may restart the mail server if the change requires that.
        may_restart: bool,
    },
    /// Run the node's check on the checked-out files, which have not been checked yet. The result is `Installed`,
    /// `Rejected` or `Blocked`, and the files stay in place.
    Adopt {
        /// As for `Install`, except that the files are not restored.
        is_trial: bool,
        /// As for `Install`.
        may_restart: bool,
    },
    /// Reload the mail server. The result is `Succeeded` or `Failed`.
    Reload {
        /// Whether to restart it instead, if it was started with options that have changed since.
        may_restart: bool,
    },
    /// Like `Install` without a trial, but set aside the local edits that conflict with the release or fail the check.
    Force(ReleaseId),
    /// Have the mail server load the checked-out release without the local edits that are not known to work. If that
    /// makes it healthy, they are set aside and the result is `Installed`. Otherwise it is `Failed`. It
    /// is `Blocked` if nothing was tried.
    TryWithoutEdits,
    /// Restart a mail server that has died. The result is `Succeeded`, `Failed`, or `Blocked` if it turns out to be
    /// running or the node has no restart command.
    Restart,
    /// The run is over. Store the memory and send a report.
    Done(AgentOutcome),
}

/// The result of an [`AgentAction`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ActionResult {
    /// The action succeeded.
    Succeeded,
    /// The files have passed the check, and the trial if there was one.
    Installed {
        /// Whether the mail server has yet to read changed files. False after a trial.
        needs_reload: bool,
    },
    /// The node's check rejected the files, and the mail server has not seen them.
    Rejected,
    /// The reload or the health check failed.
    Failed,
    /// The files cannot be applied now, for example because of a conflict with local edits. Nothing has changed.
    Blocked,
}

/// How a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AgentOutcome {
    /// The node has the release that it should have.
    Current,
    /// The node stays on a release that is newer than its assignment.
    Ahead,
    /// The node has done what it can without a server.
    Offline,
    /// This release has failed on the node, in this run or earlier.
    Failed(ReleaseId),
    /// This release was interrupted, and is not retried until the mail server is healthy.
    Deferred(ReleaseId),
    /// The node cannot apply this release.
    Blocked(ReleaseId),
}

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
        (subcluster, assignment): (&str, Assignment),
        request: AgentRequest,
    ) -> Result<Self, StaleAssignment> {
        let Assignment { epoch, generation, .. } = assignment;
        let seen = memory.seen.as_ref().filter(|seen| seen.subcluster == subcluster);
        let order = seen.map(|seen| {
            if seen.epoch == epoch { generation.cmp(&seen.generation) } else { Ordering::Less }
        });
        let (current, release) = (files.current(), assignment.release.id());
        // The node's own commit may not have reached this server, or its planner.
        let is_behind = !request.is_offline
            && assignment.kind == AssignmentKind::Newest
            && files.is_newer(current, release);
        let is_restored = order == Some(Ordering::Less);
        if (is_restored || is_behind) && !request.is_confirmed {
            return Err(StaleAssignment);
        }
        if is_restored || order.is_none() && memory.seen.is_some() {
            // The counters have started over.
            for failed in memory.failures.iter_mut().chain(&mut memory.past_failures) {
                let attempt = if failed.attempt == EVERY_ATTEMPT {
                    EVERY_ATTEMPT
                } else {
                    assignment.attempt
                };
                (failed.attempt, failed.generation) = (attempt, 0);
            }
            for change in &mut memory.failed_changes {
                change.attempt = assignment.attempt;
            }
            (memory.reverted_at, memory.handled) = (0, None);
        }
        memory.seen = Some(SeenAssignment { subcluster: subcluster.to_owned(), epoch, generation });
        // The order to revert stands until it has been carried out, even if there is a local commit in the meantime.
        let must_revert = assignment.reverted_at > memory.reverted_at || memory.withdrawn.is_some();
        if is_restored || must_revert && assignment.kind != AssignmentKind::Held {
            memory.withdraw_unproven(files, &assignment, request.has_mail_server);
        }
        // The next candidate can arrive with the news that the previous one is stable.
        if memory.installed == Some(assignment.stable.id()) && memory.health == NodeHealth::Healthy
        {
            memory.last_stable = memory.installed;
        }
        if request.retries {
            (memory.failures, memory.past_failures, memory.interrupted) = Default::default();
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
            memory.reload_pending = true;
            memory.is_recovering = true;
            if memory.was_interrupted(files, release) {
                run.record_mail_server_failure(memory, release);
            } else {
                memory.interrupted.push(release);
                memory.interrupted.drain(..memory.interrupted.len().saturating_sub(MAX_FAILURES));
            }
        }
        Ok(run)
    }

    /// Decides the next action, and notes its start in the memory.
    pub fn next(&self, memory: &mut AgentMemory, files: &impl NodeFiles) -> AgentAction {
        let action = self.decide(memory, files);
        let current = files.current();
        match action {
            AgentAction::Install { release, is_trial: true, may_restart } => {
                memory.begin_trial(release, may_restart)
            }
            AgentAction::Adopt { is_trial: true, may_restart } => {
                memory.begin_trial(current, may_restart)
            }
            // A crash after the swap must not leave the mail server on the previous files.
            AgentAction::Install { .. } | AgentAction::Force(_) | AgentAction::TryWithoutEdits => {
                memory.reload_pending |= self.request.has_mail_server
            }
            AgentAction::Done(outcome) => self.conclude(memory, current, outcome),
            _ => {}
        }
        action
    }

    /// Records the result of an action. `before` is the memory from before [`Self::next`] returned the action.
    pub fn finish(
        &mut self,
        (memory, before): (&mut AgentMemory, &AgentMemory),
        files: &impl NodeFiles,
        action: AgentAction,
        result: ActionResult,
    ) {
        let (current, succeeded) = (files.current(), result == ActionResult::Succeeded);
        let previous = std::mem::replace(&mut self.checked_out, current);
        let (release, is_trial) = match action {
            AgentAction::CheckHealth => return self.record_health(memory, files, succeeded),
            AgentAction::Reload { .. } => {
                (memory.reload_pending, self.has_reload_failed) = (!succeeded, !succeeded);
                self.is_healthy = (!succeeded).then_some(false);
                memory.health = if succeeded { NodeHealth::Unknown } else { NodeHealth::Unhealthy };
                return;
            }
            AgentAction::Restart | AgentAction::TryWithoutEdits => {
                memory.reload_pending = before.reload_pending;
                return self.record_measure(memory, action, result);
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
        (memory.trial, memory.reload_pending) = (None, before.reload_pending);
        match result {
            ActionResult::Installed { needs_reload } => {
                // A fallback that was blocked on the way here is no longer needed.
                if release == self.assignment.release.id() {
                    self.blocked.clear();
                }
                // A mail server that was already down on these files has been stopped for other reasons.
                memory.is_recovering &= !(before.was_unhealthy
                    && before
                        .last_stable
                        .is_some_and(|stable| files.has_same_files(stable, release)));
                // A retreat starts without a health check, so the result may be from an earlier run.
                memory.was_unhealthy = !is_trial && memory.health == NodeHealth::Unhealthy;
                memory.note_restart_options(files, release);
                memory.recovery_runs = 0;
                (memory.installed, memory.withdrawn) = (Some(release), None);
                // `needs_reload` compares with the previous files, which the mail server may never have loaded.
                let is_behind = self.request.has_mail_server && before.installed != Some(previous);
                memory.reload_pending =
                    !is_trial && (needs_reload || is_behind || before.reload_pending);
                memory.forget(release);
                // Returning to an older release does not resolve a failure.
                if is_trial || !self.request.has_mail_server {
                    memory.clear_failures_before(files, &self.assignment);
                }
                (self.is_healthy, self.has_reload_failed) = (is_trial.then_some(true), false);
                memory.health = if is_trial { NodeHealth::Healthy } else { NodeHealth::Unknown };
            }
            ActionResult::Failed => {
                self.record_mail_server_failure(memory, release);
                self.measures.clear();
                memory.health = NodeHealth::Unknown;
                (self.is_healthy, self.has_reload_failed) = (None, false);
            }
            ActionResult::Rejected => {
                self.record_failure(memory, release);
                // Leaving a local commit takes a reload, which would load any draft too.
                memory.is_recovering |= is_trial && release == current;
            }
            ActionResult::Blocked | ActionResult::Succeeded => self.blocked.push(release),
        }
    }

    /// Ends a run that cannot continue, for example because the node's own settings are invalid.
    pub fn abandon(&self, memory: &mut AgentMemory, files: &impl NodeFiles) {
        memory.health = NodeHealth::Unknown;
        // The checked-out files may have conflict markers, so they are not a release to return to.
        let last_stable = memory.last_stable;
        self.conclude(memory, files.current(), AgentOutcome::Blocked(self.assignment.release.id()));
        memory.last_stable = last_stable;
    }

    fn decide(&self, memory: &AgentMemory, files: &impl NodeFiles) -> AgentAction {
        let current = files.current();
        let is_installed = memory.installed == Some(current);
        let is_usable = self.is_usable(memory, current);
        let must_reload = self.must_reload(memory);
        if must_reload && is_installed && is_usable {
            return AgentAction::Reload {
                may_restart: memory.may_have_restarted && !self.is_held(),
            };
        }

        let (target, outcome) = self.target(memory, files);
        let target = self.detour(memory, current, target).unwrap_or(target);
        let must_adopt =
            !is_installed && is_usable && (must_reload || self.must_load(files, outcome));
        let is_changing = (target != current || must_adopt) && !self.blocked.contains(&target);
        // Leaving a bad release needs neither a baseline nor a trial, which could only return to it.
        if is_changing && self.is_retreat(memory, current, target, outcome) {
            return self.change(memory, files, target, false);
        }
        let has_mail_server = self.request.has_mail_server;
        if has_mail_server && self.is_healthy.is_none() {
            return AgentAction::CheckHealth;
        }
        // The stable release may be the cure, but a candidate needs a mail server that works.
        if (!is_changing || self.is_unproven(target))
            && let Some(action) = self.recovery(memory, current, target)
        {
            return action;
        }
        if is_changing {
            let is_trial = has_mail_server && self.is_healthy == Some(true);
            return self.change(memory, files, target, is_trial);
        }

        let assigned = self.assignment.release.id();
        let blocked =
            self.blocked.iter().find(|release| **release == assigned).or(self.blocked.first());
        AgentAction::Done(blocked.copied().map_or(outcome, AgentOutcome::Blocked))
    }

    /// The release to return to if the node has to leave its files and cannot apply `target`. It needs neither a server
    /// nor disk space.
    fn detour(
        &self,
        memory: &AgentMemory,
        current: ReleaseId,
        target: ReleaseId,
    ) -> Option<ReleaseId> {
        let is_needed = self.must_leave(memory, current)
            && memory.is_recovering
            && self.blocked.contains(&target);
        memory.last_stable.filter(|release| is_needed && self.is_usable(memory, *release))
    }

    /// The next stronger measure, if a revert is blocked or has not made the mail server healthy. Local edits stay until
    /// then, because the user may have loaded them by hand, and mail may depend on them.
    fn recovery(
        &self,
        memory: &AgentMemory,
        current: ReleaseId,
        target: ReleaseId,
    ) -> Option<AgentAction> {
        if !memory.is_recovering || !self.request.has_mail_server || self.is_held() {
            return None;
        }
        let is_unhealthy = self.is_healthy == Some(false);
        let is_back = memory.installed == Some(current) && self.is_usable(memory, current);
        let is_way_back = !self.is_unproven(target) || memory.last_stable == Some(target);
        let has_stopped_files = self.assignment.is_stopped && !self.is_usable(memory, current)
            || memory.installed.is_some_and(|installed| !self.is_usable(memory, installed));
        let is_stuck = is_way_back
            && self.blocked.contains(&target)
            && (is_unhealthy || self.must_reload(memory) || has_stopped_files);
        let is_ailing = is_back && is_unhealthy && memory.recovery_runs < MAX_RECOVERY_RUNS;
        let measures = [
            is_stuck.then_some(AgentAction::Force(target)),
            // A dead mail server says nothing about the edits.
            (is_ailing && self.has_reload_failed).then_some(AgentAction::Restart),
            is_ailing.then_some(AgentAction::TryWithoutEdits),
            is_ailing.then_some(AgentAction::Restart),
        ];
        measures.into_iter().flatten().find(|measure| !self.measures.contains(measure))
    }

    /// The action that hands `target` to the mail server.
    fn change(
        &self,
        memory: &AgentMemory,
        files: &impl NodeFiles,
        target: ReleaseId,
        is_trial: bool,
    ) -> AgentAction {
        let is_in_wave =
            self.assignment.kind == AssignmentKind::Wave && target == self.assignment.release.id();
        let restores_options = memory.restores_options(files, target);
        let may_restart = is_trial
            && !self.is_held()
            && (is_in_wave || memory.may_have_restarted || restores_options);
        match target == files.current() {
            true => AgentAction::Adopt { is_trial, may_restart },
            false => AgentAction::Install { release: target, is_trial, may_restart },
        }
    }

    /// Whether the change to `target` leaves files to which a failed trial must not return.
    fn is_retreat(
        &self,
        memory: &AgentMemory,
        current: ReleaseId,
        target: ReleaseId,
        outcome: AgentOutcome,
    ) -> bool {
        if self.request.is_offline {
            return true;
        }
        if self.is_untested(memory, target) {
            return false;
        }
        // A trial of the installed release could rule out the node's only fallback.
        let returns_to_installed = memory.installed == Some(target);
        let leaves_unchecked =
            memory.reload_pending && memory.installed != Some(current) && target != current;
        let resumes_revert = memory.reload_pending && memory.last_stable == Some(target);
        let ends_trial = self.must_reload(memory)
            && matches!(outcome, AgentOutcome::Failed(_) | AgentOutcome::Deferred(_));
        !self.is_usable(memory, current)
            || returns_to_installed
            || leaves_unchecked
            || ends_trial
            || resumes_revert
    }

    /// The release that should be checked out next, and the outcome if it already is.
    fn target(&self, memory: &AgentMemory, files: &impl NodeFiles) -> (ReleaseId, AgentOutcome) {
        let current = files.current();
        let early = self.assignment.newest;
        let wanted = early.unwrap_or(self.assignment.release).id();
        if self.request.is_offline {
            let must_leave = self.must_leave(memory, current);
            let last_stable = memory.last_stable.filter(|release| self.is_usable(memory, *release));
            let way_back = last_stable.or_else(|| self.fallback(memory, current, wanted));
            return (way_back.filter(|_| must_leave).unwrap_or(current), AgentOutcome::Offline);
        }
        if early.is_none() && self.stays_ahead(memory, files) {
            return (current, AgentOutcome::Ahead);
        }

        let fallback = || self.fallback(memory, current, wanted);
        if self.has_failed(memory, wanted) {
            return (fallback().unwrap_or(current), AgentOutcome::Failed(wanted));
        }
        let lacks_baseline =
            wanted == current || self.request.has_mail_server && self.is_healthy != Some(true);
        if memory.was_interrupted(files, wanted) && lacks_baseline {
            return (fallback().unwrap_or(current), AgentOutcome::Deferred(wanted));
        }
        // A trial starts from a usable release, so that its baseline means something and its failure has a way back.
        let needs_baseline = self.is_unproven(wanted)
            || self.is_untested(memory, wanted)
                && self.is_healthy == Some(false)
                && memory.installed != Some(current);
        if needs_baseline && !self.is_usable(memory, current) {
            return (fallback().unwrap_or(wanted), AgentOutcome::Current);
        }
        (wanted, AgentOutcome::Current)
    }

    /// Whether the node keeps a checked-out release that is newer than its assignment.
    fn stays_ahead(&self, memory: &AgentMemory, files: &impl NodeFiles) -> bool {
        let current = files.current();
        let is_ahead = self.assignment.kind != AssignmentKind::Newest
            && files.is_newer(current, self.assignment.release.id());
        // Files that the mail server has not loaded can stay, unless it has to reload.
        let is_idle = memory.installed != Some(current) && !memory.reload_pending;
        is_ahead
            && memory.withdrawn != Some(current)
            && (is_idle || self.is_usable(memory, current))
            && !self.would_reload_unchecked(memory, current)
    }

    /// The best release to run while the node cannot have `wanted`.
    fn fallback(
        &self,
        memory: &AgentMemory,
        current: ReleaseId,
        wanted: ReleaseId,
    ) -> Option<ReleaseId> {
        let may_stay = !self.would_reload_unchecked(memory, current);
        let fallbacks = [
            self.is_unproven(wanted).then_some(self.assignment.stable.id()),
            may_stay.then_some(current),
            memory.last_stable,
        ];
        fallbacks.into_iter().flatten().find(|release| self.is_usable(memory, *release))
    }

    fn is_unproven(&self, release: ReleaseId) -> bool {
        release != self.assignment.stable.id() && !self.is_held()
    }

    fn is_held(&self) -> bool {
        self.assignment.kind == AssignmentKind::Held
    }

    /// Whether `release` is called stable only because the site has no waves, so that it needs a trial in any case.
    fn is_untested(&self, memory: &AgentMemory, release: ReleaseId) -> bool {
        self.assignment.kind == AssignmentKind::Newest
            && release == self.assignment.release.id()
            && ![memory.installed, memory.last_stable].contains(&Some(release))
    }

    fn must_reload(&self, memory: &AgentMemory) -> bool {
        self.request.has_mail_server && memory.reload_pending && !self.has_reload_failed
    }

    fn must_leave(&self, memory: &AgentMemory, current: ReleaseId) -> bool {
        !self.is_usable(memory, current) || self.would_reload_unchecked(memory, current)
    }

    /// Whether a pending reload would load checked-out files that the agent has not installed.
    fn would_reload_unchecked(&self, memory: &AgentMemory, current: ReleaseId) -> bool {
        self.request.has_mail_server && memory.reload_pending && memory.installed != Some(current)
    }

    /// Whether the mail server has to load files that were committed on this node.
    fn must_load(&self, files: &impl NodeFiles, outcome: AgentOutcome) -> bool {
        let is_in_wave = self.assignment.kind == AssignmentKind::Wave;
        // A local commit moves only the repository that it changes, so the files may hold half of a joint commit.
        let is_torn = || files.is_newer(self.assignment.release.id(), files.current());
        match outcome {
            AgentOutcome::Current => true,
            // A node that is ahead only by a change to the settings counts. Any other change waits for its own rollout.
            AgentOutcome::Ahead => {
                is_in_wave
                    && self.assignment.newest.is_none()
                    && !is_torn()
                    && files.has_same_files(files.current(), self.assignment.release.id())
            }
            _ => false,
        }
    }

    /// Whether the mail server may load a release.
    fn is_usable(&self, memory: &AgentMemory, release: ReleaseId) -> bool {
        let is_assigned =
            [self.assignment.release.id(), self.assignment.stable.id()].contains(&release);
        !self.has_failed(memory, release)
            && !memory.interrupted.contains(&release)
            && (memory.withdrawn != Some(release) || is_assigned)
    }

    fn has_failed(&self, memory: &AgentMemory, release: ReleaseId) -> bool {
        memory.unretried_failures(&self.assignment).any(|failed| failed == release)
    }

    fn record_failure(&self, memory: &mut AgentMemory, release: ReleaseId) {
        let Assignment { attempt, generation, stable, kind, .. } = self.assignment;
        let is_stable = release == stable.id() && kind != AssignmentKind::Newest;
        let attempt = if is_stable { EVERY_ATTEMPT } else { attempt };
        memory.forget(release);
        memory.failures.push(FailedRelease { release, attempt, generation });
        memory.failures.drain(..memory.failures.len().saturating_sub(MAX_FAILURES));
    }

    /// Unlike the check, which is harmless to repeat, the mail server must not see the same change again.
    fn record_mail_server_failure(&self, memory: &mut AgentMemory, release: ReleaseId) {
        self.record_failure(memory, release);
        memory.reload_pending = true;
        memory.is_recovering = true;
        memory.recovery_runs = 0;
        let worked =
            memory.installed.filter(|installed| *installed != release).or(memory.last_stable);
        if let Some(before) = worked {
            let changes = &mut memory.failed_changes;
            changes.push(FailedChange { before, after: release, attempt: self.assignment.attempt });
            changes.drain(..changes.len().saturating_sub(MAX_FAILURES));
        }
    }

    /// A mail server that was healthy on an unproven release and no longer is has failed that release.
    fn record_health(
        &mut self,
        memory: &mut AgentMemory,
        files: &impl NodeFiles,
        is_healthy: bool,
    ) {
        let is_unproven =
            |installed: &ReleaseId| memory.is_watched(&self.assignment, files, *installed);
        let is_loaded = !memory.reload_pending && memory.installed == Some(files.current());
        match memory.installed.filter(is_unproven) {
            Some(installed)
                if !is_healthy && memory.health == NodeHealth::Healthy && !memory.was_unhealthy =>
            {
                self.record_mail_server_failure(memory, installed);
            }
            _ if is_healthy && is_loaded && self.is_usable(memory, files.current()) => {
                memory.clear_failures_before(files, &self.assignment);
            }
            _ => {}
        }
        memory.health = if is_healthy { NodeHealth::Healthy } else { NodeHealth::Unhealthy };
        self.is_healthy = Some(is_healthy);
        memory.was_unhealthy &= !(is_healthy && is_loaded);
    }

    fn record_measure(
        &mut self,
        memory: &mut AgentMemory,
        action: AgentAction,
        result: ActionResult,
    ) {
        self.measures.push(action);
        let must_reload = action == AgentAction::TryWithoutEdits && result == ActionResult::Failed;
        if must_reload || matches!(result, ActionResult::Succeeded | ActionResult::Installed { .. })
        {
            memory.reload_pending = must_reload;
            self.has_reload_failed = false;
        }
        // The edits were at fault, so later releases with the same change deserve a trial.
        if let ActionResult::Installed { .. } = result
            && let Some(failed) = memory.failures.last()
        {
            memory.failed_changes.retain(|change| change.after != failed.release);
        }
        if !self.has_reload_failed {
            self.is_healthy = None;
        }
    }

    fn conclude(&self, memory: &mut AgentMemory, current: ReleaseId, outcome: AgentOutcome) {
        let is_blocked = matches!(outcome, AgentOutcome::Blocked(_));
        let is_healthy = self.is_healthy == Some(true) || !self.request.has_mail_server;
        let is_well = is_healthy && !self.must_leave(memory, current);
        let runs = memory.recovery_runs.saturating_add(1);
        memory.is_recovering &= !is_well && (is_blocked || runs < MAX_RECOVERY_RUNS);
        memory.recovery_runs = if memory.is_recovering { runs.min(MAX_RECOVERY_RUNS) } else { 0 };
        if self.request.is_offline {
            return;
        }
        let Assignment { epoch, generation, release, stable, kind, .. } = self.assignment;
        let obstacle = match outcome {
            AgentOutcome::Blocked(blocked) if blocked == release.id() => Some(Obstacle::Blocked),
            AgentOutcome::Ahead => Some(Obstacle::Ahead),
            AgentOutcome::Current if current != release.id() => Some(Obstacle::Ahead),
            _ => None,
        };
        memory.handled =
            Some(HandledAssignment { epoch, generation, release: release.id(), obstacle });
        memory.is_undoing &= is_blocked;
        // Without waves, the release may yet stop, and its health is all that the node knows about it.
        let is_suspect = kind == AssignmentKind::Newest && self.is_healthy == Some(false);
        let is_loaded = memory.installed == Some(current) && !is_suspect;
        if current == stable.id() && is_loaded && !self.has_failed(memory, current) {
            memory.last_stable = Some(current);
            memory.may_have_restarted &= memory.reload_pending;
        }
    }
}

#[cfg(test)]
mod tests {
    use ecconfigd_api::{NumberedCommit, Release};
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

    /// Starts an update, expects these actions and gives them these results. Returns the action that follows.
    #[track_caller]
    fn update(
        memory: &mut AgentMemory,
        current: Release,
        assignment: Assignment,
        steps: &[(AgentAction, ActionResult)],
    ) -> AgentAction {
        let files = CheckedOut(current.id());
        let request = AgentRequest { has_mail_server: true, ..AgentRequest::default() };
        let mut run = AgentRun::start(memory, &files, ("default", assignment), request).unwrap();
        for (action, result) in steps {
            let before = memory.clone();
            assert_eq!(run.next(memory, &files), *action);
            run.finish((memory, &before), &files, *action, *result);
        }
        run.next(memory, &files)
    }

    #[test]
    fn blocked_fallback_does_not_fail_a_run_that_installs_its_assignment() {
        let fallback = release(1).id();
        let assigned = release(3);
        let mut files = CheckedOut(release(2).id());
        let mut memory = AgentMemory::bootstrapped(fallback, None);
        memory.trial = Some(assigned.id());
        let request = AgentRequest { has_mail_server: true, ..AgentRequest::default() };
        let assignment = ("default", assignment_of(assigned));
        let mut run = AgentRun::start(&mut memory, &files, assignment, request).unwrap();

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
            run.finish((&mut memory, &before), &files, action, result);
        }
        assert!(was_blocked);
        assert_eq!(memory.installed, Some(assigned.id()));
        assert_eq!(run.next(&mut memory, &files), AgentAction::Done(AgentOutcome::Current));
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
        let steps = [HEALTHY, (trial, ActionResult::Failed)];
        let action = update(&mut memory, release(1), assignment_of(stable), &steps);
        assert_eq!(action, AgentAction::Adopt { is_trial: false, may_restart: false });
    }
}
