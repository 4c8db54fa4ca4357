//! What the journal is told of rollouts.

use ecconfigd_base::events;
use ecconfigd_fleet::rollout::{RolloutState, Rollouts};
use ecconfigd_repository::Subcluster;

/// Tells what has happened.
pub(super) fn tell(subcluster: &Subcluster, before: &Rollouts, after: &Rollouts) {
    let name = subcluster.name();
    let Some(rollout) = after.current() else {
        if let Some(target) = after.stable.filter(|_| before.current().is_some()) {
            let revision = target.revision;
            tracing::info!(subcluster = %name, revision, "revision {revision} of {name} is for all nodes now");
        }
        return;
    };
    let revision = rollout.target.revision;
    if let RolloutState::Stopped(why) = &rollout.state {
        let back = if rollout.plan.goes_back { "its nodes go back" } else { "its nodes keep it" };
        tracing::error!(
            message_id = events::ROLLOUT_STOPPED,
            subcluster = %name,
            revision,
            "revision {revision} of {name} goes no further, and {back}: {why}",
        );
    } else if before.current().is_none_or(|it| it.target != rollout.target) {
        tracing::info!(subcluster = %name, revision, "revision {revision} of {name} goes out in {} waves", rollout.plan.waves.len());
    } else if before.current().is_some_and(|it| it.wave() != rollout.wave()) {
        tracing::info!(
            subcluster = %name,
            revision,
            "revision {revision} of {name} is in wave {} of {}",
            rollout.wave() + 1,
            rollout.plan.waves.len(),
        );
    }
}
