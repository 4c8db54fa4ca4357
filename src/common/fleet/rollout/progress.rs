//! Whether a node counts in a rollout, and whether it has confirmed or failed.
//!
//! The *candidate* is the release that is being rolled out, and a wave has *reached* the nodes that are assigned it. A
//! report names the last assignment that the node has *handled*. Assignments are numbered by their *generation*,
//! retries by their *attempt*, and restores from a backup by their *epoch*.

use std::time::Duration;

use ecconfigd_api::{
    FailedNode, HandledAssignment, NodeHealth, Obstacle, ReleaseId, Timestamp, UpdateMethod,
};
use ecconfigd_base::message::shorten;

use super::nodes::NodeObservation;
use super::planner::PlannerInput;
use super::state::{Rollout, RolloutState, Stage};
use crate::OFFLINE_AFTER;

/// Maximum length of a failure reason, in characters. It is limited because it is stored in the replicated state.
const MAX_REASON: usize = 300;

/// One node in a rollout.
pub(super) struct NodeProgress<'a> {
    pub(super) bucket: u64,
    pub(super) node: &'a NodeObservation,
    /// The index of the wave that has reached the node.
    pub(super) wave: Option<usize>,
    pub(super) progress: Progress,
    /// Copied from `node`, so that checking the deadlines of a large fleet does not read every report again.
    pub(super) seen: Timestamp,
    /// When the leader began to wait for the node's response. The timers fill it in.
    pub(super) awaited_since: Option<Timestamp>,
    /// Copied like `seen`.
    updates: UpdateMethod,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// The node does not count. It still gets the candidate with its wave.
    Skipped,
    /// No wave has reached the node.
    Pending,
    /// The node is assigned the candidate and has not confirmed it.
    Updating,
    /// The node has confirmed the candidate, but not since the bake time ended.
    Unverified,
    /// The node runs the candidate and is healthy.
    Healthy,
    /// The node has reported a failure.
    Failed,
    /// The node has missed its deadline.
    TimedOut,
}

/// The progress of all nodes of a subcluster, in the order in which they update. It does not consider deadlines.
///
/// `earlier` only saves work. It is empty, or the previous result within this planning step. Its entries for nodes that
/// are still not reached are reused, because nothing has changed for them.
pub(super) fn of_nodes<'a>(
    input: &PlannerInput<'a>,
    subcluster: &str,
    state: &RolloutState,
    rollout: &Rollout,
    mut earlier: Vec<NodeProgress<'a>>,
) -> Vec<NodeProgress<'a>> {
    // A node that commits a change to the settings is ahead of the candidate, but has the same files.
    let newest = state.track.as_ref().map(|track| track.newest);
    let equivalent = newest.filter(|newest| newest.has_same_files(&rollout.candidate));
    let candidate_ids = [rollout.candidate.id(), equivalent.unwrap_or(rollout.candidate).id()];
    let observe = |bucket: u64, node: &'a NodeObservation, wave: Option<usize>| {
        // An earlier leader's clock may have been ahead, which must not make the nodes look offline.
        let started = wave.map(|wave| rollout.waves[wave].started.min(input.now));
        NodeProgress {
            bucket,
            node,
            wave,
            progress: progress(input, state, rollout, &candidate_ids, node, started),
            seen: node.seen,
            awaited_since: None,
            updates: node.agent.updates,
        }
    };

    if earlier.is_empty() || rollout.waves.is_empty() {
        let nodes = input.nodes.of(subcluster);
        return nodes
            .map(|(bucket, node)| observe(bucket, node, rollout.wave_of(&node.node, bucket)))
            .collect();
    }
    let current = rollout.waves.len() - 1;
    for entry in &mut earlier {
        let NodeProgress { bucket, node, wave, .. } = *entry;
        if wave.is_some() || rollout.has_reached(current, &node.node, bucket) {
            *entry = observe(bucket, node, wave.or(Some(current)));
        }
    }
    earlier
}

