//! The replicated rollout state of one subcluster.

use std::collections::BTreeMap;

use ecconfigd_api::{RolloutPhase, RolloutStatus};
use ecconfigd_git::protocol::Id;
use serde::{Deserialize, Serialize};

use super::plan::{Plan, bucket_of};

/// Maximum number of unfinished rollouts. Beyond it, the oldest is dropped and its nodes wait for a later one.
const MAX_ROLLOUTS: usize = 6;
/// Maximum number of revisions that are remembered as withdrawn. The oldest are dropped first.
const MAX_WITHDRAWN: usize = 32;
/// Maximum number of held nodes.
const MAX_HELD: usize = 1000;
/// Maximum number of plans for commits that are being pushed. The oldest are dropped first.
const MAX_REQUESTED: usize = 16;

/// A revision that nodes should run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    /// The commit ID.
    pub commit: Id,
    /// The revision number.
    pub revision: u64,
}

/// Determines which revision each node of a subcluster should run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rollouts {
    /// Incremented by each change, so that one of two concurrent changes is rejected.
    pub serial: u64,
    /// The revision for nodes that no rollout has reached. `None` if all nodes should run the newest one.
    pub stable: Option<Target>,
    /// The unfinished rollouts, newest last. Only the newest advances.
    pub underway: Vec<Rollout>,
    /// Revisions that nodes must revert because their rollout has stopped.
    pub withdrawn: Vec<Id>,
    /// The nodes that an administrator has put on hold, by lowercase name, with the revision that each is pinned to.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub held: BTreeMap<String, Target>,
    /// Plans requested by authors. Each is stored before its commit, so that no node gets the commit too early.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub requested: Vec<RequestedPlan>,
}

/// The plan for a commit that is being pushed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestedPlan {
    /// The newest revision before the push. Once it is superseded, the push has either succeeded or never will.
    pub after: Id,
    /// The commit being pushed.
    pub commit: Id,
    /// The requested plan.
    pub plan: Plan,
}

/// The rollout of one revision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rollout {
    /// The revision being rolled out.
    pub target: Target,
    /// The rollout's waves and limits.
    pub plan: Plan,
    /// For each wave that has started, the highest hash bucket that has been released. See `bucket_of`.
    pub released: Vec<Option<u32>>,
    /// Running, paused or stopped.
    pub state: RolloutState,
    /// The number of times the rollout has been retried.
    #[serde(default)]
    pub attempt: u32,
    /// The number of known nodes at the start. If fewer are known now, the rest may report to an unreachable server.
    #[serde(default)]
    pub fleet: u32,
}

/// Whether a rollout is advancing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RolloutState {
    /// The rollout is advancing.
    Running,
    /// An administrator has paused the rollout.
    Paused,
    /// The rollout has stopped. Holds the reason.
    Stopped(String),
}

/// A change to the rollout state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RolloutChange {
    /// Starts the rollout of a new revision, with the number of known nodes.
    Begin(Target, Plan, u32),
    /// Releases the revision to the nodes of the current wave up to this hash bucket.
    Release(u32),
    /// Starts the next wave.
    NextWave,
    /// Assigns the newest revision to all nodes.
    Promote,
    /// Stops the newest rollout. Its nodes revert if the plan says so.
    Stop(String),
    /// Pauses the newest rollout.
    Pause,
    /// Resumes the newest rollout.
    Resume,
    /// Restarts the newest rollout from the first wave.
    Retry,
    /// Pins a node to a revision.
    Hold(String, Target),
    /// Releases a held node.
    Unhold(String),
}

impl Rollouts {
    /// The state in which all nodes should run `stable`, or the newest revision if `stable` is `None`.
    pub fn all_at(&self, stable: Option<Target>) -> Self {
        let (held, requested) = (self.held.clone(), self.requested.clone());
        Self { serial: self.serial + 1, stable, held, requested, ..Self::default() }
    }

    /// The state in which a commit pushed on top of `newest` waits for its waves. `None` if nothing has to change.
    pub fn before_push(&self, newest: Target, request: Option<RequestedPlan>) -> Option<Self> {
        let mut next = match (self.newest(), &request) {
            (None, _) => self.all_at(Some(newest)),
            (Some(_), Some(_)) => Self { serial: self.serial + 1, ..self.clone() },
            (Some(_), None) => return None,
        };
        next.requested.extend(request);
        next.requested.drain(..next.requested.len().saturating_sub(MAX_REQUESTED));
        Some(next)
    }

    /// The plan that the commit's author requested.
    pub fn requested_for(&self, commit: Id) -> Option<&Plan> {
        self.requested.iter().rfind(|request| request.commit == commit).map(|request| &request.plan)
    }

    /// The state in which `newest` goes to all nodes without waves. `None` if nothing has to change.
    pub fn without_waves(&self, newest: Target) -> Option<Self> {
        let mut next = self.all_at(None);
        next.requested.retain(|request| request.after == newest.commit);
        next.stable = (!next.requested.is_empty()).then_some(newest);
        (next.stable != self.stable || !self.underway.is_empty()).then_some(next)
    }

    /// The revision that a node should run; `None` means the newest revision.
    pub fn target_for(&self, node: &str) -> Option<Target> {
        if let Some(held) = self.held.get(&node.to_ascii_lowercase()) {
            return Some(*held);
        }
        let bucket = bucket_of(node);
        let reached = self.underway.iter().rev().find(|rollout| rollout.has_reached(node, bucket));
        reached.map(|rollout| rollout.target).or(self.stable)
    }

