//! Which nodes the gates compare, how often, and what their verdict does to a wave. [`canary`] has the statistics.
//!
//! A verdict depends only on the nodes' latest reports, so a new leader reaches the same one.
//!
//! A gate compares one measure of the mail, such as the share of rejections, between the nodes that the current wave
//! has updated and other nodes. The verdict on a wave is that of its worst gate.

use std::mem::{Discriminant, discriminant};
use std::time::Duration;

use ecconfigd_api::{GateVerdict, NodeSample, Timestamp, WaveVerdict};
use ecconfigd_settings::InconclusivePolicy;

use super::plan::{GatePlan, NEXT_POLL};
use super::progress::{NodeProgress, Progress};
use super::state::{Rollout, Stage};
use crate::canary::{self, MAX_NODES, NodeSeries};

/// How long a verdict is used before the traffic is analyzed again.
const ANALYSIS_INTERVAL: Duration = Duration::from_secs(2);

/// The leader's latest analysis of a rollout.
#[derive(Debug, Default)]
pub(super) struct GateWatch {
    analyzed: Timestamp,
    /// The wave's number and its stage at that time.
    wave_and_stage: Option<(usize, Discriminant<Stage>)>,
    verdict: Option<WaveVerdict>,
}

/// What happens to a wave whose bake time is over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GateAction {
    Continue,
    Wait,
    Pause,
    Stop,
}

impl GateWatch {
    /// The verdict on the current wave; `None` if gates do not apply to it.
    pub(super) fn verdict(&self, rollout: &Rollout) -> Option<&WaveVerdict> {
        let verdict = self.verdict.as_ref()?;
        (verdict.wave == rollout.waves.len() && !rollout.is_finished()).then_some(verdict)
    }

    /// Makes the next [`Self::analyze_if_due`] use the latest reports.
    pub(super) fn invalidate_cache(&mut self) {
        self.wave_and_stage = None;
    }

    /// Returns the verdict on the current wave, or `None` if gates do not apply to it. The cached verdict is used
    /// unless it is old or the rollout has moved on. A failure is final for its wave, and is never analyzed again.
    pub(super) fn analyze_if_due(
        &mut self,
        rollout: &Rollout,
        nodes: &[NodeProgress<'_>],
        now: Timestamp,
    ) -> Option<&WaveVerdict> {
        if rollout.is_finished() {
            return None;
        }
        let gates = rollout.plan.gates.as_ref()?;
        let wave_and_stage = Some((rollout.waves.len(), discriminant(&rollout.stage)));
        // The nodes that a verdict is about may have been removed or held since.
        let is_wave_empty = wave_mail_servers(rollout, nodes).next().is_none();
        let is_due = self.wave_and_stage != wave_and_stage
            || is_wave_empty
            || now.after(self.analyzed) >= ANALYSIS_INTERVAL;
        if is_due && !self.verdict(rollout).is_some_and(has_failed) {
            let verdict = analyze(gates, rollout, nodes, now);
            *self = Self { analyzed: now, wave_and_stage, verdict };
        }
        self.verdict(rollout)
    }
}

pub(super) fn has_failed(verdict: &WaveVerdict) -> bool {
    verdict.verdict == GateVerdict::Failed
}

/// What a verdict does to its wave. `can_wait` is whether the bake time may still be extended to see more mail.
pub(super) fn action(gates: &GatePlan, verdict: &WaveVerdict, can_wait: bool) -> GateAction {
    if !gates.is_enforced {
        return GateAction::Continue;
    }
    match verdict.verdict {
        GateVerdict::Passed => GateAction::Continue,
        GateVerdict::Failed => GateAction::Stop,
        GateVerdict::Inconclusive if can_wait => GateAction::Wait,
        GateVerdict::Inconclusive => match gates.on_inconclusive {
            InconclusivePolicy::Continue => GateAction::Continue,
            InconclusivePolicy::Pause => GateAction::Pause,
            InconclusivePolicy::Stop => GateAction::Stop,
        },
    }
}

/// The mail servers of the current wave that count and have not failed.
pub(super) fn wave_mail_servers<'a, 'b>(
    rollout: &Rollout,
    nodes: &'a [NodeProgress<'b>],
) -> impl Iterator<Item = &'a NodeProgress<'b>> + Clone + use<'a, 'b> {
    let current = rollout.waves.len();
    nodes.iter().filter(move |node| {
        node.wave.is_some_and(|index| index + 1 == current)
            && node.is_counted()
            && !node.has_failed()
            && node.node.agent.has_mail_server
    })
}

/// Compares the traffic of the current wave's updated mail servers with that of other nodes. Returns `None` if the wave
/// has no mail server, because waiting for its traffic would be pointless.
fn analyze(
    gates: &GatePlan,
    rollout: &Rollout,
    nodes: &[NodeProgress<'_>],
    now: Timestamp,
) -> Option<WaveVerdict> {
    let mut mail_servers = wave_mail_servers(rollout, nodes).peekable();
    mail_servers.peek()?;
    let confirmed = mail_servers.filter(|node| node.has_confirmed());
    let mut sample = NodeSample::default();
    confirmed.clone().for_each(|node| sample.add(&node.node.node));

    let updated: Vec<_> = confirmed.filter_map(|node| series(node, now)).take(MAX_NODES).collect();
    let others = control_group(gates, rollout, nodes, now);
    let results = canary::analyze(&updated, &others, &gates.thresholds(), rollout.plan.bake);
    Some(WaveVerdict {
        wave: rollout.waves.len(),
        verdict: canary::overall_verdict(&results),
        is_enforced: gates.is_enforced,
        nodes: sample,
        results,
    })
}

/// The traffic to compare the current wave with: that of the nodes that no wave has reached. If there is none, as in
/// the last wave, the nodes of earlier waves serve instead.
///
/// Nodes that do not count in the rollout are left out, because a forged report could pass a change by feigning an
/// outage.
fn control_group<'a>(
    gates: &GatePlan,
    rollout: &Rollout,
    nodes: &[NodeProgress<'a>],
    now: Timestamp,
) -> Vec<NodeSeries<'a>> {
    let recent_series_of = |is_selected: &dyn Fn(&NodeProgress<'a>) -> bool| -> Vec<_> {
        let is_recent =
            |node: &NodeProgress<'a>| now.after(node.seen) <= gates.max_report_delay() + NEXT_POLL;
        let nodes = nodes.iter().filter(|node| is_selected(node) && is_recent(node));
        nodes.filter_map(|node| series(node, now)).take(MAX_NODES).collect()
    };
    // A node that is ahead has the change too, which would make its effect look like an outage.
    let is_ahead = |node: &NodeProgress<'a>| {
        let current = node.node.agent.current;
        current == rollout.candidate.id() || rollout.has_superseded(current)
    };
    let pending = recent_series_of(&|node| node.progress == Progress::Pending && !is_ahead(node));
    if !pending.is_empty() {
        return pending;
    }
    let is_earlier = |index: usize| index + 1 < rollout.waves.len();
    recent_series_of(&|node| node.has_confirmed() && node.wave.is_some_and(is_earlier))
}

fn series<'a>(node: &NodeProgress<'a>, now: Timestamp) -> Option<NodeSeries<'a>> {
    let report = node.node.series()?;
    let age = now.seconds().saturating_sub(node.seen.seconds());
    Some(NodeSeries { report, age: u32::try_from(age).unwrap_or(u32::MAX) })
}
