//! Checks the mail server, and reverts between updates without waiting for a server.
//!
//! The checks take no lock. Only if their result changes the node's memory does a run follow.

use std::time::Duration;

use ecconfigd_api::{NodeHealth, UpdateMethod};
use ecconfigd_fleet::node::{HealthCheck, NodeMemory};
use ecconfigd_worktree::WorkingCopyLock;

use crate::assignment::checked_out;
use crate::mail_server::daemons::Daemons;
use crate::mail_server::health::health_age;
use crate::mail_server::reload;
use crate::node::moment;
use crate::probe::{own_rules, verify_again};
use crate::report::report_status;
use crate::state::AgentState;
use crate::update::{Update, UpdateMode, UpdateResult};
use crate::{Context, Error, lock, run};

/// Runs the health check and then the probe.
pub fn check_all(context: Context<'_>, state: &AgentState) -> HealthCheck {
    check_daemons(context).and_then(|| repeat_probe(context, state).unwrap_or(HealthCheck::Passed))
}

fn check_daemons(context: Context<'_>) -> HealthCheck {
    // The run reports an invalid `environment` file.
    let daemons =
        Daemons::of(context).ok().filter(|_| reload::is_enabled(context).unwrap_or(false));
    daemons.map_or(HealthCheck::Passed, |daemons| daemons.check_health())
}

/// Repeats the SMTP checks that passed before the candidate of a wave. `None` unless they now fail.
fn repeat_probe(context: Context<'_>, state: &AgentState) -> Option<HealthCheck> {
    let mut baseline = state.guarded_checks()?.clone();
    // An edit of `ECCFG_PROBE` must not wait for the next update.
    baseline.follow_rules(&own_rules(context, state.memory.as_ref()?.assignment()).ok()??);
    match verify_again(context, &baseline) {
        HealthCheck::Passed => None,
        // The site's own probe command also fails while the mail server is down.
        failed => Some(check_daemons(context).and_then(|| failed)),
    }
}

/// Whether recording this result would change `state`.
pub fn is_news(check: &HealthCheck, state: &AgentState) -> bool {
    let has_passed = matches!(check, HealthCheck::Passed);
    state.memory.as_ref().is_some_and(|memory| memory.is_news(has_passed, moment::since_boot()))
        || state.boot != moment::boot()
        || matches!(check, HealthCheck::ProbeFailed(_))
}

/// A reason for a run without a server.
pub struct Finding {
    check: HealthCheck,
    /// The memory before the check started.
    memory: NodeMemory,
}

/// The time until the next health check. `None` on a node that has none.
pub fn until_health_check(context: Context<'_>) -> Option<Duration> {
    let memory = monitored_state(context)?.memory?;
    Some(memory.until_check(health_age(context).unwrap_or(Duration::MAX), moment::since_boot()))
}

/// Runs the health check. Returns a finding if its result is news, or a revert is unfinished.
pub fn check_health(context: Context<'_>) -> Option<Finding> {
    let state = monitored_state(context)?;
    let memory = state.memory.clone()?;
    // While the mail server is healthy, the probe has its own thread. A recovery has to pass both, because a mail
    // server can respond to the health check while its ports are closed.
    let check = match memory.health() {
        NodeHealth::Healthy => check_daemons(context),
        _ => check_all(context, &state),
    };
    (is_news(&check, &state) || memory.is_reverting()).then_some(Finding { check, memory })
}

/// Whether a trial was interrupted, and has left the mail server healthy.
pub fn can_resume_trial(context: Context<'_>) -> bool {
    let memory = monitored_state(context).and_then(|state| state.memory);
    memory.is_some_and(|memory| memory.is_reverting())
        && matches!(check_daemons(context), HealthCheck::Passed)
}

/// Whether the node is in a wave, so that the SMTP probe goes on after the trial.
pub fn is_probing(context: Context<'_>) -> bool {
    monitored_state(context).is_some_and(|state| state.guarded_checks().is_some())
}

/// Runs the SMTP probe if the node is in a wave. Returns a finding if it fails.
pub fn probe(context: Context<'_>) -> Option<Finding> {
    let state = AgentState::load(&context.host.working_copy_paths().ok()?.state);
    if state.memory.as_ref()?.health() != NodeHealth::Healthy {
        return None;
    }
    let check = repeat_probe(context, &state)?;
    Some(Finding { check, memory: state.memory? })
}

/// Checks the mail server and reverts if necessary, when no server can be reached.
///
/// # Errors
/// As for [`Finding::act`].
pub fn check_without_server(context: Context<'_>, mode: UpdateMode) -> Result<UpdateResult, Error> {
    let Some(state) = monitored_state(context) else { return Ok(UpdateResult::UpToDate) };
    let check = check_all(context, &state);
    let is_news = is_news(&check, &state);
    match state.memory {
        Some(memory) if is_news || !memory.is_at_rest() => {
            Finding { check, memory }.act(context, mode)
        }
        _ => Ok(UpdateResult::UpToDate),
    }
}

/// The state of a node that reloads a mail server.
fn monitored_state(context: Context<'_>) -> Option<AgentState> {
    let paths = context.host.working_copy_paths().ok()?;
    reload::is_enabled(context).ok()?.then(|| AgentState::load(&paths.state))
}

impl Finding {
    /// Records the health, reverts if necessary, and reports the result. Does nothing while another eccfg is at work,
    /// and does not revert if cluster.boot forbids an update in this `mode`.
    ///
    /// # Errors
    /// [`Error::Rejected`], which describes a revert, or whatever prevents one.
    pub fn act(self, context: Context<'_>, mode: UpdateMode) -> Result<UpdateResult, Error> {
        let update = Update::new(context, mode)?;
        let paths = context.host.working_copy_paths()?;
        let Some(lock) = WorkingCopyLock::try_acquire(&paths)? else {
            return Ok(UpdateResult::Postponed);
        };
        // An update since the check began may have caused its result, and has run its own.
        let state = AgentState::load(&paths.state);
        let Some(before) =
            state.memory.filter(|memory| memory.differs_only_in_health(&self.memory))
        else {
            return Ok(UpdateResult::Postponed);
        };

        let mut working_copy = context.host.open_working_copy()?;
        lock::recover(context, &lock, &mut working_copy)?;
        let result = run::execute(&update, None, &mut working_copy, &lock, self.check);
        drop(lock);

        // The servers need not hear of each second of the bake time.
        let release = checked_out(&working_copy)?;
        let news = |memory: &NodeMemory| {
            let mut report = memory.report(release, true, false, UpdateMethod::Watch);
            report.healthy_for = u32::from(report.healthy_for >= memory.assignment().bake);
            report
        };
        let after = AgentState::load(&paths.state).memory;
        let is_news =
            after.as_ref().map(news) != Some(news(&before)) || state.boot != moment::boot();
        if (result.is_err() || is_news)
            && let Err(error) = report_status(context, &working_copy)
        {
            tracing::debug!("cannot report the node's health: {error}");
        }
        result
    }
}
