//! Which nodes the gates compare, how often, and what their verdict does to a wave. [`canary`] has the statistics.
//!
//! A verdict depends only on the nodes' latest reports, so a new leader reaches the same one.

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
    position: Option<(usize, Discriminant<Stage>)>,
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

    /// Makes the next [`Self::update`] use the latest reports.
    pub(super) fn expire(&mut self) {
        self.position = None;
    }

    /// Analyzes the traffic if that is due, and returns the verdict. A failure is final.
    pub(super) fn update(
        &mut self,
        rollout: &Rollout,
        nodes: &[NodeProgress<'_>],
        now: Timestamp,
    ) -> Option<&WaveVerdict> {
        if rollout.is_finished() {
            return None;
        }
        let gates = rollout.plan.gates.as_ref()?;
        let position = Some((rollout.waves.len(), discriminant(&rollout.stage)));
        // The nodes that a verdict is about may have been removed or held since.
        let is_wave_empty = wave_members(rollout, nodes).next().is_none();
        let is_due = self.position != position
            || is_wave_empty
            || now.after(self.analyzed) >= ANALYSIS_INTERVAL;
        if is_due && !self.verdict(rollout).is_some_and(has_failed) {
            let verdict = analyze(gates, rollout, nodes, now);
            *self = Self { analyzed: now, position, verdict };
        }
        self.verdict(rollout)
    }
}

pub(super) fn has_failed(verdict: &WaveVerdict) -> bool {
    verdict.verdict == GateVerdict::Failed
}

/// `can_wait` is whether the bake time may still be extended.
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
pub(super) fn wave_members<'a, 'b>(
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

/// Returns `None` if the wave has no mail server, because waiting for its traffic would be pointless.
fn analyze(
    gates: &GatePlan,
    rollout: &Rollout,
    nodes: &[NodeProgress<'_>],
    now: Timestamp,
) -> Option<WaveVerdict> {
    let members = wave_members(rollout, nodes);
    members.clone().next()?;
    let updated = members.filter(|node| node.has_confirmed());
    let mut sample = NodeSample::default();
    updated.clone().for_each(|node| sample.add(&node.node.node));

    let updated: Vec<_> = updated.filter_map(|node| series(node, now)).take(MAX_NODES).collect();
    let others = comparison(gates, rollout, nodes, now);
    let results = canary::analyze(&updated, &others, &gates.thresholds(), rollout.plan.bake);
    Some(WaveVerdict {
        wave: rollout.waves.len(),
        verdict: canary::overall_verdict(&results),
        is_enforced: gates.is_enforced,
        nodes: sample,
        results,
    })
}

/// The series of the nodes that no wave has reached, or else of those in earlier waves. Nodes that do not count are
/// left out, because a forged report could pass a change by feigning an outage.
fn comparison<'a>(
    gates: &GatePlan,
    rollout: &Rollout,
    nodes: &[NodeProgress<'a>],
    now: Timestamp,
) -> Vec<NodeSeries<'a>> {
    let select = |is_selected: &dyn Fn(&NodeProgress<'a>) -> bool| -> Vec<_> {
        let is_recent = |node: &NodeProgress<'a>| now.after(node.seen) <= gates.lag() + NEXT_POLL;
        let nodes = nodes.iter().filter(|node| is_selected(node) && is_recent(node));
        nodes.filter_map(|node| series(node, now)).take(MAX_NODES).collect()
    };
    // A node that is ahead has the change too, which would make its effect look like an outage.
    let is_ahead = |node: &NodeProgress<'a>| {
        let current = node.node.agent.current;
        current == rollout.candidate.id() || rollout.has_superseded(current)
    };
    let pending = select(&|node| node.progress == Progress::Pending && !is_ahead(node));
    if !pending.is_empty() {
        return pending;
    }
    let is_earlier = |index: usize| index + 1 < rollout.waves.len();
    select(&|node| node.has_confirmed() && node.wave.is_some_and(is_earlier))
}

fn series<'a>(node: &NodeProgress<'a>, now: Timestamp) -> Option<NodeSeries<'a>> {
    let report = node.node.series()?;
    let age = now.seconds().saturating_sub(node.seen.seconds());
    Some(NodeSeries { report, age: u32::try_from(age).unwrap_or(u32::MAX) })
}
