//! When a wave ends, when more nodes get the revision, and when a rollout stops.
//!
//! A wave ends when none of its nodes is still waiting, at least one has confirmed the revision, and that has held
//! for the bake time.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use ecconfigd_api::{NodeReport, Timestamp};

use super::plan::{Wave, place_of};
use super::progress::{Deadlines, NEXT_POLL, NodeProgress, Progress};
use super::rollouts::{Order, Rollout, RolloutState, Target};

/// How many failed nodes the reason for a stop names.
const NAMED: usize = 3;

/// The timers of one subcluster's rollout. They are the leader's own, so a new leader starts them again.
#[derive(Default)]
pub struct RolloutWatch {
    /// The revision and the attempt that the timers belong to.
    rollout: Option<(Target, u32)>,
    deadlines: Deadlines,
    /// Since when fewer nodes are known than when the rollout began.
    incomplete: Option<Instant>,
    /// Since when all nodes of the wave have run the revision.
    baking: Option<Instant>,
}

impl RolloutWatch {
    /// What the leader does now, if anything. `reports` are those that count, each with the time of its arrival.
    pub fn next_order(
        &mut self,
        subcluster: &str,
        rollout: &Rollout,
        reports: &[(&NodeReport, Timestamp)],
        now: (Instant, Timestamp),
    ) -> Option<Order> {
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
            Step::Do(order @ Order::Stop(_)) => Some(order),
            // Failed nodes may have reported only to an unreachable member.
            _ if self.incomplete.is_some_and(|since| now.0 - since <= NEXT_POLL) => None,
            Step::Do(order) => Some(order),
            Step::Watch => {
                let baked = now.0 - *self.baking.get_or_insert(now.0);
                (baked >= Duration::from_secs(rollout.plan.bake.into())).then(|| over(rollout))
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
    Do(Order),
}

pub(super) fn decide(rollout: &Rollout, nodes: &[NodeProgress]) -> Step {
    if rollout.state != RolloutState::Running {
        return Step::Wait;
    }
    if nodes.is_empty() {
        // If there were nodes, the servers have lost their reports. They will poll again.
        return if rollout.fleet == 0 { Step::Do(Order::Promote) } else { Step::Wait };
    }
    let mut places: Vec<(u32, &NodeProgress)> =
        nodes.iter().map(|node| (place_of(&node.name), node)).collect();
    places.sort_by_key(|(place, _)| *place);
    let (reached, others): (Vec<_>, Vec<_>) =
        places.iter().partition(|(place, node)| rollout.has_reached(&node.name, *place));
    let failed: Vec<String> = reached.iter().filter_map(|(_, node)| failure(node)).collect();
    if failed.len() > rollout.plan.max_failed as usize {
        return Step::Do(Order::Stop(reason(failed)));
    }
    let count =
        |progress: &Progress| reached.iter().filter(|(_, node)| node.progress == *progress).count();
    let wave = &rollout.plan.waves[rollout.wave()];
    let last = last_place(wave, &places);
    let next: Vec<u32> = others
        .iter()
        .filter(|(place, node)| wave.admits(&node.name) && *place <= last)
        .map(|(place, _)| *place)
        .collect();
    let pending = count(&Progress::Waiting);
    let free = (rollout.plan.at_once as usize).saturating_sub(pending);
    match next.get(..free.min(next.len())).and_then(<[u32]>::last) {
        // Release the whole wave, so that nodes that appear later are included.
        Some(_) if next.len() <= free => Step::Do(Order::Release(last)),
        Some(place) => Step::Do(Order::Release(*place)),
        // A revision that no mail server has confirmed does not advance.
        None if !next.is_empty() || pending > 0 || count(&Progress::Confirmed) == 0 => Step::Wait,
        // All nodes of this wave were in an earlier one.
        None if rollout.released.last() == Some(&None) => Step::Do(over(rollout)),
        None => Step::Watch,
    }
}

/// The change that ends the current wave.
pub(super) fn over(rollout: &Rollout) -> Order {
    match rollout.wave() + 1 < rollout.plan.waves.len() {
        true => Order::NextWave,
        false => Order::Promote,
    }
}

/// The highest hash bucket of a wave. Percentages apply to buckets rather than to node counts, so that a node is in the
/// same wave in all its subclusters. A wave has at least one node.
fn last_place(wave: &Wave, places: &[(u32, &NodeProgress)]) -> u32 {
    let Wave::Share(percent @ 0..100) = wave else { return u32::MAX };
    let last = u32::MAX / 100 * u32::from(*percent);
    places.first().map_or(last, |(first, _)| last.max(*first))
}

fn failure(node: &NodeProgress) -> Option<String> {
    match &node.progress {
        Progress::Failed(why) => Some(format!("{}: {why}", node.name)),
        _ => None,
    }
}

fn reason(mut failed: Vec<String>) -> String {
    if failed.len() > NAMED {
        let more = format!("and {} more", failed.len() - NAMED);
        failed.truncate(NAMED);
        failed.push(more);
    }
    failed.join("; ")
}
