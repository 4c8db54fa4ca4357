//! The state of a subcluster's rollout, as the API, the console and the metrics show it.

use ecconfigd_fleet::rollout::{RolloutState, Rollouts};
use ecconfigd_git::protocol::Id;
use ecconfigd_repository as repository;
use serde::Serialize;

/// The state, as clients are told.
#[derive(Serialize)]
pub struct RolloutStatus {
    /// The newest revision; none in an empty repository.
    revision: Option<u64>,
    commit: Option<Id>,
    /// `none` if revisions go to all nodes at once, `finished`, `running`, `paused` or `stopped`.
    pub state: &'static str,
    /// Why it has stopped.
    pub reason: Option<String>,
    /// The current wave, from 1, and how many there are.
    pub wave: Option<usize>,
    /// How many waves there are.
    pub waves: Option<usize>,
    /// The newest revision that is for all nodes.
    finished: Option<u64>,
}

impl RolloutStatus {
    /// The state of the newest revision in a snapshot.
    pub fn of(snapshot: &repository::Snapshot) -> Self {
        let rollouts = snapshot.overrides.rollouts.as_ref();
        let head = snapshot.head.map(|head| head.commit);
        // How the revision before has fared says nothing of one that the leader has not taken up yet.
        let current =
            rollouts.and_then(Rollouts::current).filter(|it| Some(it.target.commit) == head);
        let stable = rollouts.and_then(|rollouts| rollouts.stable);
        let newest = rollouts.and_then(Rollouts::newest);
        let (state, reason) = match current.map(|rollout| &rollout.state) {
            Some(RolloutState::Running) => ("running", None),
            Some(RolloutState::Paused) => ("paused", None),
            Some(RolloutState::Stopped(why)) => ("stopped", Some(why.clone())),
            None if newest.is_none() => ("none", None),
            // The leader has not taken the newest revision up yet.
            None if newest.map(|it| it.commit) != head => ("running", None),
            None => ("finished", None),
        };
        Self {
            revision: snapshot.head.map(|head| head.revision),
            commit: snapshot.head.map(|head| head.commit),
            state,
            reason,
            wave: current.map(|rollout| rollout.wave() + 1),
            waves: current.map(|rollout| rollout.plan.waves.len()),
            finished: stable.map(|it| it.revision).or(snapshot.head.map(|head| head.revision)),
        }
    }
}
