//! The steps of a run that take, verify and store the baseline of the SMTP probe.
//!
//! The *baseline* lists the checks that passed before a release was loaded, which must keep passing with it. The
//! *guard* stores that baseline until the release is stable, so that each health check can repeat them.

use ecconfigd_api::{AssignmentKind, NodeFailure, ProbeRules, ReleaseId};
use ecconfigd_fleet::agent::AgentMemory;
use ecconfigd_fleet::probe::{ControlVerdict, ProbeBaseline, ProbeControl};

use super::Execution;
use crate::Error;
use crate::assignment::CheckedOutFiles;
use crate::probe::{
    PortOpening, ProbeGuard, follow_installed_listeners, listeners, status, take_baseline,
    verify_again, verify_all,
};

/// The baseline for a trial of `release`. `None` without a `probe` stanza. On the way back from a stopped release, it
/// has what passed with the stable one, for which no candidate may set the standard.
pub(super) fn baseline(
    run: &Execution<'_>,
    release: ReleaseId,
) -> Result<Option<ProbeBaseline>, Error> {
    let Some(rules) = own_rules(run) else { return Ok(None) };
    let files = CheckedOutFiles::new(run.working_copy, run.current);
    if run.state.memory.is_way_back(&files, release)
        && let Some(stable) = run.state.memory.last_stable
    {
        let mut earlier = status::passed_with(&run.working_copy.paths.state, stable);
        if let Some(earlier) = &mut earlier {
            earlier.follow_rules(&rules);
        }
        return Ok(earlier);
    }
    let loaded = run.state.memory.installed.unwrap_or(run.current);
    let may_hide = |port| may_hide_port(run, release, port);
    take_baseline(run.update.context, run.working_copy, &rules, loaded, release, may_hide).map(Some)
}

/// Whether `release` may restrict a public port to loopback addresses.
fn may_hide_port(run: &Execution<'_>, release: ReleaseId, port: u16) -> bool {
    let memory = &run.state.memory;
    // Only a person knows whether a new node has a distribution's default configuration, or is receiving mail.
    let Some(loaded) = memory.installed else {
        return run.update.mode.retries_rejected;
    };
    let Some(opening) = run.state.port_openings.get(&port) else { return false };
    let is_undo = memory.is_undoing && release == run.response.assignment.stable.id();
    is_undo && opening.is_undone(run.working_copy, loaded, release).unwrap_or(false)
}

fn own_rules(run: &Execution<'_>) -> Option<ProbeRules> {
    run.commands.probe.apply(run.state.probe_rules.as_ref()?)
}

/// Remembers the ports that were private `before` a trial, so that an undo can close them again.
pub(super) fn note_private_ports(
    run: &mut Execution<'_>,
    before: &AgentMemory,
    baseline: &ProbeBaseline,
) {
    if let Some(private) = before.installed
        && before.last_stable == Some(private)
    {
        for port in &baseline.private_ports {
            run.state
                .port_openings
                .insert(*port, PortOpening { before: private, after: run.current });
        }
    }
}

/// Keeps the baseline of the release that has just been installed, if it has a bake ahead of it.
pub(super) fn start_guard(run: &mut Execution<'_>, baseline: Option<ProbeBaseline>) {
    run.state.probe_guard =
        baseline.map(|baseline| Box::new(ProbeGuard { release: run.current, baseline }));
    update_guard(run);
    if let Some(guard) = &mut run.state.probe_guard {
        follow_installed_listeners(run.update.context, &mut guard.baseline);
    }
}

/// Applies the current assignment and settings to the stored baseline.
pub(super) fn update_guard(run: &mut Execution<'_>) {
    let assignment = &run.response.assignment;
    let rules = assignment.settings.as_ref().and_then(|settings| settings.probe.as_deref());
    run.state.probe_rules = rules.cloned();
    let files = CheckedOutFiles::new(run.working_copy, run.current);

    // The guard ends when its release is proven, or when the probe is turned off.
    let Some(mut guard) = run.state.probe_guard.take() else { return };
    let is_watched =
        !run.response.is_derived && run.state.memory.is_watched(assignment, &files, guard.release);
    if is_watched && let Some(rules) = own_rules(run) {
        guard.baseline.follow_rules(&rules);
        run.state.probe_guard = Some(guard);
    }
}

/// The probe's part of a health check.
pub(super) fn verify_guard(run: &Execution<'_>) -> Result<(), Box<NodeFailure>> {
    match &run.state.probe_guard {
        Some(guard) if run.state.memory.installed == Some(guard.release) => {
            verify_again(run.update.context, &guard.baseline)
        }
        _ => Ok(()),
    }
}

/// Probes a release that was installed while the mail server was down, now that it is up.
pub(super) fn verify_untried(run: &mut Execution<'_>) -> Result<(), Box<NodeFailure>> {
    let context = run.update.context;
    if run.state.memory.is_untried(run.current)
        && run.response.assignment.kind != AssignmentKind::Held
        && let Some(rules) = own_rules(run)
        && let Some(mut baseline) =
            status::passed_before(&run.working_copy.paths.state, run.current)
    {
        baseline.follow_rules(&rules);
        let control = ProbeControl::new(run.current, baseline.clone());
        baseline.follow_listeners(
            &listeners(context, run.working_copy, run.current).unwrap_or_default(),
        );
        let result = verify_all(context, &baseline);
        // The failure of a candidate stops its rollout, which only a person retries.
        if result.is_err() && run.current == run.response.assignment.stable.id() {
            run.state.probe_control = Some(Box::new(control));
        }
        return result;
    }
    Ok(())
}

/// Repeats the checks of a failed [`verify_untried`] after the revert, and clears the failure if they call for a trial.
pub(super) fn run_control(run: &mut Execution<'_>) {
    let rules = own_rules(run);
    let memory = &mut run.state.memory;
    let is_reverted = memory.installed == memory.last_stable && !memory.reload_pending;
    let Some(mut control) = run.state.probe_control.take_if(|_| is_reverted) else { return };
    let Some(rules) = rules else { return };
    if memory.failures.iter().all(|failed| failed.release != control.release) {
        return;
    }
    control.baseline.follow_rules(&rules);
    match control.observe(verify_all(run.update.context, &control.baseline).is_ok()) {
        ControlVerdict::ReleaseIsAtFault => {}
        ControlVerdict::Undecided => run.state.probe_control = Some(control),
        ControlVerdict::NeedsTrial => memory.clear_failures_of(control.release),
    }
}
