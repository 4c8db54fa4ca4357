//! The SMTP probe. `ecconfigd_fleet::probe` makes the decisions.
//!
//! | file | content |
//! |---|---|
//! | `mod` | the baseline before a change, and its verification in the trial and in each health check |
//! | `endpoints` | where to connect |
//! | `smtp` | the client |
//! | `status` | finds the failing checks for the node's report, with or without a `probe` stanza |

mod endpoints;
mod smtp;
pub mod status;

use std::net::SocketAddr;
use std::thread::sleep;
use std::time::{Duration, Instant};

use ecconfigd_api::{FailureStage, NodeFailure, ProbeRules, ReleaseId};
use ecconfigd_fleet::probe::{
    MAX_REPLY_TIMEOUT, ProbeBaseline, ProbeRound, ProbeStrikes, ProbeTarget, ProbeVerdict,
    ROUND_INTERVAL, targets,
};
use ecconfigd_worktree::WorkingCopy;
use serde::{Deserialize, Serialize};

use crate::AgentEvent;

pub use self::endpoints::EndpointOverride;
pub use self::smtp::is_own_address;
use crate::mail_server::traffic::MailCounters;
use crate::redaction::redactor;
use crate::{Context, Error};

/// The pause before a single round with failures is repeated.
const RETRY: Duration = Duration::from_millis(300);

/// What the node needs to probe an unproven release.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeGuard {
    pub release: ReleaseId,
    pub baseline: ProbeBaseline,
}

/// Probes the mail server before it changes from the release `before` to `after`.
///
/// # Errors
/// If the listeners are needed, and the repositories cannot be read.
pub fn take_baseline(
    context: Context<'_>,
    working_copy: &WorkingCopy,
    (rules, own): (&ProbeRules, &EndpointOverride),
    (before, after): (ReleaseId, ReleaseId),
) -> Result<ProbeBaseline, Error> {
    let endpoints = match own.endpoints(rules) {
        Some(endpoints) => endpoints.to_vec(),
        // Removing a listener is deliberate, but losing all of them is not.
        None => match endpoints::listeners(context, working_copy, after)? {
            listeners if listeners.is_empty() => {
                endpoints::listeners(context, working_copy, before)?
            }
            listeners => listeners,
        },
    };
    let targets = targets(rules, &endpoints);
    let round = run_with_retry(context, &targets, MAX_REPLY_TIMEOUT);
    let failures = round.failures();
    if !failures.is_empty() {
        context.emit(AgentEvent::ProbeFailedBeforeUpdate(&failures));
    }
    Ok(ProbeBaseline::new(targets, &round))
}

/// Repeats a round that fails quickly, because a transient error would disable a check or be reported.
fn run_with_retry(context: Context<'_>, targets: &[ProbeTarget], timeout: Duration) -> ProbeRound {
    let (start, round) = (Instant::now(), run_round(context, targets, timeout));
    if round.failures().is_empty() || start.elapsed() >= ROUND_INTERVAL {
        return round;
    }
    sleep(RETRY);
    run_round(context, targets, timeout)
}

/// Runs one round, and keeps its rejections out of the traffic counters.
fn run_round(context: Context<'_>, targets: &[ProbeTarget], timeout: Duration) -> ProbeRound {
    let round = smtp::run_round(targets, timeout, &redactor(context));
    if round.rejections > 0
        && let Some(counters) = MailCounters::of(context)
    {
        counters.exclude_probe(round.rejections);
    }
    round
}

/// Runs the baseline's checks, and repeats them while any fails.
///
/// # Errors
/// The failing checks, once one has failed too often.
pub fn verify(context: Context<'_>, baseline: &ProbeBaseline) -> Result<(), Box<NodeFailure>> {
    let mut strikes = ProbeStrikes::default();
    loop {
        let start = Instant::now();
        // A floating address that has moved to another node says nothing about the release.
        let targets =
            Vec::from_iter(baseline.targets.iter().filter(|it| smtp::is_local(it)).cloned());
        match strikes.observe(&run_round(context, &targets, baseline.reply_timeout)) {
            ProbeVerdict::Passed => return Ok(()),
            ProbeVerdict::Repeat => sleep(ROUND_INTERVAL.saturating_sub(start.elapsed())),
            ProbeVerdict::Failed(output) => {
                let stage = FailureStage::Probe;
                return Err(Box::new(NodeFailure { stage, output, ..NodeFailure::default() }));
            }
        }
    }
}

/// The result of [`survey`].
pub struct ProbeSurvey {
    /// How many of the endpoints are on this node right now, and so were probed.
    pub endpoints: usize,
    pub failures: Vec<String>,
    /// Whether every failure is a timeout.
    pub is_only_silent: bool,
}

/// Runs one round, and records nothing.
pub fn survey(context: Context<'_>, rules: &ProbeRules, endpoints: &[SocketAddr]) -> ProbeSurvey {
    let mut targets = targets(rules, endpoints);
    targets.retain(smtp::is_local);
    let round = smtp::run_round(&targets, MAX_REPLY_TIMEOUT, &redactor(context));
    let mut causes = round.results.iter().filter_map(|result| result.failure.as_deref());
    let is_only_silent = causes.all(|cause| cause == smtp::TIMED_OUT);
    ProbeSurvey { endpoints: targets.len(), failures: round.failures(), is_only_silent }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_that_has_left_the_node_does_not_fail_the_release() {
        let targets = targets(&ProbeRules::default(), &[([203, 0, 113, 9], 25).into()]);
        let baseline = ProbeBaseline { targets, reply_timeout: MAX_REPLY_TIMEOUT };
        assert_eq!(verify(crate::context::tests::context(), &baseline), Ok(()));
    }
}
