//! What administrators and pushes can request from the planner.

use ecconfigd_api::{NodeHold, Release, ReleaseId, RolloutAction, RolloutPhase};
use ecconfigd_momentum::GLOBAL;
use serde::{Deserialize, Serialize};

use super::planner::{Draft, RolloutEvent};
use super::releases::{add_tracks, ensure_rollout};
use super::state::{Hold, Stage};
use super::status::{participants, status_of};
use super::stops::{self, StopCause, stop_to_retry};

/// Maximum number of held nodes in a subcluster.
const MAX_HELD: usize = 1000;

/// A request to the planner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PlannerCommand {
    /// Pauses, resumes, aborts, promotes or retries a rollout. For `global`, this applies to every subcluster in
    /// which the newest `global` revision is not stable.
    Control {
        /// The subcluster.
        subcluster: String,
        /// Anything but `hold` and `unhold`.
        action: RolloutAction,
        /// The release that the administrator has seen: [`ecconfigd_api::RolloutStatus::target`].
        release: ReleaseId,
        /// The time of the stop that the administrator has seen, if any.
        stop_time: Option<u64>,
        /// The administrator's account.
        by: String,
    },
    /// Pins a node to its assigned release. If it is held already, only the details change.
    Hold {
        /// The node's own subcluster.
        subcluster: String,
        /// The node's name.
        node: String,
        /// The administrator's account.
        by: String,
        /// Why the node is held.
        reason: Option<String>,
        /// After how many seconds the hold expires.
        expires_in: Option<u64>,
    },
    /// Releases a held node, whichever subcluster it is held in.
    Unhold {
        /// The node's name.
        node: String,
    },
    /// Gives each subcluster that has no stable release its newest one, so that the next commit gets a rollout.
    Plan,
}

/// Why the planner rejected a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum CommandError {
    /// The request named another release. Holds the one that the command would act on now.
    #[error("the rollout has changed, and is now at {0}")]
    Changed(Release),
    /// The request named an earlier stop of the same release.
    #[error("the rollout has stopped again in the meantime")]
    StoppedAgain,
    /// The action does not apply in this phase.
    #[error("cannot {} {}", <&str>::from(.0), describe(*.1))]
    WrongPhase(RolloutAction, RolloutPhase),
    /// A command for `global` applies only to subclusters like this one, in which it would release more than that.
    #[error("this would also release changes to subcluster {0}")]
    OwnChanges(String),
    /// The subcluster or `global` has no revision.
    #[error("subcluster {0} has no revision")]
    NoRevision(String),
    /// The subcluster has the maximum number of held nodes.
    #[error("subcluster {0} has too many held nodes (the limit is {MAX_HELD})")]
    TooManyHeld(String),
    /// This node is not held.
    #[error("node {0} is not held")]
    NotHeld(String),
}

fn describe(phase: RolloutPhase) -> String {
    match phase {
        RolloutPhase::None | RolloutPhase::Complete => "a rollout: none is in progress".to_owned(),
        phase => format!("a rollout that is {}", <&str>::from(phase)),
    }
}

pub(super) fn execute(draft: &mut Draft<'_>, command: &PlannerCommand) -> Result<(), CommandError> {
    match command {
        PlannerCommand::Control { subcluster, action, release, stop_time, by } => {
            control(draft, subcluster, *action, *release, *stop_time, by)?;
        }
        PlannerCommand::Hold { subcluster, node, by, reason, expires_in } => {
            let expires =
                expires_in.map(|seconds| draft.input.now.seconds().saturating_add(seconds));
            let details = NodeHold { by: by.clone(), reason: reason.clone(), expires };
            let newest = draft.input.newest(subcluster);
            let newest = newest.ok_or_else(|| CommandError::NoRevision(subcluster.clone()))?;
            let state = draft.state(subcluster);
            let node = node.to_ascii_lowercase();
            if state.held.len() >= MAX_HELD && !state.is_held(&node) {
                return Err(CommandError::TooManyHeld(subcluster.clone()));
            }
            let assigned = state.assignment(&node, newest.release()).release;
            if state.held.insert(node, Hold { release: assigned, details }).is_none() {
                state.next_generation();
            }
        }
        PlannerCommand::Unhold { node } => {
            let mut result = Err(CommandError::NotHeld(node.clone()));
            for state in draft.states.values_mut() {
                if state.held.remove(&node.to_ascii_lowercase()).is_some() {
                    state.next_generation();
                    result = Ok(());
                }
            }
            result?;
        }
        PlannerCommand::Plan => add_tracks(draft),
    }
    Ok(())
}

