//! Chooses the next action of a run. Nothing here changes the memory.
//!
//! `current` is the checked-out release. It is *installed* once it has passed the node's check and was handed to
//! the mail server, which a local commit has not. A *candidate* is a release that is not stable yet. A *trial*
//! keeps a release only if the mail server is healthy with it, and needs a *baseline*: a health check that passed
//! before it.

use ecconfigd_api::{AssignmentKind, ReleaseId};

use super::{AgentAction, AgentMemory, AgentOutcome, AgentRun, MAX_RECOVERY_RUNS, NodeFiles};

/// How a release is handed to the mail server.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Handover {
    /// The release stays only if the mail server is healthy with it.
    Trial,
    /// The release stays whatever the mail server does.
    Direct,
}

impl AgentRun {
    /// The most urgent of these: finish a reload, leave bad files, check health, recover, and move on to the target.
    pub(super) fn decide(&self, memory: &AgentMemory, files: &impl NodeFiles) -> AgentAction {
        let current = files.current();
        let is_installed = memory.installed == Some(current);
        let is_usable = self.is_usable(memory, current);
        let must_reload = self.must_reload(memory);
        // Until the reload, a health check would describe other files than the installed ones.
        if must_reload && is_installed && is_usable {
            return AgentAction::Reload {
                may_restart: memory.may_have_restarted && !self.is_held(),
            };
        }

        let (target, outcome) = self.target(memory, files);
        let target = self.detour(memory, files, target).unwrap_or(target);
        // Files that were committed on this node are checked out already, but have not passed its check. They
        // need a trial, which takes a server.
        let must_adopt = !is_installed
            && is_usable
            && !(self.request.is_offline && memory.is_new(files, current))
            && (must_reload || self.must_load_local_commit(files, outcome));
        let is_changing = (target != current || must_adopt) && !self.blocked.contains(&target);
        // Leaving a bad release needs neither a baseline nor a trial, which could only return to it.
        if is_changing && self.must_skip_trial(memory, files, target, outcome) {
            return self.install_action(memory, files, target, Handover::Direct);
        }

        // A trial can blame the release only if the mail server was healthy before it.
        let has_mail_server = self.request.has_mail_server;
        if has_mail_server && self.is_healthy.is_none() {
            return AgentAction::CheckHealth;
        }
        // The stable release may be the cure, but a candidate needs a mail server that works. No files cure a dead
        // one, so it is restarted before new ones, which then get a trial.
        let is_dead_before_update = self.has_reload_failed && memory.is_new(files, target);
        if (!is_changing || self.is_unproven(target) || is_dead_before_update)
            && let Some(action) = self.next_recovery_measure(memory, current, target)
        {
            return action;
        }
        if is_changing {
            // A mail server that is already unhealthy would fail every trial, and so could never get a fix.
            let has_baseline = has_mail_server && self.is_healthy == Some(true);
            let handover = if has_baseline { Handover::Trial } else { Handover::Direct };
            return self.install_action(memory, files, target, handover);
        }
        // With no other files to start from, the interrupted trial of a stable release is repeated in place.
        let is_deferred_here = outcome == AgentOutcome::Deferred(current)
            && memory.interrupted.contains(&current)
            && self.blocked.is_empty();
        if is_deferred_here && self.is_healthy == Some(true) && !self.is_unproven(current) {
            return self.install_action(memory, files, current, Handover::Trial);
        }

        AgentAction::Done(self.blocked_release().map_or(outcome, AgentOutcome::Blocked))
    }

    /// A release that this run could not apply. The assigned one is preferred, because only that one is reported as
    /// an obstacle to the rollout.
    fn blocked_release(&self) -> Option<ReleaseId> {
        let assigned = self.assignment.release.id();
        if self.blocked.contains(&assigned) {
            Some(assigned)
        } else {
            self.blocked.first().copied()
        }
    }

    /// The release to return to before the node can go on to `target`.
    fn detour(
        &self,
        memory: &AgentMemory,
        files: &impl NodeFiles,
        target: ReleaseId,
    ) -> Option<ReleaseId> {
        let is_usable = |release: &ReleaseId| self.is_usable(memory, *release);
        if self.blocked.contains(&target) {
            // This revert needs neither a server nor disk space.
            let is_needed = self.must_leave(memory, files.current()) && memory.is_recovering;
            return memory.last_stable.filter(|release| is_needed && is_usable(release));
        }
        if !memory.must_recover_before(files, target) || self.runs_own_configuration(memory) {
            return None;
        }
        let earlier = [memory.installed_unless_reverting(), memory.last_stable];
        earlier
            .into_iter()
            .flatten()
            .filter(is_usable)
            .find(|release| !self.blocked.contains(release))
    }

