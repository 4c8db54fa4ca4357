//! Which nodes the gates compare, how often, and what their verdict does to a wave. [`canary`] has the statistics.
//!
//! A gate compares one measure of the mail, such as the share of rejections, between the nodes that the current wave
//! has updated and other nodes. The verdict on a wave is that of its worst gate. It depends only on the nodes' latest
//! reports, so a new leader reaches the same one.

use std::time::Duration;

use ecconfigd_api::{GateVerdict, NodeSample, Timestamp, WaveVerdict};
use ecconfigd_settings::{GateMode, InconclusivePolicy};

use super::change;
use super::plan::NEXT_POLL;
use super::planner::PlannerInput;
use super::progress::{NodeProgress, Progress, Tally};
use super::state::{Rollout, RolloutState};
use crate::canary::{self, GateThresholds, MAX_NODES, NodeSeries};

/// How long a verdict is used before the traffic is analyzed again.
const ANALYSIS_INTERVAL: Duration = Duration::from_secs(2);

/// The leader's latest analysis of the current wave.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct GateAnalysis {
    analyzed: Timestamp,
    /// Since when the wave has waited for no node.
    baked: Option<Timestamp>,
    /// `None` if gates do not apply to the wave.
    pub(super) verdict: Option<WaveVerdict>,
}

/// What the gates mean for the current wave, apart from an enforced failure, which stops the rollout at any time.
#[derive(Clone, Copy)]
pub(super) enum GateAction<'a> {
    Continue,
    Wait,
    /// The verdict has become final.
    Record {
        verdict: &'a WaveVerdict,
        pauses: bool,
    },
    Stop(&'a WaveVerdict),
}

impl GateAnalysis {
    /// Analyzes the traffic, unless the last verdict is recent and the wave has not moved on.
    pub(super) fn update(
        &mut self,
        input: &PlannerInput<'_>,
        name: &str,
        state: &RolloutState,
        nodes: &[NodeProgress<'_>],
    ) {
        // Until the leader has collected the members' reports, it would compare the traffic of only some nodes.
        let has_gates = state.traffic_interval.is_some() && input.has_asked_all_members;
        let rollout = state.rollout.as_ref().filter(|_| has_gates);
        // Waiting for the traffic of a wave without mail servers would be pointless.
        let Some(rollout) =
            rollout.filter(|rollout| wave_mail_servers(rollout, nodes).next().is_some())
        else {
            *self = Self::default();
            return;
        };
        if self.verdict.as_ref().is_some_and(|verdict| verdict.wave != rollout.waves.len()) {
            *self = Self::default();
        }

        let wave = &rollout.waves[rollout.current()];
        let is_baked =
            wave.reached == Some(wave.limit) && !nodes.iter().any(NodeProgress::is_awaited);
        let is_due = self.verdict.is_none()
            || is_baked != self.baked.is_some()
            || input.now.after(self.analyzed) >= ANALYSIS_INTERVAL;
        self.baked = is_baked.then(|| self.baked.unwrap_or(input.now));
        if is_due {
            self.analyzed = input.now;
            let verdict = analyze(input, name, state, rollout, nodes);
            // A site that has neither counters nor a setting is not told of gates in every rollout.
            let is_set = input.settings.rollout.of(name).gates.is_some();
            self.verdict = (is_set || !verdict.lacks_counters()).then_some(verdict);
        }
    }
}

pub(super) fn has_failed(verdict: &WaveVerdict) -> bool {
    verdict.verdict == GateVerdict::Failed
}

/// A failure is acted on at once. Any other verdict can still change, and so counts only when the nodes have confirmed.
pub(super) fn action<'a>(tally: &Tally<'a>) -> GateAction<'a> {
    let Some(verdict) = &tally.timers.gates.verdict else { return GateAction::Continue };
    let record = |pauses| GateAction::Record { verdict, pauses };
    let recorded = tally.rollout.final_verdict();
    if has_failed(verdict) && !recorded.is_some_and(has_failed) {
        return record(false);
    }
    if recorded.is_some() {
        return GateAction::Continue;
    }
    let Some(deadline) = deadline(tally) else { return GateAction::Wait };
    if !verdict.is_enforced || verdict.verdict == GateVerdict::Passed {
        return record(false);
    }
    let settings = tally.input.settings.rollout.of(tally.name);
    // Without the setting, a lack of mail delays nothing, and is no reason for a warning.
    if settings.gates.is_none() {
        return GateAction::Continue;
    }
    if tally.input.now < deadline {
        return GateAction::Wait;
    }
    match settings.on_inconclusive {
        InconclusivePolicy::Continue => record(false),
        InconclusivePolicy::Pause => record(true),
        InconclusivePolicy::Stop => GateAction::Stop(verdict),
    }
}

