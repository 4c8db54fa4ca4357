//! What administrators and nodes can request from the planner.

use std::collections::BTreeMap;

use ecconfigd_api::{NodeHold, Release, ReleaseId, RolloutAction, RolloutPhase, RolloutStop};
use ecconfigd_momentum::GLOBAL;
use serde::{Deserialize, Serialize};

use super::plan::bucket_of;
use super::planner::{Draft, RolloutEvent, SubclusterDraft};
use super::progress::{Tally, Timers};
use super::status::status_of;
use super::stops::{self, StopCause};
use super::waves::{self, MAX_ADDED};
use super::{first_node, lost, queue};

/// Maximum number of held nodes in a subcluster. Each is part of the state that every step rewrites.
const MAX_HELD: usize = 1000;

/// A request to the planner. Node names must be lowercase.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PlannerCommand {
    /// Pauses, resumes, aborts, promotes or retries a rollout.
    Control {
        /// The subcluster.
        subcluster: String,
        /// Anything but `hold` and `unhold`.
        action: RolloutAction,
        /// The release that the administrator has seen: [`ecconfigd_api::RolloutStatus::target`].
        release: ReleaseId,
        /// The time of the stop that the administrator has seen, if any.
        stop_time: Option<u64>,
        /// For a retry: whether the probe and the gates only report in its rollout.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        accepts: bool,
        /// For a retry: whether the nodes that are ahead may lose their files.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        allows_older: bool,
        /// The administrator's account.
        by: String,
    },
    /// Keeps a node from loading anything. If it is held already, only the details change.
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
    /// Adds a node to the current wave, for `eccfg pull --now`. Without a rollout, it does nothing.
    Join {
        /// The node's own subcluster.
        subcluster: String,
        /// The node's name.
        node: String,
    },
    /// Adds a node to the first wave of the default plan for a manual pull, if it may go first or carries no mail.
    Pull {
        /// The node's own subcluster.
        subcluster: String,
        /// The node's name.
        node: String,
    },
    /// Only takes a step. That gives a new subcluster its first stable release, so that the next commit gets a rollout.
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
    /// The changes still wait for their rollout.
    #[error("cannot pause a rollout that has not started")]
    NotStarted,
    /// The command named `global`.
    #[error("global has no rollout of its own, because each subcluster rolls out its changes")]
    Global,
    /// The subcluster or `global` has no revision.
    #[error("subcluster {0} has no revision")]
    NoRevision(String),
    /// The subcluster has the maximum number of held nodes.
    #[error("subcluster {0} has too many held nodes (the limit is {MAX_HELD})")]
    TooManyHeld(String),
    /// The wave has taken in the maximum number of nodes.
    #[error("too many nodes have joined the current wave (the limit is {MAX_ADDED})")]
    TooManyJoined,
    /// The node of a [`PlannerCommand::Pull`] has to wait for its wave.
    #[error("another mail server goes first")]
    NotFirst,
    /// A retry was to accept a change that no comparison has stopped.
    #[error("nothing to accept: neither the SMTP probe nor a gate has stopped the rollout")]
    NothingToAccept,
    /// A retry would take nodes back.
    #[error("cannot retry: nodes keep a release that the servers have lost")]
    NodesAhead,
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

