//! What a new change needs from the rollouts before it is committed.

use ecconfigd_api::RolloutAction;
use ecconfigd_fleet::rollout::{ChangeLog, ChangeOptions, PlannerCommand};
use ecconfigd_policy::access::Action;
use ecconfigd_replication::Submission;

use super::change_log::{ComparisonCache, RecordedChanges};
use super::view::{SubclusterRollout, reached_by, state_of};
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

/// Whether an urgent change with these options would have to wait for earlier changes in a subcluster. Blocks.
pub(crate) fn is_anything_ahead(app: &App, subcluster: &str, options: &ChangeOptions) -> bool {
    let Some(rollout) = state_of(app, subcluster) else { return false };
    let state = app.log.state();
    let log = RecordedChanges { app, changes: &state.changes, cache: &ComparisonCache::default() };
    let ahead = log.pending(subcluster, rollout.released().id(), rollout.newest.id());
    ahead.iter().any(|change| !change.is_urgent && !options.reverts.contains(&change.id))
}
