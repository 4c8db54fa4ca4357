//! What administrators and pushes can request from the planner.
//!
//! Starting a *generation* sends all nodes of a subcluster a new assignment. A *stop* is what a failed or aborted
//! rollout leaves behind, and holds back its changes until they are undone or retried.

use ecconfigd_api::{
    AssignmentKind, NodeHold, Release, ReleaseId, RolloutAction, RolloutPhase, RolloutStatus,
};
use ecconfigd_momentum::GLOBAL;
use serde::{Deserialize, Serialize};

use super::planner::{Draft, RolloutEvent};
use super::releases::{add_tracks, ensure_rollout};
use super::state::{Hold, Stage};
use super::status::{status_of, subclusters_changing_global};
use super::stops::{self, StopCause, stop_to_retry};

/// Maximum number of held nodes in a subcluster. Each is part of the state that every step rewrites.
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
            hold(draft, subcluster, node, details)?;
        }
        PlannerCommand::Unhold { node } => unhold(draft, node)?,
        PlannerCommand::Plan => add_tracks(draft),
    }
    Ok(())
}

/// Pins a node to a release that it has been assigned. If it is held already, only the details change.
fn hold(
    draft: &mut Draft<'_>,
    subcluster: &str,
    node: &str,
    details: NodeHold,
) -> Result<(), CommandError> {
    let Some(newest) = draft.input.newest(subcluster) else {
        return Err(CommandError::NoRevision(subcluster.to_owned()));
    };
    let input = draft.input;
    let state = draft.state(subcluster);
    let node = node.to_ascii_lowercase();
    if state.held.len() >= MAX_HELD && !state.is_held(&node) {
        return Err(CommandError::TooManyHeld(subcluster.to_owned()));
    }
    // Not what the node reports, or a forged report could choose the release.
    let assigned = state.assignment(&node, newest.release());
    // A held node ignores a stop, so it must not go on to a candidate that it has yet to install.
    let is_before_update = assigned.kind == AssignmentKind::Wave
        && input
            .nodes
            .get(&node)
            .is_some_and(|report| report.agent.current != assigned.release.id());
    let release = if is_before_update { assigned.stable } else { assigned.release };
    if state.held.insert(node, Hold { release, details }).is_none() {
        state.start_generation();
    }
    Ok(())
}

/// Ends the hold on a node, in whichever subcluster it is held.
fn unhold(draft: &mut Draft<'_>, node: &str) -> Result<(), CommandError> {
    let mut was_held = false;
    for state in draft.states.values_mut() {
        if state.held.remove(&node.to_ascii_lowercase()).is_some() {
            state.start_generation();
            was_held = true;
        }
    }
    if was_held { Ok(()) } else { Err(CommandError::NotHeld(node.to_owned())) }
}

/// Ends the holds whose time is up, with an event for each, and starts a generation in their subclusters.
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
            state.start_generation();
        }
    }
}

/// Pauses, resumes, aborts, promotes or retries a rollout for the account `by`. `release` and `stop_time` are from the
/// status that this administrator has seen.
fn control(
    draft: &mut Draft<'_>,
    subcluster: &str,
    action: RolloutAction,
    release: ReleaseId,
    stop_time: Option<u64>,
    by: &str,
) -> Result<(), CommandError> {
    let input = draft.input;
    let names = controlled_subclusters(draft, subcluster, action, release, stop_time)?;
    if action == RolloutAction::Abort {
        // The first stop of a shared rollout ends the others, which must all exist by then.
        for name in &names {
            ensure_rollout(draft, name);
        }
    }
    let was_global_paused_anywhere = is_global_paused_in_a_subcluster(draft);
    for name in &names {
        match action {
            RolloutAction::Pause => pause_or_resume(draft, name, Some(by)),
            RolloutAction::Resume => pause_or_resume(draft, name, None),
            RolloutAction::Abort => {
                stops::stop(draft, name, StopCause::Aborted { by: by.to_owned() })
            }
            RolloutAction::Promote => promote(draft, name, by),
            RolloutAction::Retry => {
                // A stop that has arisen in this very step is not one that the administrator has seen.
                let Some(stop) = stop_to_retry(input.states, name) else {
                    return Err(CommandError::WrongPhase(action, RolloutPhase::Running));
                };
                stops::retry(draft, &stop);
            }
            // These have commands of their own.
            RolloutAction::Hold | RolloutAction::Unhold => {}
        }
    }

    // A pause of `global` can be ended one subcluster at a time. Unless nodes belong to `global` itself, it would then
    // be shown without holding anything back.
    let global_has_nodes =
        input.keys.contains_key(GLOBAL) || input.nodes.of(GLOBAL).next().is_some();
    if was_global_paused_anywhere
        && !global_has_nodes
        && !is_global_paused_in_a_subcluster(draft)
        && draft.state(GLOBAL).is_paused()
    {
        pause_or_resume(draft, GLOBAL, None);
    }
    Ok(())
}