    /// The next stronger measure, if a revert is blocked or has not made the mail server healthy. Local edits stay until
    /// then, because the user may have loaded them by hand, and mail may depend on them.
    fn next_recovery_measure(
        &self,
        memory: &AgentMemory,
        current: ReleaseId,
        target: ReleaseId,
    ) -> Option<AgentAction> {
        if !memory.is_recovering || !self.request.has_mail_server || self.is_held() {
            return None;
        }
        let is_unhealthy = self.is_healthy == Some(false);
        // Each measure is taken only once, or a run in which none helps would never end.
        let is_untried = |measure: &AgentAction| !self.measures.contains(measure);

        // Forcing sets edits aside, which is justified to get away from harm, but not to make way for a candidate.
        let is_way_back = !self.is_unproven(target) || memory.last_stable == Some(target);
        let has_stopped_files = (self.assignment.is_stopped && !self.is_usable(memory, current))
            || memory.installed.is_some_and(|installed| !self.is_usable(memory, installed));
        let cannot_stay = is_unhealthy || self.must_reload(memory) || has_stopped_files;
        let force = AgentAction::Force(target);
        if is_way_back && self.blocked.contains(&target) && cannot_stay && is_untried(&force) {
            return Some(force);
        }

        // The other measures load the checked-out files, so those must be good ones.
        let is_back = memory.installed == Some(current) && self.is_usable(memory, current);
        if !is_back || !is_unhealthy || memory.recovery_runs >= MAX_RECOVERY_RUNS {
            return None;
        }
        let measures = if self.has_reload_failed {
            // A dead mail server says nothing about the edits.
            [AgentAction::Restart, AgentAction::TryWithoutEdits]
        } else {
            [AgentAction::TryWithoutEdits, AgentAction::Restart]
        };
        measures.into_iter().find(is_untried)
    }

    /// The action that hands `target` to the mail server.
    fn install_action(
        &self,
        memory: &AgentMemory,
        files: &impl NodeFiles,
        target: ReleaseId,
        handover: Handover,
    ) -> AgentAction {
        let is_trial = handover == Handover::Trial;
        let is_in_wave =
            self.assignment.kind == AssignmentKind::Wave && target == self.assignment.release.id();
        let restores_options =
            memory.restores_options(files, target) || memory.reverts_options(files, target);
        // A restart interrupts mail. It is allowed in a wave, which limits how many nodes restart at once, and to undo
        // options that the mail server may have been started with.
        let may_restart = is_trial
            && !self.is_held()
            && (is_in_wave || memory.may_have_restarted || restores_options);
        if target == files.current() {
            AgentAction::Adopt { is_trial, may_restart }
        } else {
            AgentAction::Install { release: target, is_trial, may_restart }
        }
    }