/// Until when inconclusive gates extend the bake time. `None` while the wave waits for nodes.
pub(super) fn deadline(tally: &Tally<'_>) -> Option<Timestamp> {
    let wait = tally.input.settings.rollout.of(tally.name).gate_wait;
    let end = tally.timers.gates.baked?.plus(Duration::from_secs(wait.into()));
    // Members that have restarted have no series until the nodes report again.
    Some(end.max(tally.timers.since.plus(max_report_delay(tally.state))))
}

/// The time within which every node that holds a long poll reports its traffic.
fn max_report_delay(state: &RolloutState) -> Duration {
    2 * Duration::from_secs(state.traffic_interval.unwrap_or(0).into())
}

/// The mail servers of the current wave that count and have not failed.
pub(super) fn wave_mail_servers<'a, 'b>(
    rollout: &Rollout,
    nodes: &'a [NodeProgress<'b>],
) -> impl Iterator<Item = &'a NodeProgress<'b>> + Clone + use<'a, 'b> {
    let current = Some(rollout.current());
    nodes.iter().filter(move |node| {
        node.wave == current && node.is_mail_server && node.is_counted() && !node.has_failed()
    })
}

/// Compares the traffic of the current wave's updated mail servers with that of other nodes.
fn analyze(
    input: &PlannerInput<'_>,
    name: &str,
    state: &RolloutState,
    rollout: &Rollout,
    nodes: &[NodeProgress<'_>],
) -> WaveVerdict {
    let settings = input.settings.rollout.of(name);
    let thresholds = GateThresholds {
        rejected: settings.gate_rejected,
        deferred: settings.gate_deferred,
        failed: settings.gate_failed,
        min_messages: settings.gate_min_messages.into(),
    };
    let updated = wave_mail_servers(rollout, nodes).filter(|node| node.runs_candidate());
    let mut sample = NodeSample::default();
    updated.clone().for_each(|node| sample.add(node.name));

    let updated: Vec<_> =
        updated.filter_map(|node| series(node, input.now)).take(MAX_NODES).collect();
    let others = control_group(state, rollout, nodes, input.now);
    let results = canary::analyze(&updated, &others, &thresholds, state.bake);
    WaveVerdict {
        wave: rollout.waves.len(),
        verdict: canary::overall_verdict(&results),
        is_enforced: are_enforced(input, name, state, rollout),
        nodes: sample,
        results,
    }
}

/// Whether a failed gate stops the rollout. It does not if a person has said that the mail is meant to get worse.
fn are_enforced(
    input: &PlannerInput<'_>,
    name: &str,
    state: &RolloutState,
    rollout: &Rollout,
) -> bool {
    let expects_worse_mail = || {
        let pending = input.log.pending(name, state.stable.id(), rollout.candidate.id());
        let changes = change::between(input.log, name, state.stable.id(), rollout.candidate.id());
        let mut expecting = changes.iter().filter(|change| change.options.expects_worse_mail);
        expecting.any(|change| pending.iter().any(|other| other.id == change.id()))
    };
    match input.settings.rollout.of(name).gates {
        _ if rollout.is_accepted => false,
        Some(mode) => mode == GateMode::Enforce,
        None => !expects_worse_mail(),
    }
}

/// The traffic to compare the current wave with: that of the nodes that no wave has reached. If there is none, as in
/// the last wave, the nodes of earlier waves serve instead.
///
/// Nodes that do not count in the rollout are left out, because a forged report could pass a change by feigning an
/// outage.
fn control_group<'a>(
    state: &RolloutState,
    rollout: &Rollout,
    nodes: &[NodeProgress<'a>],
    now: Timestamp,
) -> Vec<NodeSeries<'a>> {
    let max_age = max_report_delay(state) + NEXT_POLL;
    let recent_series_of = |is_selected: &dyn Fn(&NodeProgress<'a>) -> bool| -> Vec<_> {
        let series =
            nodes.iter().filter(|node| is_selected(node)).filter_map(|node| series(node, now));
        series.filter(|series| u64::from(series.age) <= max_age.as_secs()).take(MAX_NODES).collect()
    };
    // A node that still has a replaced candidate has the change too, which would make its effect look like an outage.
    let runs_stable = |node: &NodeProgress<'a>| {
        node.report.is_some_and(|report| report.agent.loaded == Some(state.stable.id()))
    };
    let pending = recent_series_of(&|node| node.progress == Progress::Pending && runs_stable(node));
    if !pending.is_empty() {
        return pending;
    }
    recent_series_of(&|node| node.runs_candidate() && node.wave < Some(rollout.current()))
}

fn series<'a>(node: &NodeProgress<'a>, now: Timestamp) -> Option<NodeSeries<'a>> {
    let observation = node.report?;
    let age = now.seconds().saturating_sub(observation.seen.seconds());
    Some(NodeSeries { report: observation.series()?, age: u32::try_from(age).unwrap_or(u32::MAX) })
}
