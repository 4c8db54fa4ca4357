//! The SMTP probe. `ecconfigd_fleet::probe` makes the decisions.
//!
//! | file | content |
//! |---|---|
//! | `mod` | the baseline before a change, and its verification in the trial and in each health check |
//! | `endpoints` | where to connect |
//! | `smtp` | the client |
//! | `certificate` | reads the mail server's certificate |
//! | `command` | runs the site's own probe command |
//! | `status` | finds the failing checks for the node's report, also if the probe may not revert |
//!
//! A *round* runs each check once. The *baseline* lists the checks that passed before a change, and only those can
//! fail the new release.

mod certificate;
mod command;
mod endpoints;
mod smtp;
pub mod status;

use std::thread::sleep;
use std::time::{Duration, Instant};

use ecconfigd_api::{Assignment, FailureStage, NodeFailure, ProbeRules, ReleaseId, SmtpListener};
use ecconfigd_fleet::node::HealthCheck;
use ecconfigd_fleet::probe::{
    CheckResult, MAX_REPLY_TIMEOUT, ProbeBaseline, ProbeRound, ProbeStrikes, ProbeTarget,
    ProbeVerdict, ROUND_INTERVAL, targets,
};
use ecconfigd_worktree::WorkingCopy;

use crate::AgentEvent;

use self::command::ProbeCommand;
use self::endpoints::committed_listeners;
pub use self::endpoints::{NodeProbe, installed_listeners};
pub use self::smtp::is_own_address;
use crate::mail_server::traffic::MailCounters;
use crate::redaction::redactor;
use crate::{Context, Error};

/// The pause before a single round with failures is repeated.
const RETRY: Duration = Duration::from_millis(300);

/// The rules of `assignment` with this node's own settings. `None` if the probe may not revert.
pub fn own_rules(
    context: Context<'_>,
    assignment: &Assignment,
) -> Result<Option<ProbeRules>, Error> {
    let Some(rules) = assigned_rules(assignment) else { return Ok(None) };
    Ok(NodeProbe::of(context)?.apply(rules))
}

/// `None` if the probe only reports.
pub fn assigned_rules(assignment: &Assignment) -> Option<&ProbeRules> {
    assignment.settings.as_ref()?.probe.as_deref()
}

/// Probes the mail server before it changes from the release `before`, unless that has only the samples, to `after`.
/// With `may_hide`, that may restrict a public port to loopback addresses.
pub fn take_baseline(
    context: Context<'_>,
    working_copy: &WorkingCopy,
    rules: &ProbeRules,
    before: Option<ReleaseId>,
    after: ReleaseId,
    may_hide: bool,
) -> Result<ProbeBaseline, Error> {
    let (old_listeners, new_listeners) = match installed_listeners(context)? {
        // A command knows only the installed configuration, so `follow_installed_listeners` runs it again after the reload.
        Some(listeners) => (listeners, Vec::new()),
        None => (
            match before {
                Some(before) => committed_listeners(context, working_copy, before)?,
                None => Vec::new(),
            },
            committed_listeners(context, working_copy, after)?,
        ),
    };
    // The listeners may have been in local edits or in a file outside the repository.
    let running = if old_listeners.is_empty() { &new_listeners } else { &old_listeners };
    let mut targets = targets(rules, running);
    // A floating address that is on another node is worth a warning only if the site has named it.
    targets.retain(|target| !rules.endpoints.is_empty() || smtp::is_local(target));
    let round = run_with_retry(context, &targets, MAX_REPLY_TIMEOUT);
    let mut baseline = ProbeBaseline::new(rules, targets, &round);
    if !may_hide {
        baseline.note_public(running);
    }

    let failed = round.problems().filter(|result| result.has_failed());
    let mut failures: Vec<String> = failed.map(ToString::to_string).collect();
    if let Some(command) = ProbeCommand::of(context) {
        // It has to fail twice, because a transient error would leave the command out of the trial.
        let failure = command.run().or_else(|_| command.run()).err();
        baseline.has_command = failure.is_none();
        failures.extend(failure.map(|failure| failure.last_line()));
    }
    if !failures.is_empty() {
        context.emit(AgentEvent::ProbeFailedBeforeUpdate(&failures));
    }
    baseline.follow_listeners(&new_listeners);
    Ok(baseline)
}

/// The listeners that the node's command prints, or else those in the files of `release`.
pub fn listeners(
    context: Context<'_>,
    working_copy: &WorkingCopy,
    release: ReleaseId,
) -> Result<Vec<SmtpListener>, Error> {
    match installed_listeners(context)? {
        Some(listeners) => Ok(listeners),
        None => committed_listeners(context, working_copy, release),
    }
}

/// Drops the checks for what the installed configuration no longer has. If that is unknown, all of them remain.
pub fn follow_installed_listeners(context: Context<'_>, baseline: &mut ProbeBaseline) {
    match installed_listeners(context) {
        Ok(listeners) => baseline.follow_listeners(&listeners.unwrap_or_default()),
        Err(error) => tracing::debug!("{error}"),
    }
}

/// Repeats a round that fails quickly, because a transient error would disable a check or be reported.
fn run_with_retry(context: Context<'_>, targets: &[ProbeTarget], timeout: Duration) -> ProbeRound {
    let start = Instant::now();
    let round = run_round(context, targets, timeout);
    if !round.results.iter().any(CheckResult::has_failed) || start.elapsed() >= ROUND_INTERVAL {
        return round;
    }
    sleep(RETRY);
    run_round(context, targets, timeout)
}