    /// The newest revision in this state, whether or not its rollout is complete.
    pub fn newest(&self) -> Option<Target> {
        self.underway.last().map(|rollout| rollout.target).or(self.stable)
    }

    /// The rollout of the newest revision; `None` if that revision is already assigned to all nodes.
    pub fn current(&self) -> Option<&Rollout> {
        self.underway.last()
    }

    /// The state after a change. `None` if the change does not apply in this state.
    pub fn after(&self, change: RolloutChange) -> Option<Self> {
        let mut next = Self { serial: self.serial + 1, ..self.clone() };
        match change {
            RolloutChange::Begin(target, plan, fleet) => {
                next.begin(Rollout::new(target, plan, fleet));
                return Some(next);
            }
            RolloutChange::Hold(node, target) if next.held.len() < MAX_HELD => {
                next.held.insert(node.to_ascii_lowercase(), target);
                return Some(next);
            }
            RolloutChange::Unhold(node) => {
                return next.held.remove(&node.to_ascii_lowercase()).map(|_| next);
            }
            _ => {}
        }
        let newest = next.underway.last_mut()?;
        match change {
            RolloutChange::Release(bucket) if newest.state == RolloutState::Running => {
                *newest.released.last_mut()? = Some(bucket);
            }
            RolloutChange::NextWave if newest.state == RolloutState::Running => {
                newest.released.push(None)
            }
            RolloutChange::Promote => next = self.all_at(Some(newest.target)),
            RolloutChange::Stop(reason) if !newest.is_stopped() => {
                newest.state = RolloutState::Stopped(reason);
                if newest.plan.reverts_on_failure {
                    let commit = newest.target.commit;
                    next.withdrawn.push(commit);
                    let surplus = next.withdrawn.len().saturating_sub(MAX_WITHDRAWN);
                    next.withdrawn.drain(..surplus);
                }
            }
            RolloutChange::Pause if newest.state == RolloutState::Running => {
                newest.state = RolloutState::Paused;
            }
            RolloutChange::Resume if newest.state == RolloutState::Paused => {
                newest.state = RolloutState::Running;
            }
            RolloutChange::Retry if newest.is_stopped() => {
                let commit = newest.target.commit;
                newest.attempt += 1;
                newest.state = RolloutState::Running;
                newest.released = vec![None];
                next.withdrawn.retain(|withdrawn| *withdrawn != commit);
            }
            _ => return None,
        }
        Some(next)
    }
}

impl Rollouts {
    fn begin(&mut self, rollout: Rollout) {
        self.requested.retain(|request| request.after == rollout.target.commit);
        self.withdrawn.retain(|withdrawn| *withdrawn != rollout.target.commit);
        self.underway.retain(|rollout| !rollout.released.iter().all(Option::is_none));
        if self.underway.len() >= MAX_ROLLOUTS {
            self.underway.remove(0);
        }
        self.underway.push(rollout);
    }
}

impl Rollout {
    fn new(target: Target, plan: Plan, fleet: u32) -> Self {
        let (released, state) = (vec![None], RolloutState::Running);
        Self { target, plan, released, state, attempt: 0, fleet }
    }

    /// Whether the revision has been released to a node in this hash bucket.
    pub(super) fn has_reached(&self, node: &str, bucket: u32) -> bool {
        if self.is_stopped() && self.plan.reverts_on_failure {
            return false;
        }
        let mut waves = self.plan.waves.iter().zip(&self.released);
        waves.any(|(wave, released)| {
            released.is_some_and(|last| bucket <= last) && wave.admits(node)
        })
    }

    /// Whether the revision has been released to a node.
    pub fn reaches(&self, node: &str) -> bool {
        self.has_reached(node, bucket_of(node))
    }

    /// Whether the rollout has stopped.
    pub fn is_stopped(&self) -> bool {
        matches!(self.state, RolloutState::Stopped(_))
    }

    /// The zero-based index of the current wave.
    pub fn wave(&self) -> usize {
        self.released.len().saturating_sub(1)
    }
}

/// The rollout status of the revision `newest`. `rollouts` is `None` if the subcluster has never had waves.
pub fn rollout_status(newest: Option<Target>, rollouts: Option<&Rollouts>) -> RolloutStatus {
    let commit = newest.map(|target| target.commit);
    // The previous rollout's state does not apply to a revision that the leader has not started rolling out yet.
    let current = rollouts
        .and_then(Rollouts::current)
        .filter(|rollout| Some(rollout.target.commit) == commit);
    let (state, reason) =
        match (current.map(|rollout| &rollout.state), rollouts.and_then(Rollouts::newest)) {
            (Some(RolloutState::Running), _) => (RolloutPhase::Running, None),
            (Some(RolloutState::Paused), _) => (RolloutPhase::Paused, None),
            (Some(RolloutState::Stopped(reason)), _) => {
                (RolloutPhase::Stopped, Some(reason.clone()))
            }
            (None, None) => (RolloutPhase::None, None),
            (None, Some(known)) if Some(known.commit) == commit => (RolloutPhase::Complete, None),
            (None, Some(_)) => (RolloutPhase::Running, None),
        };
    RolloutStatus {
        revision: newest.map(|target| target.revision),
        commit,
        state,
        reason,
        wave: current.map(|rollout| rollout.wave() + 1),
        waves: current.map(|rollout| rollout.plan.waves.len()),
        completed: rollouts
            .and_then(|rollouts| rollouts.stable)
            .or(newest)
            .map(|target| target.revision),
    }
}