    /// Whether to change to `target` at once, without a health check or a trial. That is so if a failed trial would
    /// return the node to files that it has to leave, or could not tell whether `target` is at fault.
    fn must_skip_trial(
        &self,
        memory: &AgentMemory,
        files: &impl NodeFiles,
        target: ReleaseId,
        outcome: AgentOutcome,
    ) -> bool {
        let current = files.current();
        // No release has worked here yet, not even the stable one.
        if self.runs_own_configuration(memory) {
            return false;
        }
        // Without a server, a node changes its files only to revert.
        if self.request.is_offline {
            return true;
        }
        if memory.is_new(files, target)
            || self.is_new_without_waves(memory, target)
            || self.is_revert_with_restart(memory, files, target)
        {
            return false;
        }
        // A trial of the installed release could rule out the node's only fallback.
        let returns_to_installed = memory.installed == Some(target);
        // The pending reload must not load a local commit that has not passed the check.
        let leaves_unchecked =
            memory.reload_pending && memory.installed != Some(current) && target != current;
        // In these two cases the mail server may still run the files that are being left, so there is no baseline.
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
        // Set by `eccfg pull --now`.
        let pulled_early = self.assignment.newest;
        let wanted = pulled_early.unwrap_or(self.assignment.release).id();
        if self.request.is_offline {
            // The stored assignment may have been stopped since, so it is no reason to move forward.
            if !self.must_leave(memory, current) {
                return (current, AgentOutcome::Offline);
            }
            let installed = memory.installed_unless_reverting();
            let newer_stable = self.newer_stable(memory, files);
            let mut earlier = [installed, newer_stable, memory.last_stable].into_iter().flatten();
            let way_back = earlier
                .find(|release| self.is_usable(memory, *release))
                .or_else(|| self.fallback(memory, current, wanted));
            return (way_back.unwrap_or(current), AgentOutcome::Offline);
        }
        // A node that could not return to the stable release has to keep reporting that.
        let is_stranded = memory.last_stable == Some(current)
            && memory
                .unretried_failures(&self.assignment)
                .any(|failed| failed == wanted || files.has_same_files(failed, wanted));
        if pulled_early.is_none() && !is_stranded && self.stays_ahead(memory, files) {
            return (current, AgentOutcome::Ahead);
        }

        let fallback = || self.fallback(memory, current, wanted);
        if self.has_failed(memory, wanted) {
            return (fallback().unwrap_or(current), AgentOutcome::Failed(wanted));
        }
        // The release may have caused the crash. Only a trial from other files that are healthy can tell.
        let lacks_baseline =
            wanted == current || (self.request.has_mail_server && self.is_healthy != Some(true));
        if memory.was_interrupted(files, wanted) && lacks_baseline {
            let baseline = self.baseline(memory, current, wanted);
            return (baseline.unwrap_or(current), AgentOutcome::Deferred(wanted));
        }
        // A trial starts from a usable release, so that its baseline means something and its failure has a way back.
        let is_unhealthy_on_unchecked =
            self.is_healthy == Some(false) && memory.installed != Some(current);
        let needs_baseline = self.is_unproven(wanted)
            || (self.is_new_without_waves(memory, wanted) && is_unhealthy_on_unchecked);
        if needs_baseline && !self.is_usable(memory, current) {
            return (fallback().unwrap_or(wanted), AgentOutcome::Current);
        }
        (wanted, AgentOutcome::Current)
    }

    /// The stable release, if it lies between `last_stable` and the checked-out one.
    fn newer_stable(&self, memory: &AgentMemory, files: &impl NodeFiles) -> Option<ReleaseId> {
        let stable = self.assignment.stable.id();
        let current = files.current();
        let is_between = files.is_newer(stable, memory.last_stable?)
            && memory.is_watched(&self.assignment, files, current)
            && !files.is_newer(stable, current);
        is_between.then_some(stable)
    }

    /// Whether the node keeps a checked-out release that is newer than its assignment. Otherwise each poll would undo
    /// its own commit or `pull --now`.
    fn stays_ahead(&self, memory: &AgentMemory, files: &impl NodeFiles) -> bool {
        let current = files.current();
        let is_ahead = self.assignment.kind != AssignmentKind::Newest
            && files.is_newer(current, self.assignment.release.id());
        // Files that the mail server has not loaded can stay, unless it has to reload.
        let stays_unloaded = memory.installed != Some(current) && !memory.reload_pending;
        is_ahead
            && ![memory.withdrawn, memory.last_resort].contains(&Some(current))
            && (stays_unloaded || self.is_usable(memory, current))
            && !self.would_reload_unchecked(memory, current)
    }

    /// The best release to run while the node cannot have `wanted`.
    fn fallback(
        &self,
        memory: &AgentMemory,
        current: ReleaseId,
        wanted: ReleaseId,
    ) -> Option<ReleaseId> {
        let stable = self.assignment.stable.id();
        // The current files may be an earlier candidate, so the stable release is safer.
        if self.is_unproven(wanted) && self.is_usable(memory, stable) {
            return Some(stable);
        }
        if !self.must_leave(memory, current) {
            return Some(current);
        }
        memory.last_stable.filter(|release| self.is_usable(memory, *release))
    }

