//! The state of a subcluster's rollout, as clients, the console and metrics show it.

use ecconfigd_api::{RolloutPhase, RolloutStatus};

use super::rollouts::{RolloutState, Rollouts, Target};

/// How far the revision `newest` is. `rollouts` is `None` if the subcluster has never had waves.
pub fn rollout_status(newest: Option<Target>, rollouts: Option<&Rollouts>) -> RolloutStatus {
    let commit = newest.map(|it| it.commit);
    // How the revision before has fared says nothing of one that the leader has not taken up yet.
    let current =
        rollouts.and_then(Rollouts::current).filter(|it| Some(it.target.commit) == commit);
    let (state, reason) = match (current.map(|it| &it.state), rollouts.and_then(Rollouts::newest)) {
        (Some(RolloutState::Running), _) => (RolloutPhase::Running, None),
        (Some(RolloutState::Paused), _) => (RolloutPhase::Paused, None),
        (Some(RolloutState::Stopped(why)), _) => (RolloutPhase::Stopped, Some(why.clone())),
        (None, None) => (RolloutPhase::None, None),
        (None, Some(known)) if Some(known.commit) == commit => (RolloutPhase::Complete, None),
        (None, Some(_)) => (RolloutPhase::Running, None),
    };
    RolloutStatus {
        revision: newest.map(|it| it.revision),
        commit,
        state,
        reason,
        wave: current.map(|rollout| rollout.wave() + 1),
        waves: current.map(|rollout| rollout.plan.waves.len()),
        completed: rollouts.and_then(|it| it.stable).or(newest).map(|it| it.revision),
    }
}
