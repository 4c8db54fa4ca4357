//! The failing checks in the node's report. They are only shown, and never affect the node's health.
//!
//! The checks run after an update has been reported, so they do not delay it.

use std::fs;
use std::path::Path;

use ecconfigd_api::{Assignment, NodeHealth, ProbeRules, ReleaseId, SmtpListener};
use ecconfigd_base::files;
use ecconfigd_base::message::ToMessage;
use ecconfigd_base::time::unix_now;
use ecconfigd_fleet::probe::{MAX_REPLY_TIMEOUT, MIN_REPLY_TIMEOUT, ProbeBaseline, targets};
use ecconfigd_worktree::WorkingCopy;
use serde::{Deserialize, Serialize};

use super::smtp::is_local;
use super::{NodeProbe, ProbeCommand, assigned_rules, listeners, run_with_retry};
use crate::mail_server::reload;
use crate::report::{is_node_working_copy, report_status};
use crate::state::AgentState;
use crate::{Context, Error, lock};

/// The file in the state directory.
const FILE: &str = "probe.json";
/// The time between probes while a check is failing or the release is unproven.
const REPEAT_SECONDS: i64 = 30;
const NO_ENDPOINTS: &str =
    "nothing to probe; set endpoints in the probe stanza, or ECCFG_LISTENERS";
const TURNED_OFF: &str = "ECCFG_PROBE=off disables the probe stanza on this node";

#[derive(Serialize, Deserialize)]
struct ProbeStatus {
    release: ReleaseId,
    rules: Option<ProbeRules>,
    /// When the checks ran, in Unix seconds.
    time: i64,
    failures: Option<String>,
    /// What has worked with `release`.
    passed: Option<ProbeBaseline>,
    /// What had worked with the release before it.
    expected: Option<ProbeBaseline>,
}

impl ProbeStatus {
    fn load(directory: &Path) -> Option<Self> {
        serde_json::from_slice(&fs::read(directory.join(FILE)).ok()?).ok()
    }

    /// What had worked with the release before `release`.
    fn passed_before(self, release: ReleaseId) -> Option<ProbeBaseline> {
        if self.release == release { self.expected } else { self.passed }
    }

    /// Whether these results still apply. They expire with the release or the rules, and after [`REPEAT_SECONDS`]
    /// while a check fails or the release is not stable.
    fn is_current(&self, release: ReleaseId, assignment: &Assignment, now: i64) -> bool {
        let is_recent = (0..REPEAT_SECONDS).contains(&now.saturating_sub(self.time));
        let needs_repeating = self.failures.is_some() || release != assignment.stable.id();
        self.release == release
            && self.rules.as_ref() == assigned_rules(assignment)
            && (is_recent || !needs_repeating)
    }
}

/// The checks that failed when they last ran, on one line.
pub fn failures(state_directory: &Path) -> Option<String> {
    ProbeStatus::load(state_directory)?.failures
}

/// The checks that passed when they last ran before `release` was installed, as far as they apply to it.
pub fn earlier_baseline(
    context: Context<'_>,
    working_copy: &WorkingCopy,
    rules: &ProbeRules,
    release: ReleaseId,
) -> Option<ProbeBaseline> {
    let mut baseline = ProbeStatus::load(&working_copy.paths.state)?.passed_before(release)?;
    baseline.follow_rules(rules);
    baseline.follow_listeners(&listeners(context, working_copy, release).unwrap_or_default());
    Some(baseline)
}

/// Runs the checks if that is due, and reports a different result. Logs an error, and then returns false.
pub fn refresh(context: Context<'_>) -> bool {
    let result = try_refresh(context);
    result.inspect_err(|error| tracing::debug!("cannot run the SMTP probe: {error}")).is_ok()
}

/// Runs the checks, and fills in `status.failures` and `status.passed`. If the site has not configured a probe, a
/// timeout or an untested check is reported only if that check worked with the previous release.
fn examine(
    context: Context<'_>,
    rules: &ProbeRules,
    listeners: &[SmtpListener],
    status: &mut ProbeStatus,
) {
    let is_requested = *rules != ProbeRules::default();
    let mut targets = targets(rules, listeners);
    let mut problems = Vec::new();
    if is_requested && targets.is_empty() {
        problems.push(NO_ENDPOINTS.to_owned());
    }
    if let Some(expected) = &mut status.expected {
        expected.follow_listeners(listeners);
        targets.iter_mut().for_each(|target| expected.expect_at(target));
    }

    // If nobody has asked for these listeners, one on a floating address or behind a proxy is not worth a warning.
    targets.retain(|target| is_requested || is_local(target));
    let timeout = if is_requested { MAX_REPLY_TIMEOUT } else { MIN_REPLY_TIMEOUT };
    let round = run_with_retry(context, &targets, timeout);
    for result in round.problems() {
        let has_worked = status.expected.as_ref().is_some_and(|expected| expected.covers(result));
        if is_requested || has_worked || (result.has_failed() && !result.has_timed_out()) {
            problems.push(result.to_string());
        }
    }
    let failure = ProbeCommand::of(context).and_then(|command| command.run().err());
    problems.extend(failure.map(|failure| failure.without_secrets().last_line()));
    status.failures = (!problems.is_empty()).then(|| problems.join("; "));
    let mut passed = ProbeBaseline::new(rules, targets, &round);
    passed.note_public(listeners);
    status.passed = Some(passed);
}

