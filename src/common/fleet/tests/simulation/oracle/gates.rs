//! The rules about what gates may do to a rollout.

use ecconfigd_api::{GateVerdict, RolloutStatus, RolloutStop, WaitReason, WaveVerdict};

use super::{Oracle, Rule};
use crate::SECOND;
use crate::history::CommitGraph;
use crate::scenario::{GATE_WAIT, Gates, Impact, REPOSITORIES};

impl Oracle {
    /// A wave has a verdict, and the rollout has not stopped.
    pub(super) fn check_verdict(&mut self, index: usize, verdict: &WaveVerdict) {
        self.trace(|| {
            format!("{}: wave {}: {}", REPOSITORIES[index], verdict.wave, verdict.reason())
        });
        // Another subcluster may have stopped the rollout in the same step.
        if !self.is_rolling_out(index) {
            return;
        }
        let is_allowed = self.gates(index).is_some_and(|gates| {
            gates.is_enforced == verdict.is_enforced
                && match verdict.verdict {
                    GateVerdict::Passed => !gates.lacks_mail,
                    GateVerdict::Inconclusive => {
                        !gates.is_enforced
                            || gates.on_inconclusive != "stop" && self.has_waited(index)
                    }
                    GateVerdict::Failed => !gates.is_enforced,
                }
        });
        self.require(Rule::GatesDecide, is_allowed, || {
            format!("a wave continues after {verdict:?}")
        });
    }

    pub(super) fn check_gate_pause(&mut self, index: usize) {
        self.count("pauses by gates");
        let is_allowed = !self.is_rolling_out(index) || self.has_policy(index, "pause");
        self.require(Rule::GatesDecide, is_allowed, || "gates paused a rollout".to_owned());
    }

    pub(super) fn check_gate_stop(
        &mut self,
        history: &CommitGraph,
        index: usize,
        stop: &RolloutStop,
        verdict: &WaveVerdict,
    ) {
        let mut nodes = verdict.nodes.names.iter().map(|name| self.node_named(name));
        let is_justified = match verdict.verdict {
            GateVerdict::Passed => false,
            GateVerdict::Inconclusive => self.has_policy(index, "stop") && self.has_waited(index),
            GateVerdict::Failed => {
                let defers = |node| history.has(stop.release.id(), node, Impact::Defers);
                self.gates(index).is_some_and(|gates| gates.is_enforced)
                    && nodes.any(|node| defers(node) || self.deferring.contains(&node))
            }
        };
        if verdict.verdict == GateVerdict::Failed {
            self.count("stops by gates");
        }
        self.require(Rule::GatesDecide, is_justified, || format!("stopped by {verdict:?}"));
    }

    pub(super) fn check_shown_verdicts(&mut self, index: usize, status: &RolloutStatus) {
        let is_ignored =
            |wave: &WaveVerdict| wave.is_enforced && wave.verdict == GateVerdict::Failed;
        let waits = status.waiting.as_ref().is_some_and(|wait| wait.reason == WaitReason::Traffic);
        let holds = !status.gates.iter().any(is_ignored)
            && status.gates.is_sorted_by(|first, second| first.wave < second.wave)
            && (!waits || self.gates(index).is_some_and(|gates| gates.is_enforced));
        self.require(Rule::GatesDecide, holds, || {
            format!("{:?} with {:?}", status.waiting, status.gates)
        });
    }

    fn gates(&self, index: usize) -> Option<Gates> {
        self.ledger.subclusters[index].rollout.as_ref()?.policy.gates
    }

    fn has_policy(&self, index: usize, policy: &str) -> bool {
        self.gates(index).is_some_and(|gates| gates.is_enforced && gates.on_inconclusive == policy)
    }

    fn has_waited(&self, index: usize) -> bool {
        let watch = self.ledger.subclusters[index].rollout.as_ref();
        watch.is_some_and(|watch| {
            self.now >= watch.started + (u64::from(watch.policy.bake) + GATE_WAIT) * SECOND
        })
    }
}
