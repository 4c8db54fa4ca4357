//! Decides when a wave ends, when more nodes receive the revision, and when a rollout stops.
//!
//! A wave ends once no node in it is pending and at least one has confirmed the revision, and both have been true for
//! the bake time.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use ecconfigd_api::{NodeReport, Timestamp};

use super::plan::{Wave, bucket_of};
use super::progress::{Deadlines, NEXT_POLL, NodeProgress, Progress};
use super::rollouts::{Rollout, RolloutChange, RolloutState, Target};

/// The maximum number of failed nodes named in the reason for a stop.
const MAX_NAMED: usize = 3;

/// The timers of one subcluster's rollout. They are not replicated, so a new leader restarts them.
#[derive(Default)]
pub struct RolloutWatch {
    /// The revision and the attempt that the timers belong to.
    rollout: Option<(Target, u32)>,
    deadlines: Deadlines,
    /// When the number of known nodes dropped below the number at the start of the rollout.
    incomplete: Option<Instant>,
    /// When the bake time started, that is, when all nodes in the wave were running the revision.
    baking: Option<Instant>,
}

impl RolloutWatch {
    /// The leader's next change, if any. `reports` are the node reports to consider, each with its arrival time.
    pub fn next_change(
        &mut self,
        subcluster: &str,
        rollout: &Rollout,
        reports: &[(&NodeReport, Timestamp)],
        now: (Instant, Timestamp),
    ) -> Option<RolloutChange> {
        let watched = Some((rollout.target, rollout.attempt));
        if self.rollout != watched {
            *self = Self { rollout: watched, ..Self::default() };
        }
        let progress = |report: &_| self.deadlines.progress(*report, subcluster, rollout, now);
        let nodes: Vec<NodeProgress> = reports.iter().filter_map(progress).collect();
        let is_missing_nodes = count_nodes(reports, subcluster) < rollout.fleet as usize;
        self.incomplete = is_missing_nodes.then(|| self.incomplete.unwrap_or(now.0));
        let step = decide(rollout, &nodes);
        self.baking = self.baking.filter(|_| step == Step::Watch);
        match step {
            Step::Do(change @ RolloutChange::Stop(_)) => Some(change),
            // Failed nodes may have reported only to an unreachable member.
            _ if self.incomplete.is_some_and(|since| now.0 - since <= NEXT_POLL) => None,
            Step::Do(change) => Some(change),
            Step::Watch => {
                let baked = now.0 - *self.baking.get_or_insert(now.0);
                (baked >= Duration::from_secs(rollout.plan.bake.into())).then(|| end_wave(rollout))
            }
            Step::Wait => None,
        }
    }
}

/// How many nodes pull a subcluster. Machines with the same name count once.
pub fn count_nodes(reports: &[(&NodeReport, Timestamp)], subcluster: &str) -> usize {
    let pulling = reports.iter().filter(|(report, _)| report.part(subcluster).is_some());
    pulling.map(|(report, _)| &report.node).collect::<HashSet<_>>().len()
}

/// What to do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Wait for more reports.
    Wait,
    /// All nodes of the wave run the revision, so the bake time is running.
    Watch,
    Do(RolloutChange),
}

pub(super) fn decide(rollout: &Rollout, nodes: &[NodeProgress]) -> Step {
    if rollout.state != RolloutState::Running {
        return Step::Wait;
    }
    if nodes.is_empty() {
        // If nodes were known at the start, the servers have lost their reports. The nodes will poll again.
        return if rollout.fleet == 0 { Step::Do(RolloutChange::Promote) } else { Step::Wait };
    }
    let mut buckets: Vec<(u32, &NodeProgress)> =
        nodes.iter().map(|node| (bucket_of(&node.name), node)).collect();
    buckets.sort_by_key(|(bucket, _)| *bucket);
    let (reached, others): (Vec<_>, Vec<_>) =
        buckets.iter().partition(|(bucket, node)| rollout.has_reached(&node.name, *bucket));
    let failed: Vec<String> = reached.iter().filter_map(|(_, node)| failure(node)).collect();
    if failed.len() > rollout.plan.max_failed as usize {
        return Step::Do(RolloutChange::Stop(reason(failed)));
    }
    let count =
        |progress: &Progress| reached.iter().filter(|(_, node)| node.progress == *progress).count();
    let wave = &rollout.plan.waves[rollout.wave()];
    let last = last_bucket(wave, &buckets);
    let next: Vec<u32> = others
        .iter()
        .filter(|(bucket, node)| wave.admits(&node.name) && *bucket <= last)
        .map(|(bucket, _)| *bucket)
        .collect();
    let pending = count(&Progress::Waiting);
    let free = (rollout.plan.at_once as usize).saturating_sub(pending);
    match next.get(..free.min(next.len())).and_then(<[u32]>::last) {
        // Release the whole wave, so that nodes that appear later are included.
        Some(_) if next.len() <= free => Step::Do(RolloutChange::Release(last)),
        Some(bucket) => Step::Do(RolloutChange::Release(*bucket)),
        // A revision that no mail server has confirmed does not advance.
        None if !next.is_empty() || pending > 0 || count(&Progress::Confirmed) == 0 => Step::Wait,
        // All nodes of this wave were in an earlier one.
        None if rollout.released.last() == Some(&None) => Step::Do(end_wave(rollout)),
        None => Step::Watch,
    }
}

/// The change that ends the current wave.
pub(super) fn end_wave(rollout: &Rollout) -> RolloutChange {
    match rollout.wave() + 1 < rollout.plan.waves.len() {
        true => RolloutChange::NextWave,
        false => RolloutChange::Promote,
    }
}

/// The highest hash bucket of a wave. Percentages apply to buckets rather than to node counts, so that a node is in the
/// same wave in all its subclusters. A wave has at least one node.
fn last_bucket(wave: &Wave, buckets: &[(u32, &NodeProgress)]) -> u32 {
    let Wave::Share(percent @ 0..100) = wave else { return u32::MAX };
    let last = u32::MAX / 100 * u32::from(*percent);
    buckets.first().map_or(last, |(first, _)| last.max(*first))
}

fn failure(node: &NodeProgress) -> Option<String> {
    match &node.progress {
        Progress::Failed(reason) => Some(format!("{}: {reason}", node.name)),
        _ => None,
    }
}

fn reason(mut failed: Vec<String>) -> String {
    if failed.len() > MAX_NAMED {
        let more = format!("and {} more", failed.len() - MAX_NAMED);
        failed.truncate(MAX_NAMED);
        failed.push(more);
    }
    failed.join("; ")
}