/// Probes the installed release unless the stored results are current, stores the new ones, and sends a report if
/// the failures have changed.
fn try_refresh(context: Context<'_>) -> Result<(), Error> {
    let directory = context.host.working_copy_paths()?.state;
    let state = AgentState::load(&directory);
    let previous = ProbeStatus::load(&directory);
    let Some(memory) = &state.memory else { return Ok(()) };
    let reloads = reload::is_enabled(context)?;
    // Results from a mail server that is down or reloading would replace the record of what has worked.
    let is_running = memory.loaded().is_some() && memory.health() == NodeHealth::Healthy;
    let release = memory.current().release.id();
    let is_current =
        |status: &ProbeStatus| status.is_current(release, memory.assignment(), unix_now());
    if (reloads && !is_running) || previous.as_ref().is_some_and(is_current) {
        return Ok(());
    }

    let reported = previous.as_ref().and_then(|status| status.failures.clone());
    let assigned = assigned_rules(memory.assignment()).cloned();
    let stanza = assigned.clone().unwrap_or_default();
    let own = NodeProbe::of(context)?;
    let rules = own.apply(&stanza).filter(|_| reloads);
    let overrides_stanza = own == NodeProbe::Off && stanza != ProbeRules::default();
    // Without a probe, there may still be a warning to add or an old failure to clear.
    if rules.is_none() && !overrides_stanza && reported.is_none() {
        return Ok(());
    }
    let mut working_copy = context.host.open_working_copy()?;
    if !is_node_working_copy(context, &working_copy)? {
        return Ok(());
    }

    let mut status = ProbeStatus {
        release,
        rules: assigned,
        time: unix_now(),
        failures: overrides_stanza.then(|| TURNED_OFF.to_owned()),
        passed: None,
        expected: previous.and_then(|last| last.passed_before(release)),
    };
    if let Some(rules) = &rules {
        match listeners(context, &working_copy, release) {
            Ok(listeners) => examine(context, rules, &listeners, &mut status),
            Err(error) => status.failures = Some(error.to_message().one_line()),
        }
    }

    // If an update has run meanwhile, the results may be those of another release.
    if AgentState::load(&directory).memory.is_none_or(|after| after.loaded() != memory.loaded()) {
        return Ok(());
    }
    let file = directory.join(FILE);
    let text = serde_json::json!(status).to_string();
    files::replace(&file, &text, 0o644, None).map_err(Error::file(&file))?;
    if status.failures != reported {
        lock::refresh(context, &mut working_copy)?;
        report_status(context, &working_copy)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use ecconfigd_api::{NumberedCommit, Release};
    use ecconfigd_fleet::node::NodeMemory;
    use ecconfigd_git::protocol::Id;

    use super::*;

    const RELEASE: ReleaseId = ReleaseId { own: Id::ZERO, global: Id::ZERO };

    fn passed() -> ProbeStatus {
        ProbeStatus {
            release: RELEASE,
            rules: None,
            time: 0,
            failures: None,
            passed: None,
            expected: None,
        }
    }

    #[test]
    fn silent_listener_and_floating_address_are_not_reported_without_a_stanza() {
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let listeners = format!("{}\n203.0.113.9:25\n127.0.0.1:1", silent.local_addr().unwrap());
        let listeners = ecconfigd_fleet::probe::parse_listeners(&listeners).unwrap();
        let mut status = passed();
        examine(crate::context::tests::context(), &ProbeRules::default(), &listeners, &mut status);
        assert_eq!(status.failures.unwrap(), "127.0.0.1:1: no SMTP service: connection refused");
    }

    #[test]
    fn checks_repeat_only_after_a_change_in_a_bake_or_to_clear_a_failure() {
        let none = NumberedCommit { commit: Id::ZERO, revision: 0 };
        let assignment = NodeMemory::unnumbered_assignment(Release { own: none, global: none });
        assert!(passed().is_current(RELEASE, &assignment, 86_400));
        let failed = ProbeStatus { failures: Some("refused".into()), ..passed() };
        assert!(failed.is_current(RELEASE, &assignment, 1));
        assert!(!failed.is_current(RELEASE, &assignment, REPEAT_SECONDS));
        let candidate = ReleaseId { own: Id::from_bytes([1; 20]), ..RELEASE };
        let baking = ProbeStatus { release: candidate, ..passed() };
        assert!(!baking.is_current(candidate, &assignment, REPEAT_SECONDS));
        let with_stanza = ProbeStatus { rules: Some(ProbeRules::default()), ..passed() };
        assert!(!with_stanza.is_current(RELEASE, &assignment, 1));
    }
}
