//! The steps of a run that take, verify and store the baseline of the SMTP probe.

use ecconfigd_api::{NodeFailure, ReleaseId};
use ecconfigd_fleet::probe::ProbeBaseline;

use super::Execution;
use crate::Error;
use crate::assignment::CheckedOutFiles;
use crate::probe::{ProbeGuard, take_baseline, verify};

/// The baseline for a trial of `release`. `None` without a `probe` stanza.
pub(super) fn baseline(
    run: &Execution<'_>,
    release: ReleaseId,
) -> Result<Option<ProbeBaseline>, Error> {
    let (context, own) = (run.update.context, &run.commands.probe);
    let Some(rules) = run.state.probe_rules.as_ref().filter(|_| !own.is_off()) else {
        return Ok(None);
    };
    let loaded = run.state.memory.installed.unwrap_or(run.current);
    take_baseline(context, run.working_copy, (rules, own), (loaded, release)).map(Some)
}

/// Keeps the baseline of the release that has just been installed, if it has a bake ahead of it.
pub(super) fn start_guard(run: &mut Execution<'_>, baseline: Option<ProbeBaseline>) {
    run.state.probe_guard =
        baseline.map(|baseline| Box::new(ProbeGuard { release: run.current, baseline }));
    update_guard(run);
}

/// Applies the current assignment and settings to the stored baseline.
pub(super) fn update_guard(run: &mut Execution<'_>) {
    let assignment = &run.response.assignment;
    let rules = assignment.settings.as_ref().and_then(|settings| settings.probe.as_deref());
    run.state.probe_rules = rules.cloned();
    let files = CheckedOutFiles(run.working_copy, run.current);
    let guard = run.state.probe_guard.take().filter(|guard| {
        !run.response.is_derived && run.state.memory.is_watched(assignment, &files, guard.release)
    });
    run.state.probe_guard = guard.zip(rules).map(|(mut guard, rules)| {
        guard.baseline.restrict(rules, run.commands.probe.endpoints(rules));
        guard
    });
}

/// The probe's part of a health check.
pub(super) fn verify_guard(run: &Execution<'_>) -> Result<(), Box<NodeFailure>> {
    let guard = run.state.probe_guard.as_ref();
    let guard = guard.filter(|guard| run.state.memory.installed == Some(guard.release));
    guard.map_or(Ok(()), |guard| verify(run.update.context, &guard.baseline))
}