pub(super) fn end_expired_holds(draft: &mut Draft<'_>) {
    let now = draft.input.now.seconds();
    for (name, state) in &mut draft.states {
        let count = state.held.len();
        state.held.retain(|node, hold| {
            let has_expired = hold.details.expires.is_some_and(|expires| expires <= now);
            if has_expired {
                draft.events.push((name.clone(), RolloutEvent::HoldExpired(node.clone())));
            }
            !has_expired
        });
        if state.held.len() < count {
            state.next_generation();
        }
    }
}

fn control(
    draft: &mut Draft<'_>,
    subcluster: &str,
    action: RolloutAction,
    release: ReleaseId,
    stop_time: Option<u64>,
    by: &str,
) -> Result<(), CommandError> {
    let input = draft.input;
    let status = |name: &str| {
        status_of(
            &draft.states,
            input.newest(name).map(|heads| heads.release()),
            input.settings,
            name,
        )
    };
    let shown = super::status::combined(&draft.states, subcluster, status);
    let current = shown.queued.filter(|_| action == RolloutAction::Retry).or(shown.release);
    let current = current.ok_or_else(|| CommandError::NoRevision(subcluster.to_owned()))?;
    if current.id() != release {
        return Err(CommandError::Changed(current));
    }
    if shown.stop.as_ref().zip(stop_time).is_some_and(|(stop, seen)| stop.time != seen) {
        return Err(CommandError::StoppedAgain);
    }
    let mut names = match subcluster {
        GLOBAL => participants(&draft.states),
        _ => vec![subcluster.to_owned()],
    };
    names.retain(|name| action.applies_to(status(name).state));
    let applicable = names.first().cloned();
    if subcluster == GLOBAL {
        // Only `global` was named, so the command must not release a subcluster's own stopped or unproven changes.
        let track = |name: &str| draft.track(name);
        // A frozen subcluster may also be rolling out an older revision than the one that was named.
        let named = track(GLOBAL)
            .map(|track| track.rollout.as_ref().map_or(track.newest, |rollout| rollout.candidate));
        let named = named.map(|release| release.global.content);
        names.retain(|name| {
            name == GLOBAL
                || track(name).is_some_and(|track| match action {
                    RolloutAction::Promote => {
                        let promoted = track
                            .rollout
                            .as_ref()
                            .map_or(track.newest, |rollout| rollout.candidate);
                        promoted.own.content == track.stable.own.content
                            && Some(promoted.global.content) == named
                    }
                    RolloutAction::Resume => {
                        let own = input.log.changes(
                            name,
                            track.stable.own.commit,
                            track.newest.own.commit,
                        );
                        own.iter().all(|change| change.has_part_in(GLOBAL))
                    }
                    RolloutAction::Retry => track.stops.is_empty(),
                    _ => true,
                })
        });
    }
    if names.is_empty() {
        return Err(applicable
            .map_or(CommandError::WrongPhase(action, shown.state), CommandError::OwnChanges));
    }
    if action == RolloutAction::Abort {
        // The first stop of a shared rollout ends the others, which must all exist by then.
        names.iter().for_each(|name| ensure_rollout(draft, name));
    }
    for name in &names {
        match action {
            RolloutAction::Pause => set_paused(draft, name, Some(by)),
            RolloutAction::Resume => set_paused(draft, name, None),
            RolloutAction::Abort => {
                stops::stop(draft, name, StopCause::Aborted { by: by.to_owned() })
            }
            RolloutAction::Promote => promote(draft, name, by),
            RolloutAction::Retry => {
                // A stop that has arisen in this very step is not one that the administrator has seen.
                let stop = stop_to_retry(input.states, name);
                stops::retry(
                    draft,
                    &stop.ok_or(CommandError::WrongPhase(action, RolloutPhase::Running))?,
                );
            }
            RolloutAction::Hold | RolloutAction::Unhold => {}
        }
    }
    Ok(())
}

fn set_paused(draft: &mut Draft<'_>, name: &str, by: Option<&str>) {
    let generation = draft.state(name).next_generation();
    let Some(track) = draft.track_mut(name) else { return };
    track.paused_by = by.map(str::to_owned);
    // Reports from before or during the pause are not fresh.
    if let Some(rollout) = &mut track.rollout
        && let Stage::Verifying { generation: required } = &mut rollout.stage
    {
        *required = generation;
    }
}

fn promote(draft: &mut Draft<'_>, name: &str, by: &str) {
    ensure_rollout(draft, name);
    draft.state(name).next_generation();
    let Some(track) = draft.track_mut(name) else { return };
    track.paused_by = None;
    if let Some(rollout) = &mut track.rollout {
        rollout.release_to_all(Some(by.to_owned()));
    }
}
