//! Chooses the next action of a run. Nothing here changes the memory.

use ecconfigd_api::{AssignmentKind, ReleaseId};

use super::{AgentAction, AgentMemory, AgentOutcome, AgentRun, MAX_RECOVERY_RUNS, NodeFiles};

impl AgentRun {
    pub(super) fn decide(&self, memory: &AgentMemory, files: &impl NodeFiles) -> AgentAction {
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
        if target == files.current() {
            AgentAction::Adopt { is_trial, may_restart }
        } else {
            AgentAction::Install { release: target, is_trial, may_restart }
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

    pub(super) fn must_leave(&self, memory: &AgentMemory, current: ReleaseId) -> bool {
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
    pub(super) fn is_usable(&self, memory: &AgentMemory, release: ReleaseId) -> bool {
        let is_assigned =
            [self.assignment.release.id(), self.assignment.stable.id()].contains(&release);
        !self.has_failed(memory, release)
            && !memory.interrupted.contains(&release)
            && (memory.withdrawn != Some(release) || is_assigned)
    }

    pub(super) fn has_failed(&self, memory: &AgentMemory, release: ReleaseId) -> bool {
        memory.unretried_failures(&self.assignment).any(|failed| failed == release)
    }
}