/// What one node's latest report means for the rollout. `candidate_ids` are the releases that count as the candidate.
/// `wave_started` is `None` if no wave has reached the node.
fn progress(
    input: &PlannerInput<'_>,
    state: &RolloutState,
    rollout: &Rollout,
    candidate_ids: &[ReleaseId],
    node: &NodeObservation,
    wave_started: Option<Timestamp>,
) -> Progress {
    let agent = &node.agent;
    if state.is_held(&node.node) || !input.trusts(node) || agent.updates == UpdateMethod::Manual {
        return Progress::Skipped;
    }

    // Generations and attempts from before a restore cannot be compared with the current ones.
    let handled = agent.handled.filter(|handled| handled.epoch == input.epoch);
    // A failure counts before the node's wave too, and on an earlier candidate, whose change this one contains.
    let has_failed = agent.failed.is_some_and(|failed| {
        let is_unretried = failed.attempt >= state.attempt;
        // A trial that began before this rollout may have left the node unable to try the candidate.
        let is_still_harmed = agent.health == NodeHealth::Unhealthy
            && state.replaced_candidates().any(|release| release == failed.release);
        is_unretried && (candidate_ids.contains(&failed.release) || is_still_harmed)
            || failed.generation >= rollout.generation && rollout.has_superseded(failed.release)
    });
    // The failure's numbers are valid only if the node has handled an assignment of this epoch.
    if has_failed && handled.is_some() {
        return Progress::Failed;
    }

    // Measured at the start of the wave, so that a node that the candidate kills times out instead of dropping out.
    if wave_started.unwrap_or(input.now).after(node.seen) > OFFLINE_AFTER {
        return Progress::Skipped;
    }

    // A response to an earlier assignment proves nothing about this rollout. The comparison is strict because a wave
    // adds one to the generation of the nodes that it reaches.
    let response = handled.filter(|handled| {
        handled.generation > rollout.generation && handled.release == rollout.candidate.id()
    });
    let Some(response) = response.filter(|_| wave_started.is_some()) else {
        // A node that was already unhealthy would have installed that candidate without a trial.
        let has_left_a_trial = || {
            handled.is_some_and(|handled| {
                handled.obstacle.is_none()
                    && agent.current != handled.release
                    && state.replaced_candidates().any(|release| release == handled.release)
            })
        };
        return match (agent.health, wave_started) {
            // The rollout has not changed this node yet, so it is not to blame.
            (NodeHealth::Unhealthy, _) if !has_left_a_trial() => Progress::Skipped,
            (_, Some(_)) => Progress::Updating,
            (_, None) => Progress::Pending,
        };
    };
    let has_candidate = candidate_ids.contains(&agent.current);
    progress_after_response(node, response, has_candidate, &rollout.stage)
}

/// The progress of a node that has `handled` the assignment of the candidate. `has_candidate` is whether it has
/// checked out those files.
fn progress_after_response(
    node: &NodeObservation,
    handled: HandledAssignment,
    has_candidate: bool,
    stage: &Stage,
) -> Progress {
    match handled.obstacle {
        // The node cannot apply the release, for example because of a local conflict.
        Some(Obstacle::Blocked) => return Progress::Failed,
        // The node keeps a newer release, so it will never confirm this one.
        Some(Obstacle::Ahead) if !has_candidate => return Progress::Skipped,
        Some(Obstacle::Ahead) | None => {}
    }
    if !has_candidate {
        return Progress::Updating;
    }
    // The candidate is not to blame for a mail server that was unhealthy before it.
    if node.agent.was_unhealthy {
        return Progress::Skipped;
    }
    if node.has_error() {
        return Progress::Failed;
    }
    // The node will yet become healthy, report a failure or miss its deadline.
    if !node.is_healthy() {
        return Progress::Updating;
    }
    match stage {
        // The report is from before the end of the bake time.
        Stage::Verifying { generation } if handled.generation < *generation => Progress::Unverified,
        _ => Progress::Healthy,
    }
}

impl NodeProgress<'_> {
    pub(super) fn is_counted(&self) -> bool {
        self.progress != Progress::Skipped
    }

    /// Whether a wave has reached the node.
    pub(super) fn is_reached(&self) -> bool {
        self.wave.is_some()
    }

    pub(super) fn has_failed(&self) -> bool {
        matches!(self.progress, Progress::Failed | Progress::TimedOut)
    }

    /// Whether the node runs the candidate, and was healthy when it last checked.
    pub(super) fn has_confirmed(&self) -> bool {
        matches!(self.progress, Progress::Healthy | Progress::Unverified)
    }

    /// Whether the node has confirmed the candidate, or is in the process of doing so.
    pub(super) fn is_testing(&self) -> bool {
        self.progress == Progress::Healthy || self.is_awaited()
    }

    pub(super) fn is_awaited(&self) -> bool {
        matches!(self.progress, Progress::Updating | Progress::Unverified)
    }

    pub(super) fn timeout(&self, rollout: &Rollout) -> Duration {
        rollout.plan.timeout(self.updates)
    }

    pub(super) fn failure(&self, rollout: &Rollout) -> FailedNode {
        failure_of(self.node, rollout, self.progress == Progress::TimedOut)
    }
}

/// Describes a node that has reported a failure, or has missed its deadline.
pub(super) fn failure_of(node: &NodeObservation, rollout: &Rollout, is_silent: bool) -> FailedNode {
    let failure = node.failure.clone().filter(|_| !is_silent);
    let reason = if is_silent {
        format!("no healthy report within {} s", rollout.plan.timeout(node.agent.updates).as_secs())
    } else {
        let reported = failure.as_ref().map(|failure| failure.reason()).or(node.error.clone());
        reported.unwrap_or_else(|| "update failed".to_owned())
    };
    FailedNode { node: node.node.clone(), reason: shorten(&reason, MAX_REASON), failure }
}
