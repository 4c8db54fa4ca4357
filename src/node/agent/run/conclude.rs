//! The end of a run: its result, its closing messages, the hook and the cleanup.

use ecconfigd_api::{AssignmentKind, NodeHealth};
use ecconfigd_client::combine_small_packs;
use ecconfigd_fleet::agent::AgentOutcome;
use ecconfigd_worktree::WorkingCopy;

use super::{Execution, FailedIn, RunEnd, StoreOutcome, recovery, secrets};
use crate::mail_server::reload::ReloadError;
use crate::mail_server::restart::RestartWarning;
use crate::mail_server::traffic::MailCounters;
use crate::mail_server::{duravip, reload};
use crate::rejection::IncomingRevisions;
use crate::report::record_failure;
use crate::update::UpdateResult;
use crate::{AgentEvent, Error};

impl Execution<'_> {
    /// Ends a run that has no action left: runs the hook, stores the result, and cleans up.
    pub(super) fn conclude(&mut self, outcome: AgentOutcome) -> Result<RunEnd, Error> {
        recovery::record_working_edits(self);
        recovery::update_health_monitoring(self);
        let context = self.update.context;
        // A health check alone neither retries nor resolves what the last update has left.
        let is_update =
            self.remote.is_some() || self.events.has_acted || outcome != AgentOutcome::Offline;
        let mut result = self.result_of(outcome);
        self.show_outcome(outcome);
        retry_announcement(self);

        if is_update && self.is_hook_due() {
            // Stored first, so that a crash in the hook repeats the hook and not the update.
            self.store()?;
            if let Err(error) = run_hook(self) {
                // A release that has failed is the more important error.
                if self.events.failed.is_some() {
                    context.emit(AgentEvent::HookFailed(&error));
                } else {
                    result = Err(error);
                }
            }
            self.events.has_acted = true;
        }

        if is_update {
            record_failure(&mut self.state, result.as_ref().err());
        }
        match self.store() {
            Ok(StoreOutcome::Stored) => {}
            Ok(StoreOutcome::Overtaken) => return Ok(RunEnd::Overtaken),
            Err(error) if self.events.has_acted && self.commands.mail_server.is_some() => {
                result = result.and(Err(error))
            }
            Err(error) => tracing::debug!("{error}"),
        }
        if let Err(error @ Error::Rejected { is_repeat: false, .. }) = &result {
            context.emit(AgentEvent::Rejected(error));
        }

        attribute_traffic(self);
        self.record_restart_needed(RestartWarning::Show);
        secrets::prune_secrets(self);
        if self.events.has_acted {
            combine_packs(self.working_copy);
        }

        Ok(RunEnd::Finished(match result {
            Err(Error::Refused(_)) if self.events.is_postponed => UpdateResult::Postponed,
            Err(error) => return Err(error),
            Ok(()) if self.events.has_acted => UpdateResult::Updated,
            Ok(()) => UpdateResult::UpToDate,
        }))
    }

    /// The most important error of the run.
    fn result_of(&mut self, outcome: AgentOutcome) -> Result<(), Error> {
        let failures = &self.state.memory.failures;
        let failed = self
            .events
            .failed
            .filter(|release| failures.iter().any(|failed| failed.release == *release));
        let is_blocked = matches!(outcome, AgentOutcome::Blocked(_));
        let obstacle = self.events.obstacle.take().filter(|_| is_blocked);
        let reload_failure = self.events.reload_failure.take();

        if let Some(release) = failed {
            let context = self.update.context;
            if let Some(failure) = &reload_failure {
                context.emit(AgentEvent::RevertReloadFailed(failure));
            }
            if let Some(error) = &obstacle {
                context.emit(AgentEvent::Failed(error));
            }
            return Err(self.rejection(release, FailedIn::ThisRun));
        }
        if let Some(error) = obstacle {
            return Err(error);
        }
        if let AgentOutcome::Deferred(release) = outcome {
            return Err(Error::Deferred(IncomingRevisions::describe(&self.incoming(release))));
        }
        if let Some(failure) = reload_failure {
            return Err(ReloadError::Reload(failure).into());
        }
        if let AgentOutcome::Failed(release) = outcome {
            return Err(self.rejection(release, FailedIn::EarlierRun));
        }
        self.events.take_secret_failure(self.current).map_or(Ok(()), Err)
    }

    /// Shows the closing messages of a run: the node's revisions, a stopped rollout that holds it back, and a
    /// one-time warning if it has no reload command.
    fn show_outcome(&mut self, outcome: AgentOutcome) {
        let context = self.update.context;
        // An automatic update stays silent, because the timer would print this every minute.
        if matches!(outcome, AgentOutcome::Current | AgentOutcome::Ahead)
            && !self.update.mode.is_automatic
            && !self.events.has_shown_revisions
        {
            self.show_revisions();
        }
        let subcluster = &self.working_copy.own_checkout().subcluster;
        // A node that has just reverted has already said why.
        let is_idle = !self.events.has_acted && !self.update.mode.is_automatic;
        if is_idle && self.response.assignment.is_stopped {
            context.emit(AgentEvent::HeldBack { subcluster });
        }
        if is_idle && self.response.assignment.kind == AssignmentKind::Held {
            context.emit(AgentEvent::NodeHeld);
        }
        if self.commands.mail_server.is_some() {
            self.state.warned_of_no_reload = false;
        } else if self.update.reloads()
            && self.state.memory.reload_pending
            && !self.state.warned_of_no_reload
        {
            self.state.warned_of_no_reload = true;
            reload::warn_of_missing_command(context);
        }
    }

    /// Whether to run `ECCFG_HOOK` now. The hook follows the reload, and must not see a local commit that waits for
    /// its wave.
    fn is_hook_due(&self) -> bool {
        let memory = &self.state.memory;
        !self.state.hook_paths.is_empty()
            && (!memory.reload_pending || self.commands.mail_server.is_none())
            && memory.installed == Some(self.current)
    }
}

