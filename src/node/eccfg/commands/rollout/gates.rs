//! Formats the verdicts of a rollout's gates.

use ecconfigd_api::{GateResult, GateVerdict, RolloutPhase, RolloutStatus, WaveState, WaveVerdict};
use ecconfigd_momentum::GLOBAL;

use super::status::{names, wrap};
use crate::output::clean;

/// Why the gates stopped a rollout, as indented lines.
pub fn cause(verdict: &WaveVerdict) -> Vec<String> {
    let heading = format!("{}{}", outcome(verdict), on_nodes(verdict));
    [wrap("  ", &heading), figures("    ", verdict)].concat()
}

fn outcome(verdict: &WaveVerdict) -> &'static str {
    match verdict.verdict {
        GateVerdict::Failed => "gates failed",
        _ => "gates remained inconclusive",
    }
}

/// The verdicts on the waves of a subcluster, and for `global` on those of each subcluster.
pub fn section(status: &RolloutStatus) -> Vec<String> {
    let others = status.subclusters.iter().filter(|other| other.subcluster != GLOBAL);
    let others =
        others.flat_map(|other| waves(other, &format!(" of {}", clean(&other.subcluster))));
    waves(status, "").into_iter().chain(others).collect()
}

/// One line per wave. The latest wave has the figures of all gates, and earlier ones those that did not pass.
fn waves(status: &RolloutStatus, owner: &str) -> Vec<String> {
    // The cause of a stop has already been shown.
    let cause = status.stop.as_ref().and_then(|stop| stop.gates.as_deref());
    status
        .gates
        .iter()
        .filter(|verdict| Some(*verdict) != cause)
        .flat_map(|verdict| wave(status, owner, verdict))
        .collect()
}

/// The verdict on one wave. `owner` is empty, or names the subcluster, as in ` of staging`.
fn wave(status: &RolloutStatus, owner: &str, verdict: &WaveVerdict) -> Vec<String> {
    // A complete rollout has only its worst verdict.
    if status.state == RolloutPhase::Complete && verdict.verdict == GateVerdict::Passed {
        return vec![format!("Gates{owner}: passed{}", mode(verdict))];
    }
    let state = status.plan.get(verdict.wave.wrapping_sub(1)).map(|wave| wave.state);
    let is_open = matches!(state, Some(WaveState::Updating | WaveState::Baking))
        && verdict.verdict != GateVerdict::Failed;
    let heading = format!(
        "Gates in wave {}{owner}: {}{}{}",
        verdict.wave,
        <&str>::from(verdict.verdict),
        if is_open { " so far" } else { "" },
        mode(verdict)
    );
    let is_latest = status.wave == Some(verdict.wave);
    let figures = if is_latest && !verdict.lacks_counters() {
        verdict.results.iter().flat_map(table_row).collect()
    } else {
        figures("  ", verdict)
    };
    [wrap("", &heading), figures].concat()
}

fn table_row(result: &GateResult) -> Vec<String> {
    let prefix = format!("  {:12}  ", <&str>::from(result.verdict));
    let mut lines = wrap_figures(&prefix, &result.to_string());
    if let Some(example) = result.example() {
        lines.extend(wrap(&" ".repeat(prefix.len()), &example));
    }
    lines
}

/// A verdict below a row of the history, as indented lines.
pub fn record(verdict: &WaveVerdict) -> Vec<String> {
    let heading = match verdict.verdict {
        GateVerdict::Passed => "  gates passed".to_owned(),
        other => format!("  gates {} in wave {}", <&str>::from(other), verdict.wave),
    };
    [vec![heading + mode(verdict)], figures("    ", verdict)].concat()
}

/// The warning for a script whose change has gone out although its gates have not passed.
pub fn warning(status: &RolloutStatus) -> Option<String> {
    let mut verdicts = [status].into_iter().chain(&status.subclusters).flat_map(|part| &part.gates);
    let verdict = verdicts.find(|verdict| match verdict.verdict {
        GateVerdict::Passed => false,
        // Until the rollout is complete, it can be provisional.
        GateVerdict::Inconclusive => verdict.is_enforced && status.state == RolloutPhase::Complete,
        GateVerdict::Failed => !verdict.is_enforced,
    })?;
    let summary = format!("{} in wave {}{}", outcome(verdict), verdict.wave, mode(verdict));
    let lines = [summary].into_iter().chain(verdict.causes());
    Some(lines.collect::<Vec<_>>().join("\n"))
}

/// The figures of the gates that led to a verdict other than `passed`.
fn figures(indent: &str, verdict: &WaveVerdict) -> Vec<String> {
    verdict.causes().iter().flat_map(|text| wrap_figures(indent, text)).collect()
}

/// Breaks a long line before the numbers of messages, so that no figure is separated from its unit.
fn wrap_figures(prefix: &str, text: &str) -> Vec<String> {
    let lines = wrap(prefix, text);
    match text.rfind(" (").filter(|_| lines.len() > 1 && text.ends_with(')')) {
        Some(end) => {
            let indent = " ".repeat(prefix.len());
            [wrap(prefix, &text[..end]), wrap(&indent, &text[end + 1..])].concat()
        }
        None => lines,
    }
}

fn on_nodes(verdict: &WaveVerdict) -> String {
    match verdict.nodes.count {
        0 => String::new(),
        _ => format!(" on {}", names(&verdict.nodes)),
    }
}

fn mode(verdict: &WaveVerdict) -> &'static str {
    if verdict.is_enforced { "" } else { " (report only)" }
}
