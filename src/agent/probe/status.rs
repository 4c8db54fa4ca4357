//! The failing checks in the node's report. They are only shown, and never affect the node's health.
//!
//! The checks run after an update has been reported, so they do not delay it.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use ecconfigd_api::{ProbeRules, ReleaseId};
use ecconfigd_base::files;
use ecconfigd_base::time::unix_now;
use ecconfigd_fleet::probe::{MAX_REPLY_TIMEOUT, MIN_REPLY_TIMEOUT, targets};
use serde::{Deserialize, Serialize};

use super::endpoints::{EndpointOverride, listeners};
use super::run_with_retry;
use super::smtp::{TIMED_OUT, is_local};
use crate::mail_server::reload;
use crate::report::{is_node_working_copy, report_status};
use crate::state::AgentState;
use crate::{Context, Error, lock};

/// The file in the state directory.
const FILE: &str = "probe.json";
/// The time between probes while a check is failing or the release is unproven.
const REPEAT_SECONDS: i64 = 30;
const NO_ENDPOINTS: &str = "nothing to probe; set endpoints in the probe stanza, or ECCFG_PROBE";

#[derive(Serialize, Deserialize)]
struct ProbeStatus {
    release: ReleaseId,
    rules: Option<ProbeRules>,
    /// When the checks ran, in Unix seconds.
    time: i64,
    failures: Option<String>,
}

impl ProbeStatus {
    fn load(directory: &Path) -> Option<Self> {
        serde_json::from_slice(&fs::read(directory.join(FILE)).ok()?).ok()
    }

    fn is_current(&self, state: &AgentState, now: i64) -> bool {
        let memory = &state.memory;
        let is_unproven = state.has_rollouts && memory.last_stable != memory.installed;
        let is_recent = (0..REPEAT_SECONDS).contains(&now.saturating_sub(self.time));
        memory.installed == Some(self.release)
            && self.rules == state.probe_rules
            && (is_recent || self.failures.is_none() && !is_unproven)
    }
}

/// The checks that failed when they last ran, on one line.
pub fn failures(state_directory: &Path) -> Option<String> {
    ProbeStatus::load(state_directory)?.failures
}

/// Runs the checks if that is due, and reports a different result. Logs an error, and then returns false.
pub fn refresh(context: Context<'_>) -> bool {
    let result = try_refresh(context);
    result.inspect_err(|error| tracing::debug!("cannot run the SMTP probe: {error}")).is_ok()
}

/// The failures of listeners that nobody has asked to probe. A floating address may be on another node, and a silent
/// listener may expect TLS or the PROXY protocol, so neither is reported.
fn listener_failures(context: Context<'_>, listeners: &[SocketAddr]) -> Vec<String> {
    let mut targets = targets(&ProbeRules::default(), listeners);
    targets.retain(is_local);
    let mut round = run_with_retry(context, &targets, MIN_REPLY_TIMEOUT);
    round.results.retain(|result| result.failure.as_deref() != Some(TIMED_OUT));
    round.failures()
}

fn try_refresh(context: Context<'_>) -> Result<(), Error> {
    let directory = context.host.working_copy_paths()?.state;
    let (state, previous) = (AgentState::load(&directory), ProbeStatus::load(&directory));
    let Some(release) = state.memory.installed else { return Ok(()) };
    if state.memory.trial.is_some()
        || previous.as_ref().is_some_and(|status| status.is_current(&state, unix_now()))
    {
        return Ok(());
    }
    let (own, previous) = (EndpointOverride::of(context)?, previous.and_then(|it| it.failures));
    let is_enabled = !own.is_off() && reload::is_enabled(context)?;
    // A report in the middle of a reload would show that as failed.
    if is_enabled && state.memory.reload_pending || !is_enabled && previous.is_none() {
        return Ok(());
    }
    let mut working_copy = context.host.open_working_copy()?;
    if !is_node_working_copy(context, &working_copy)? {
        return Ok(());
    }
    let rules = state.probe_rules.clone().unwrap_or_default();
    let endpoints = match own.endpoints(&rules) {
        _ if !is_enabled => Vec::new(),
        Some(endpoints) => endpoints.to_vec(),
        None => listeners(context, &working_copy, release)?,
    };
    let failures = if state.probe_rules.is_none() && own.endpoints(&rules).is_none() {
        listener_failures(context, &endpoints).join("; ")
    } else if is_enabled && endpoints.is_empty() {
        NO_ENDPOINTS.to_owned()
    } else {
        run_with_retry(context, &targets(&rules, &endpoints), MAX_REPLY_TIMEOUT)
            .failures()
            .join("; ")
    };
    // The results may be those of another release.
    if AgentState::load(&directory).memory != state.memory {
        return Ok(());
    }
    let failures = Some(failures).filter(|text| !text.is_empty());
    let status = ProbeStatus { release, rules: state.probe_rules, time: unix_now(), failures };
    let (file, text) = (directory.join(FILE), serde_json::json!(status).to_string());
    files::replace(&file, &text, 0o644, None).map_err(Error::file(&file))?;
    if status.failures != previous {
        lock::refresh(context, &mut working_copy)?;
        report_status(context, &working_copy)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use ecconfigd_git::protocol::Id;

    use super::*;

    #[test]
    fn silent_listener_and_floating_address_are_not_reported_without_a_stanza() {
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let (floating, closed) = (([203, 0, 113, 9], 25).into(), ([127, 0, 0, 1], 1).into());
        let context = crate::context::tests::context();
        let failures =
            listener_failures(context, &[silent.local_addr().unwrap(), floating, closed]);
        assert_eq!(failures, ["127.0.0.1:1: no SMTP service: connection refused"]);
    }

    #[test]
    fn checks_repeat_only_after_a_change_in_a_bake_or_to_clear_a_failure() {
        let release = ReleaseId { own: Id::ZERO, global: Id::ZERO };
        let mut state = AgentState::default();
        (state.memory.installed, state.memory.last_stable) = (Some(release), Some(release));
        let passed = || ProbeStatus { release, rules: None, time: 0, failures: None };
        assert!(passed().is_current(&state, 86_400));
        let failed = ProbeStatus { failures: Some("refused".into()), ..passed() };
        assert!(failed.is_current(&state, 1) && !failed.is_current(&state, REPEAT_SECONDS));
        (state.has_rollouts, state.memory.last_stable) = (true, None);
        assert!(!passed().is_current(&state, REPEAT_SECONDS));
        state.probe_rules = Some(ProbeRules::default());
        assert!(!passed().is_current(&state, 1));
    }
}
