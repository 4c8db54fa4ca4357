//! What a new change needs from the rollouts before it is committed.

use ecconfigd_api::RolloutAction;
use ecconfigd_fleet::rollout::{ChangeOptions, PlannerCommand};
use ecconfigd_policy::access::Action;
use ecconfigd_replication::Submission;

use super::view::{SubclusterRollout, reached_by};
use crate::{App, Caller, Error};

/// Precedes every proposal and every move of `boot` in these subclusters. Blocks.
///
/// # Errors
/// If the change retries, and the caller may not run `eccfg rollout retry`.
pub(crate) fn prepare_for_change(
    app: &App,
    caller: &Caller,
    subclusters: &[&str],
    options: &ChangeOptions,
) -> Result<(), Error> {
    for subcluster in subclusters.iter().flat_map(|name| reached_by(app, name)) {
        let subcluster = &*subcluster;
        if options.retry {
            for name in super::directed_by_action(app, subcluster, RolloutAction::Retry) {
                app.authorize(caller.actor(), Action::DirectRollout(&name))?;
            }
        }
        // The first release that the planner sees is stable without a rollout, so it has to see the one before.
        if SubclusterRollout::of(app, subcluster).is_some_and(|rollout| !rollout.is_stored) {
            super::run(app, Submission::by_server(), PlannerCommand::Plan)?;
        }
    }
    Ok(())
}