fn is_global_paused_in_a_subcluster(draft: &Draft<'_>) -> bool {
    let names = subclusters_changing_global(&draft.states);
    names.iter().any(|name| name != GLOBAL && draft.states[name].is_paused())
}

/// The subclusters that an action on `subcluster` applies to. For `global`, these are all that have yet to complete its
/// newest revision, except where their phase rules out the action, or it would release more than that revision. Fails
/// if none is left, or if `release` and `stop_time`, which the administrator has seen, are out of date.
fn controlled_subclusters(
    draft: &Draft<'_>,
    subcluster: &str,
    action: RolloutAction,
    release: ReleaseId,
    stop_time: Option<u64>,
) -> Result<Vec<String>, CommandError> {
    let input = draft.input;
    let status = |name: &str| {
        let newest = input.newest(name).map(|heads| heads.release());
        status_of(&draft.states, newest, input.settings, name)
    };
    let shown = super::status::combined(&draft.states, subcluster, status);
    check_target(&shown, action, release, stop_time)?;

    let mut names = match subcluster {
        GLOBAL => subclusters_changing_global(&draft.states),
        _ => vec![subcluster.to_owned()],
    };
    names.retain(|name| action.applies_to(status(name).state));
    let Some(first) = names.first().cloned() else {
        return Err(CommandError::WrongPhase(action, shown.state));
    };
    if subcluster == GLOBAL {
        names.retain(|name| name == GLOBAL || releases_only_global(draft, name, action));
        if names.is_empty() {
            return Err(CommandError::OwnChanges(first));
        }
    }
    Ok(names)
}

/// Rejects a command if the status has changed since the administrator saw it. It could otherwise release a change that
/// has arrived since, or retry a failure that nobody has looked at.
fn check_target(
    status: &RolloutStatus,
    action: RolloutAction,
    seen_release: ReleaseId,
    seen_stop_time: Option<u64>,
) -> Result<(), CommandError> {
    let target = match action {
        // A retry takes along the changes that wait behind the stop.
        RolloutAction::Retry => status.queued.or(status.release),
        _ => status.release,
    };
    let target = target.ok_or_else(|| CommandError::NoRevision(status.subcluster.clone()))?;
    if target.id() != seen_release {
        return Err(CommandError::Changed(target));
    }
    if let Some(stop) = &status.stop
        && seen_stop_time.is_some_and(|time| time != stop.time)
    {
        return Err(CommandError::StoppedAgain);
    }
    Ok(())
}

/// Whether a command for `global` can apply to a subcluster without releasing that one's own stopped or unproven
/// changes, which the administrator has not named.
fn releases_only_global(draft: &Draft<'_>, name: &str, action: RolloutAction) -> bool {
    let Some(track) = draft.track(name) else { return false };
    match action {
        RolloutAction::Promote => {
            let promoted = track.candidate_or_newest();
            // A frozen subcluster may also be rolling out an older revision than the one that was named.
            let named =
                draft.track(GLOBAL).map(|global| global.candidate_or_newest().global.content);
            promoted.own.content == track.stable.own.content
                && Some(promoted.global.content) == named
        }
        RolloutAction::Resume => {
            // A joint change belongs to the named revision of `global`. Any other is the subcluster's own.
            let own =
                draft.input.log.changes(name, track.stable.own.commit, track.newest.own.commit);
            own.iter().all(|change| change.has_part_in(GLOBAL))
        }
        // Without a stop of its own, a subcluster has no stopped changes other than those of `global`.
        RolloutAction::Retry => track.stops.is_empty(),
        _ => true,
    }
}

/// Pauses a subcluster's rollout in the name of the account `by`, or resumes it if that is `None`. Either starts a
/// generation.
fn pause_or_resume(draft: &mut Draft<'_>, name: &str, by: Option<&str>) {
    let generation = draft.state(name).start_generation();
    let Some(track) = draft.track_mut(name) else { return };
    track.paused_by = by.map(str::to_owned);
    // A wave that is waiting for its final health reports must not pass on those from before or during the pause.
    if let Some(rollout) = &mut track.rollout
        && let Stage::Verifying { generation: required } = &mut rollout.stage
    {
        *required = generation;
    }
}

/// Assigns the candidate to all nodes at once, which skips its remaining waves and ends a pause. If there is no
/// candidate, the waiting release becomes one first.
fn promote(draft: &mut Draft<'_>, name: &str, by: &str) {
    ensure_rollout(draft, name);
    draft.state(name).start_generation();
    let Some(track) = draft.track_mut(name) else { return };
    track.paused_by = None;
    if let Some(rollout) = &mut track.rollout {
        rollout.release_to_all(Some(by.to_owned()));
    }
}
