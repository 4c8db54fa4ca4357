//! What happens next with a rollout, from what the nodes report.

use super::plan::{Wave, place_of};
use super::rollouts::{Order, Rollout, RolloutState};

/// How many names of failed nodes a reason has.
const NAMED: usize = 3;

/// What is known of a node and the revision that goes out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeState {
    /// Its name.
    pub name: String,
    /// How far it is.
    pub progress: Progress,
}

/// How far a node is with a revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    /// It has not said anything of it, and still has time.
    Waiting,
    /// Its mail server has confirmed it.
    Confirmed,
    /// It has the revision, and its mail server cannot say anything about it. Nobody waits for such a node.
    Unproven,
    /// It has fallen silent before its turn. Nobody waits for it either.
    Gone,
    /// It has refused the revision, has gone back or does not answer, for this reason.
    Failed(String),
}

/// What to do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Nothing until the nodes have said more.
    Wait,
    /// All nodes of the wave run the revision. It is over when they have done so for as long as the plan says.
    Watch,
    /// This.
    Do(Order),
}

/// Decides what happens next.
pub fn decide(rollout: &Rollout, nodes: &[NodeState]) -> Step {
    if rollout.state != RolloutState::Running {
        return Step::Wait;
    }
    if nodes.is_empty() {
        // If there were nodes, the servers have lost their reports, and they will ask again.
        return if rollout.fleet == 0 { Step::Do(Order::Promote) } else { Step::Wait };
    }
    let mut places: Vec<(u32, &NodeState)> =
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
        // Nodes that come later are told at once, too.
        Some(_) if next.len() <= free => Step::Do(Order::Release(last)),
        Some(place) => Step::Do(Order::Release(*place)),
        // A revision that no mail server has confirmed goes no further.
        None if !next.is_empty() || pending > 0 || count(&Progress::Confirmed) == 0 => Step::Wait,
        // All nodes of this wave were in an earlier one.
        None if rollout.released.last() == Some(&None) => Step::Do(over(rollout)),
        None => Step::Watch,
    }
}

/// The order that ends the current wave.
pub fn over(rollout: &Rollout) -> Order {
    match rollout.wave() + 1 < rollout.plan.waves.len() {
        true => Order::NextWave,
        false => Order::Promote,
    }
}

/// The last place in a wave. Shares are cut by the place and not by the number of nodes, so that a node is in the same
/// wave of all its subclusters; and one node is in it at least.
fn last_place(wave: &Wave, places: &[(u32, &NodeState)]) -> u32 {
    let Wave::Share(percent @ 0..100) = wave else { return u32::MAX };
    let last = u32::MAX / 100 * u32::from(*percent);
    places.first().map_or(last, |(first, _)| last.max(*first))
}

fn failure(node: &NodeState) -> Option<String> {
    match &node.progress {
        Progress::Failed(why) => Some(format!("{}: {why}", node.name)),
        _ => None,
    }
}

fn reason(mut failed: Vec<String>) -> String {
    if failed.len() > NAMED {
        let more = format!("{} more", failed.len() - NAMED);
        failed.truncate(NAMED);
        failed.push(more);
    }
    failed.join("; ")
}