/// Passes the changed paths to `ECCFG_HOOK`, if that is set. After a failure, they stay queued for the next run.
fn run_hook(run: &mut Execution<'_>) -> Result<(), Error> {
    if let Some(line) = &run.commands.hook {
        reload::run_hook(run.update.context, line, &run.state.hook_paths)?;
    }
    run.state.hook_paths.clear();
    Ok(())
}

/// Repeats a DuraVIP announcement that is still due after a reload.
fn retry_announcement(run: &Execution<'_>) {
    let context = run.update.context;
    let memory = &run.state.memory;
    let is_running = run.commands.mail_server.is_some()
        && !memory.reload_pending
        && memory.health == NodeHealth::Healthy;
    // The load has already reported the failure, and the node's report keeps showing it.
    if is_running
        && duravip::is_due(context)
        && let Err(failure) = duravip::announce(context)
    {
        tracing::debug!("cannot announce the view to DuraVIP: {}", failure.cause());
    }
}

/// Records in the traffic history which release the mail server runs.
fn attribute_traffic(run: &Execution<'_>) {
    if let Some(loaded) = run.state.memory.installed
        && run.is_node
        && !run.state.memory.reload_pending
        && let Some(counters) = MailCounters::of(run.update.context)
    {
        let stable = run.state.has_rollouts.then(|| run.response.assignment.stable.id());
        counters.follow_release(loaded, stable);
    }
}

/// Combines the small packs of each repository. Fetches add packs, and libgit2 gets slower with each one.
fn combine_packs(working_copy: &WorkingCopy) {
    for checkout in &working_copy.checkouts {
        if let Err(error) = combine_small_packs(&checkout.repository) {
            tracing::debug!("cannot combine the packs of {}: {error}", checkout.subcluster);
        }
    }
}
