//! Checks the mail server between updates, and reverts without waiting for a server.
//!
//! The checks take no lock. Only if their result differs from the stored one does a run with the last assignment follow.
//!
//! A release is *unproven* until its rollout has made it stable. `watched_until` is set while the node runs one.

use std::time::Duration;

use ecconfigd_api::{NodeFailure, NodeHealth};
use ecconfigd_momentum::AutoUpdate;
use ecconfigd_worktree::WorkingCopyLock;

use crate::assignment::ServerAssignment;
use crate::mail_server::confirm::{MailServer, health_age};
use crate::mail_server::reload;
use crate::node::moment::Moment;
use crate::probe::{NodeProbe, verify_again};
use crate::report::report_status;
use crate::state::AgentState;
use crate::update::{OlderRevision, Update, UpdateMode};
use crate::{Context, Error, lock, run};

/// A reason for a run: the health has changed, or a trial or a revert is unfinished.
pub struct Finding {
    failure: Option<Box<NodeFailure>>,
    /// The state before the check started.
    state: AgentState,
}

/// Runs the health check if the release is unproven, or if the last check is at least `max_age` old. Returns a
/// finding if the health has changed. An unfinished trial or revert is a finding too, without a check.
pub fn check_health(context: Context<'_>, max_age: Duration) -> Option<Finding> {
    let state = monitored_state(context)?;
    let memory = &state.memory;
    let is_recent = health_age(context).is_some_and(|age| age < max_age);
    let needs_frequent_checks = state.watched_until.is_some() && !memory.is_recovering;
    if is_recent && !needs_frequent_checks {
        return None;
    }
    if memory.trial.is_some() || memory.is_recovering {
        return Some(Finding { failure: None, state });
    }
    // After the bake time, only a server knows whether the release has become stable.
    if memory.reload_pending || state.watched_until.as_ref().is_some_and(Moment::has_passed) {
        return None;
    }

    let failure = MailServer::of(context).ok()??.check_health().err();
    let health = if failure.is_some() { NodeHealth::Unhealthy } else { NodeHealth::Healthy };
    if health == memory.health {
        return None;
    }
    Finding { failure, state }.unless_outdated(context)
}

/// Repeats the SMTP checks that passed before the current unproven release. Returns a finding if they now fail.
pub fn probe(context: Context<'_>) -> Option<Finding> {
    let state = stored_state(context)?;
    let memory = &state.memory;
    let guard =
        state.probe_guard.as_ref().filter(|guard| memory.installed == Some(guard.release))?;
    let is_running = !memory.reload_pending && memory.health == NodeHealth::Healthy;
    if !is_running || state.watched_until.as_ref()?.has_passed() {
        return None;
    }
    if !is_monitored(context, &state) {
        return None;
    }
    // An edit of `ECCFG_PROBE` must not wait for the next update.
    let rules = NodeProbe::of(context).ok()?.apply(state.probe_rules.as_ref()?)?;
    let mut baseline = guard.baseline.clone();
    baseline.follow_rules(&rules);
    let failure = verify_again(context, &baseline).err()?;
    Finding { failure: Some(failure), state }.unless_outdated(context)
}

fn stored_state(context: Context<'_>) -> Option<AgentState> {
    Some(AgentState::load(&context.host.working_copy_paths().ok()?.state))
}

fn monitored_state(context: Context<'_>) -> Option<AgentState> {
    stored_state(context).filter(|state| is_monitored(context, state))
}

/// Whether the node takes automatic updates, and these reload a mail server.
fn is_monitored(context: Context<'_>, state: &AgentState) -> bool {
    let Ok(boot) = context.cluster_boot() else { return false };
    let is_manual = boot.is_some_and(|boot| boot.autoupdate == AutoUpdate::Never);
    state.assignment.is_some() && !is_manual && reload::is_enabled(context).unwrap_or(false)
}

impl Finding {
    /// Drops this finding if an update has changed the state since the check began. That update may have caused the
    /// result, and runs the checks itself.
    fn unless_outdated(self, context: Context<'_>) -> Option<Self> {
        let state = monitored_state(context)?;
        let is_current =
            state.memory == self.state.memory && state.probe_guard == self.state.probe_guard;
        is_current.then_some(self)
    }

    /// Records the health, reverts if necessary, and reports the result. Does nothing while another eccfg is at work.
    ///
    /// # Errors
    /// [`Error::Rejected`], which describes a revert, or whatever prevents one.
    pub fn act(self, context: Context<'_>) -> Result<(), Error> {
        let mode = UpdateMode { is_automatic: true, ..UpdateMode::default() };
        let Some(update) = Update::prepare(context, mode)? else { return Ok(()) };
        let paths = context.host.working_copy_paths()?;
        let Some(lock) = WorkingCopyLock::try_acquire(&paths)? else { return Ok(()) };

        // Tested again under the lock, or the failure of one release could revert the next.
        let Some(Self { failure, state }) = self.unless_outdated(context) else { return Ok(()) };
        let Some(assignment) = state.assignment else { return Ok(()) };
        let mut working_copy = context.host.open_working_copy()?;
        lock::recover(context, &lock, &mut working_copy)?;

        update.known_failure.set(failure);
        let response = ServerAssignment::remembered(*assignment);
        let state = AgentState::load_for_update(&paths.state)?;
        let result = run::execute(
            &update,
            None,
            &mut working_copy,
            &mut Some(lock),
            &response,
            OlderRevision::Rejected,
            state,
        );
        if let Err(error) = report_status(context, &working_copy) {
            tracing::debug!("cannot report the node's health: {error}");
        }
        result.map(drop)
    }
}
