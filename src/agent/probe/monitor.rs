//! Probes an unproven release between updates, and reverts it without waiting for a server.

use ecconfigd_api::{NodeFailure, NodeHealth};
use ecconfigd_momentum::AutoUpdate;

use super::{EndpointOverride, ProbeGuard, verify};
use crate::assignment::ServerAssignment;
use crate::mail_server::reload;
use crate::mail_server::traffic::BOOT;
use crate::report::{is_node_working_copy, report_status};
use crate::state::AgentState;
use crate::update::{OlderRevision, Update, UpdateMode};
use crate::{Context, Error, lock, run};

/// A release that has failed the probe, but has not been reverted yet.
pub struct ProbeAlarm {
    failure: Box<NodeFailure>,
    /// The state before the probe started.
    state: AgentState,
}

/// Verifies the baseline, if the mail server runs an unproven release that has one, and if the node may revert it.
pub fn check(context: Context<'_>) -> Option<ProbeAlarm> {
    let directory = context.host.working_copy_paths().ok()?.state;
    let state = AgentState::load(&directory);
    let (mut baseline, rules) =
        (active_guard(&state)?.baseline.clone(), state.probe_rules.as_ref()?);
    let is_manual =
        context.cluster_boot().ok()?.is_some_and(|boot| boot.autoupdate == AutoUpdate::Never);
    if is_manual || !reload::is_enabled(context).ok()? {
        return None;
    }
    // An edit of `ECCFG_PROBE` must not wait for the next update.
    baseline.restrict(rules, EndpointOverride::of(context).ok()?.endpoints(rules));
    let failure = verify(context, &baseline).err()?;
    // Tested now too, because a reload of the same release leaves no trace once it has released the lock.
    Some(ProbeAlarm { failure, state }).filter(|it| it.applies_to(&AgentState::load(&directory)))
}

fn active_guard(state: &AgentState) -> Option<&ProbeGuard> {
    let memory = &state.memory;
    let is_running = !memory.reload_pending && memory.health == NodeHealth::Healthy;
    let guard = state.probe_guard.as_deref().filter(|it| it.boot == *BOOT);
    guard.filter(|it| is_running && memory.installed == Some(it.release))
}

impl ProbeAlarm {
    /// Another update may have caused the failure. It runs the probe itself.
    fn applies_to(&self, state: &AgentState) -> bool {
        state.memory == self.state.memory && state.probe_guard == self.state.probe_guard
    }

    /// Runs an update for the last assignment, in which the health check fails, and then reports the result.
    ///
    /// # Errors
    /// Normally [`Error::Rejected`], which describes the revert.
    pub fn revert(self, context: Context<'_>) -> Result<(), Error> {
        let mode = UpdateMode { is_automatic: true, ..UpdateMode::default() };
        let Some(update) = Update::prepare(context, mode)? else { return Ok(()) };
        let (lock, mut working_copy) = lock::acquire(context)?;
        let state = AgentState::load(&working_copy.paths.state);
        let Some(guard) = active_guard(&state).filter(|_| self.applies_to(&state)) else {
            return Ok(());
        };
        if !is_node_working_copy(context, &working_copy)? {
            return Ok(());
        }
        let response = ServerAssignment::remembered(guard.assignment.clone());
        update.probe_failure.set(Some(self.failure));
        let (response, lock) = ((&response, OlderRevision::Rejected), &mut Some(lock));
        let result = run::execute(&update, None, &mut working_copy, lock, response, state);
        *lock = None;
        if let Err(error) = report_status(context, &working_copy) {
            tracing::debug!("cannot report the failure: {error}");
        }
        result.map(drop)
    }
}