    /// The release from which to repeat the interrupted trial of `wanted`. Unless that is the stable release, the node
    /// tries the one that it ran last, and `last_stable` if the mail server does not recover on that.
    fn baseline(
        &self,
        memory: &AgentMemory,
        current: ReleaseId,
        wanted: ReleaseId,
    ) -> Option<ReleaseId> {
        let fallback = self.fallback(memory, current, wanted)?;
        if self.is_held() || fallback == self.assignment.stable.id() {
            return Some(fallback);
        }
        let preferred = if memory.has_given_up && self.is_healthy == Some(false) {
            memory.last_stable.filter(|release| memory.last_resort != Some(*release))
        } else {
            memory.installed_unless_reverting()
        };
        // A local commit stays checked out, as long as the mail server does not have to load it.
        let may_leave = memory.installed == Some(current) || self.must_leave(memory, current);
        preferred.filter(|release| may_leave && self.is_usable(memory, *release)).or(Some(fallback))
    }

    /// Whether `release` is not the stable one. Never true on a held node, which must not fall back from its pin.
    fn is_unproven(&self, release: ReleaseId) -> bool {
        release != self.assignment.stable.id() && !self.is_held()
    }

    /// Whether the mail server still runs the configuration that it had before its first release.
    pub(super) fn runs_own_configuration(&self, memory: &AgentMemory) -> bool {
        self.request.can_restore && memory.installed.is_none()
    }

    fn is_held(&self) -> bool {
        self.assignment.kind == AssignmentKind::Held
    }

    /// Whether `release` is called stable only because the site has no waves, so that it needs a trial in any case.
    fn is_new_without_waves(&self, memory: &AgentMemory, release: ReleaseId) -> bool {
        self.assignment.kind == AssignmentKind::Newest
            && release == self.assignment.release.id()
            && ![memory.installed, memory.last_stable].contains(&Some(release))
    }

    /// Whether the way back from a working candidate includes a restart. That needs a trial, because even the last
    /// stable files may no longer start.
    fn is_revert_with_restart(
        &self,
        memory: &AgentMemory,
        files: &impl NodeFiles,
        release: ReleaseId,
    ) -> bool {
        let current = files.current();
        let is_working = memory.installed == Some(current)
            && !memory.reload_pending
            && !self.has_failed(memory, current);
        let needs_restart = || {
            memory.may_have_restarted && files.may_need_restart(current, release)
                || memory.restores_options(files, release)
        };
        is_working
            && release == self.assignment.stable.id()
            && self.request.can_restart
            && needs_restart()
    }

    /// Whether this run still has to reload the mail server. A reload that has failed stays pending, but repeating
    /// it at once would keep the run from ending.
    fn must_reload(&self, memory: &AgentMemory) -> bool {
        self.request.has_mail_server && memory.reload_pending && !self.has_reload_failed
    }

    /// Whether the checked-out files are bad, or are about to be loaded without a check.
    pub(super) fn must_leave(&self, memory: &AgentMemory, current: ReleaseId) -> bool {
        !self.is_usable(memory, current) || self.would_reload_unchecked(memory, current)
    }

    /// Whether the node has to revert, and knows no release to revert to.
    pub(super) fn is_stranded(&self, memory: &AgentMemory, files: &impl NodeFiles) -> bool {
        let current = files.current();
        let (destination, outcome) = self.target(memory, files);
        let has_stable = memory.last_stable.is_some_and(|stable| self.is_usable(memory, stable));
        // With this outcome, the files are a local commit that the node is about to adopt.
        let may_stay = outcome == AgentOutcome::Current || !self.must_leave(memory, current);
        let is_stuck = destination == current && !may_stay;
        // A stop sends the node straight back, even if the stable release has changed in the other repository.
        let goes_back = self.assignment.is_stopped || files.is_newer(current, destination);
        let needs_detour = !goes_back && memory.must_recover_before(files, destination);
        !has_stable && (is_stuck || needs_detour)
    }

    /// Whether a pending reload would load checked-out files that the agent has not installed.
    fn would_reload_unchecked(&self, memory: &AgentMemory, current: ReleaseId) -> bool {
        self.request.has_mail_server && memory.reload_pending && memory.installed != Some(current)
    }

    /// Whether the mail server has to load files that were committed on this node.
    fn must_load_local_commit(&self, files: &impl NodeFiles, outcome: AgentOutcome) -> bool {
        let is_in_wave = self.assignment.kind == AssignmentKind::Wave;
        // A local commit moves only one of the two repositories, so the other may still be behind the assignment.
        let is_torn = || files.is_newer(self.assignment.release.id(), files.current());
        match outcome {
            AgentOutcome::Current => true,
            // If the local commit changes only the settings, the files are those of the wave, and the node can take
            // part in it. Any other change waits for its own rollout.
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
        // A retry can assign a release again that a stop has withdrawn.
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