pub(super) fn execute(
    draft: &mut Draft<'_>,
    timers: &BTreeMap<String, Timers>,
    command: &PlannerCommand,
) -> Result<(), CommandError> {
    match command {
        PlannerCommand::Control {
            subcluster,
            action,
            release,
            stop_time,
            accepts,
            allows_older,
            by,
        } => {
            let mut named = find(draft, subcluster)?;
            check_target(&named, *action, *release, *stop_time)?;
            match action {
                RolloutAction::Pause | RolloutAction::Resume => {
                    let rollout = named.state.rollout.as_mut().ok_or(CommandError::NotStarted)?;
                    rollout.paused_by = (*action == RolloutAction::Pause).then(|| by.clone());
                }
                RolloutAction::Abort => {
                    stops::stop_rollout(&mut named, StopCause::Aborted { by: by.clone() });
                }
                RolloutAction::Promote => {
                    // A promotion sends all pending changes at once.
                    named.state.accepted = None;
                    named.state.carried_pause = None;
                    queue::start(&mut named, true, None);
                }
                RolloutAction::Retry if named.state.awaits_decision() && !allows_older => {
                    return Err(CommandError::NodesAhead);
                }
                RolloutAction::Retry if *accepts => {
                    if !named.state.stop().is_some_and(RolloutStop::can_be_accepted) {
                        return Err(CommandError::NothingToAccept);
                    }
                    stops::accept(draft, subcluster);
                }
                RolloutAction::Retry => {
                    lost::end_stop(named.state);
                    stops::retry(draft, subcluster);
                }
                // These have commands of their own.
                RolloutAction::Hold | RolloutAction::Unhold => {}
            }
        }
        PlannerCommand::Hold { subcluster, node, by, reason, expires_in } => {
            let mut named = find(draft, subcluster)?;
            if named.state.held.len() >= MAX_HELD && !named.state.is_held(node) {
                return Err(CommandError::TooManyHeld(subcluster.clone()));
            }
            let tally = tally_of(&named, timers);
            if let Some(cause) = tally.and_then(|tally| waves::stop_cause_of_hold(&tally, node)) {
                stops::stop_rollout(&mut named, cause);
            }
            let SubclusterDraft { input, state, .. } = named;
            let expires = expires_in.map(|seconds| input.now.seconds().saturating_add(seconds));
            state
                .held
                .insert(node.clone(), NodeHold { by: by.clone(), reason: reason.clone(), expires });
        }
        PlannerCommand::Unhold { node } => {
            let holds = draft.states.values_mut().filter_map(|state| state.held.remove(node));
            if holds.count() == 0 {
                return Err(CommandError::NotHeld(node.clone()));
            }
        }
        PlannerCommand::Join { subcluster, node } => join(&mut find(draft, subcluster)?, node)?,
        PlannerCommand::Pull { subcluster, node } => {
            let mut named = find(draft, subcluster)?;
            let tally = tally_of(&named, timers);
            if !tally.is_some_and(|tally| first_node::admits_pull(&tally, node)) {
                return Err(CommandError::NotFirst);
            }
            join(&mut named, node)?;
        }
        PlannerCommand::Plan => {}
    }
    Ok(())
}

fn tally_of<'a>(
    draft: &'a SubclusterDraft<'_>,
    timers: &'a BTreeMap<String, Timers>,
) -> Option<Tally<'a>> {
    Tally::new(draft.input, draft.name, draft.state, timers.get(draft.name)?)
}

/// Adds a node to the current wave, unless a wave has reached it. Having asked, it keeps its place.
fn join(draft: &mut SubclusterDraft<'_>, node: &str) -> Result<(), CommandError> {
    let Some(rollout) = &mut draft.state.rollout else { return Ok(()) };
    rollout.current_wave().offered.remove(node);
    if rollout.wave_of(node, bucket_of(node)).is_none() {
        if rollout.current_wave().added.len() >= MAX_ADDED {
            return Err(CommandError::TooManyJoined);
        }
        waves::take_in(draft, node.to_owned(), false);
    }
    Ok(())
}

fn find<'a>(draft: &'a mut Draft<'_>, name: &'a str) -> Result<SubclusterDraft<'a>, CommandError> {
    let error = match name {
        GLOBAL => CommandError::Global,
        _ => CommandError::NoRevision(name.to_owned()),
    };
    draft.subcluster(name).ok_or(error)
}

/// Rejects an action that does not apply, or if the status has changed since the administrator saw it. It could
/// otherwise release a change that has arrived since, or retry a failure that nobody has looked at.
fn check_target(
    draft: &SubclusterDraft<'_>,
    action: RolloutAction,
    seen_release: ReleaseId,
    seen_stop_time: Option<u64>,
) -> Result<(), CommandError> {
    let state = &*draft.state;
    let status = status_of(draft.name, state, state.newest, draft.input.settings);
    let target = status.target(action).unwrap_or(state.newest);
    if target.id() != seen_release {
        return Err(CommandError::Changed(target));
    }
    if status.stop.is_some_and(|stop| seen_stop_time.is_some_and(|time| time != stop.time)) {
        return Err(CommandError::StoppedAgain);
    }
    // A stopped change can wait behind the rollout in progress, and a promotion would take it along.
    let takes_stopped = action == RolloutAction::Promote && state.stop().is_some();
    let phase = if takes_stopped { RolloutPhase::Stopped } else { status.state };
    if action.applies_to(phase) { Ok(()) } else { Err(CommandError::WrongPhase(action, phase)) }
}

/// Ends the holds whose time is up, with an event for each.
pub(super) fn end_expired_holds(draft: &mut SubclusterDraft<'_>) {
    let now = draft.input.now.seconds();
    let has_expired =
        |_: &String, hold: &mut NodeHold| hold.expires.is_some_and(|time| time <= now);
    let expired: Vec<_> = draft.state.held.extract_if(.., has_expired).collect();
    for (node, _) in expired {
        draft.emit(RolloutEvent::HoldExpired(node));
    }
}