/// Runs one round, and keeps its rejections out of the traffic counters.
fn run_round(context: Context<'_>, targets: &[ProbeTarget], timeout: Duration) -> ProbeRound {
    let start = Instant::now();
    let round = smtp::run_round(targets, timeout, &redactor(context));
    if round.rejections > 0
        && let Some(counters) = MailCounters::of(context)
    {
        counters.exclude_probe(start.elapsed(), round.rejections);
    }
    round
}

/// Runs all of the baseline's checks on a release that has just been loaded.
pub fn verify_all(context: Context<'_>, baseline: &ProbeBaseline) -> HealthCheck {
    if let Some(port) = baseline.hidden_port {
        let mut failure =
            probe_failure(vec![format!("port {port} is now open only on loopback addresses")]);
        failure.notes.push("if that is intended, run `eccfg rollout retry --accept`".to_owned());
        failure.notes.push(
            "for the first release of a new node, `eccfg pull --retry` confirms it".to_owned(),
        );
        return HealthCheck::ProbeFailed(failure);
    }
    let command = ProbeCommand::of(context).filter(|_| baseline.has_command);
    verify_sessions(context, baseline).and_then(|| match command.map(|command| command.verify()) {
        // A restart may have begun since the sessions.
        Some(Err(failure)) => {
            verify_sessions(context, baseline).and_then(|| HealthCheck::ProbeFailed(failure))
        }
        _ => HealthCheck::Passed,
    })
}

/// Like [`verify_all`] for the frequent rounds of the bake time, which run the site's command only when it is due.
pub fn verify_again(context: Context<'_>, baseline: &ProbeBaseline) -> HealthCheck {
    if ProbeCommand::of(context).is_some_and(|command| command.is_due()) {
        verify_all(context, baseline)
    } else {
        verify_sessions(context, baseline)
    }
}

/// Runs the SMTP checks of the baseline, and repeats them until all pass or one has failed too often.
fn verify_sessions(context: Context<'_>, baseline: &ProbeBaseline) -> HealthCheck {
    let mut strikes = ProbeStrikes::default();
    loop {
        let start = Instant::now();
        // A floating address that has moved to another node says nothing about the release.
        let targets = Vec::from_iter(
            baseline.targets.iter().filter(|target| smtp::is_local(target)).cloned(),
        );
        let mut round = run_round(context, &targets, baseline.reply_timeout);
        round.results.retain(|result| baseline.covers(result));
        match strikes.observe(&round) {
            ProbeVerdict::Passed => return HealthCheck::Passed,
            ProbeVerdict::Repeat => sleep(ROUND_INTERVAL.saturating_sub(start.elapsed())),
            ProbeVerdict::Failed(output) => return HealthCheck::ProbeFailed(probe_failure(output)),
            ProbeVerdict::Unavailable(output) => {
                return HealthCheck::Failed(Vec::new(), probe_failure(output));
            }
        }
    }
}

fn probe_failure(output: Vec<String>) -> Box<NodeFailure> {
    Box::new(NodeFailure { stage: FailureStage::Probe, output, ..NodeFailure::default() })
}

/// The result of [`survey`].
pub struct ProbeSurvey {
    /// How many of the endpoints are on this node right now, and so were probed.
    pub endpoints: usize,
    pub failures: Vec<String>,
    /// Whether every failure is a timeout.
    pub is_only_silent: bool,
    /// See [`ProbeRound::relay_fix`].
    pub relay_fix: Option<String>,
}

/// Runs all checks once, and stores no result.
pub fn survey(context: Context<'_>, rules: &ProbeRules, listeners: &[SmtpListener]) -> ProbeSurvey {
    let mut targets = targets(rules, listeners);
    targets.retain(smtp::is_local);
    let round = smtp::run_round(&targets, MAX_REPLY_TIMEOUT, &redactor(context));
    let mut failures: Vec<String> = round.problems().map(ToString::to_string).collect();
    let mut is_only_silent = round.problems().all(|result| result.has_timed_out());
    if let Some(failure) = ProbeCommand::of(context).and_then(|command| command.run().err()) {
        failures.push(failure.last_line());
        is_only_silent = false;
    }
    let relay_fix = round.relay_fix(&targets);
    ProbeSurvey { endpoints: targets.len(), failures, is_only_silent, relay_fix }
}

#[cfg(test)]
mod tests {
    use ecconfigd_fleet::probe::{CheckOutcome, ProbeCheck, Refusal};

    use super::*;

    #[test]
    fn address_that_has_left_the_node_does_not_fail_the_release() {
        let endpoint = ([203, 0, 113, 9], 25).into();
        let rules = ProbeRules { endpoints: vec![endpoint], ..ProbeRules::default() };
        let greeted = CheckResult {
            endpoint,
            check: ProbeCheck::Greeting,
            outcome: CheckOutcome::Passed,
            refusal: Refusal::default(),
        };
        let round = ProbeRound { results: vec![greeted], ..ProbeRound::default() };
        let baseline = ProbeBaseline::new(&rules, targets(&rules, &[]), &round);
        assert_eq!(baseline.targets.len(), 1);
        let check = verify_sessions(crate::context::tests::context(), &baseline);
        assert!(matches!(check, HealthCheck::Passed));
    }
}
