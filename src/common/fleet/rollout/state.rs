//! The replicated rollout state of one subcluster, and the assignment that follows from it.
//!
//! A node's assignment depends only on the state of its own subcluster, so it can never combine the halves of two
//! releases.
//!
//! Terms:
//! - A *release* has two halves: a revision of the subcluster (`own`) and one of `global`.
//! - The *stable* release is the last one whose rollout completed, and the *candidate* is the one being rolled out.
//! - A revision of `global` is *proven* once its rollout across the subclusters has completed.
//! - A *stop* is what a failed or aborted rollout leaves behind. It holds back newer releases until a person ends it.
//! - A *generation* numbers the assignments, so that a node can ignore an outdated one.

use std::collections::BTreeMap;

use ecconfigd_api::{
    Assignment, AssignmentKind, GateVerdict, NodeHold, NodeSample, NumberedCommit, Release,
    ReleaseId, RolloutOutcome, RolloutRecord, RolloutStop, Timestamp, WaveRecord, WaveVerdict,
};
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use serde::{Deserialize, Serialize};

use super::change::{ChangeLog, reverts_part_of};
use super::plan::{Plan, bucket_of};
use crate::keep_last;

/// Maximum number of finished rollouts that are remembered.
const MAX_HISTORY: usize = 30;
/// How many finished rollouts keep a full sample of each wave's nodes. Every step rewrites the whole state.
const MAX_FULLY_NAMED: usize = 3;
/// How many names the waves of older rollouts keep.
const MAX_OLDER_NAMES: usize = 5;
/// How many of a rollout's verdicts keep the figures of gates that did not fail.
const MAX_DETAILED: usize = 8;
/// Maximum number of superseded candidates whose reports count.
const MAX_SUPERSEDED: usize = 16;
/// Stands in for an account in [`Track::paused_by`]. Account names contain no spaces.
pub(crate) const PAUSED_BY_GATES: &str = "inconclusive gates";
/// Like [`PAUSED_BY_GATES`].
pub(crate) const PAUSED_BY_RESTORE: &str = "a restore";

/// The state of each subcluster that has one, by name.
pub type RolloutStates = BTreeMap<String, RolloutState>;

/// A revision with its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepositoryHead {
    /// The commit ID.
    pub commit: Id,
    /// The revision number.
    pub revision: u64,
    /// Equal for revisions with the same files. In `global`, the settings file is ignored.
    pub content: Id,
}

impl RepositoryHead {
    fn numbered(self) -> NumberedCommit {
        NumberedCommit { commit: self.commit, revision: self.revision }
    }
}

/// A [`Release`] with its content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleaseHeads {
    /// The revision of the subcluster.
    pub own: RepositoryHead,
    /// The revision of `global`.
    pub global: RepositoryHead,
}

impl ReleaseHeads {
    /// The release as clients see it.
    pub fn release(&self) -> Release {
        Release { own: self.own.numbered(), global: self.global.numbered() }
    }

    pub(crate) fn id(&self) -> ReleaseId {
        self.release().id()
    }

    pub(crate) fn has_same_files(&self, other: &Self) -> bool {
        self.own.content == other.own.content && self.global.content == other.global.content
    }
}

/// Which release each node of a subcluster should run. Only the planner changes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RolloutState {
    /// Incremented by each change, so that a change that is based on an outdated state is rejected.
    pub serial: u64,
    /// Incremented by each change that all nodes should see. Reaching more nodes is not such a change: it would end
    /// every long poll each time. See [`Self::assignment`] for the generation that nodes get.
    pub(crate) generation: u64,
    /// The value of `generation` at which nodes were last told to leave unproven releases.
    pub(crate) reverted_at: u64,
    /// Whether updated nodes keep a stopped release until it is undone, because of `on_failure = stop`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_revert_deferred: bool,
    /// See [`Assignment::attempt`].
    pub(crate) attempt: u32,
    /// `None` until the planner has seen the subcluster's first release.
    pub(crate) track: Option<Track>,
    /// The held nodes, by lowercase name.
    pub(crate) held: BTreeMap<String, Hold>,
    /// Newest first.
    pub(crate) history: Vec<RolloutRecord>,
}

/// Pins a node to a release.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Hold {
    pub(crate) release: Release,
    pub(crate) details: NodeHold,
}

/// The releases of a subcluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Track {
    /// The [`Assignment::epoch`] of the log in which the planner last changed this state.
    pub(crate) epoch: u64,
    pub(crate) stable: ReleaseHeads,
    /// The release that was stable before, unless it was undone.
    pub(crate) previous: Option<ReleaseHeads>,
    /// The newest release that the planner has seen.
    pub(crate) newest: ReleaseHeads,
    pub(crate) rollout: Option<Rollout>,
    /// The stops that hold back newer releases, oldest first. There are several if one of `global` has reached a
    /// subcluster that has stopped too. In the state of `global`, they apply to all subclusters.
    pub(crate) stops: Vec<Stop>,
    /// Who paused the rollout. It carries over to newer releases.
    pub(crate) paused_by: Option<String>,
    /// Whether the site has no waves, freeze or window, and nothing holds `newest` back. Nodes and administrators are
    /// then not told whether it is confirmed yet, which would end every long poll a second time.
    pub(crate) follows_newest: bool,
    /// In the state of `global`: the last revision that all subclusters completed.
    pub(crate) proven: ProvenRevision,
}

/// A revision of `global` that needs no further evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProvenRevision {
    pub(crate) head: RepositoryHead,
    /// The content that was proven before, unless it was undone.
    pub(crate) previous: Option<Id>,
}

/// The rollout of a candidate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Rollout {
    pub(crate) candidate: ReleaseHeads,
    pub(crate) plan: Plan,
    pub(crate) started: Timestamp,
    /// [`Assignment::generation`] at the start. Reports about earlier generations are not about this rollout.
    pub(crate) generation: u64,
    /// Whether the candidate has a `global` revision that is not proven, so that it completes and stops together with
    /// the rollouts of other subclusters.
    pub(crate) is_shared: bool,
    /// The waves that have started.
    pub(crate) waves: Vec<StartedWave>,
    pub(crate) stage: Stage,
    /// The nodes that count. A new leader waits until it knows them.
    pub(crate) census: Census,
    /// The number of counted nodes that a new leader gave up waiting for. They are failures until all members respond.
    pub(crate) lost: usize,
    /// Earlier candidates that some nodes may still run, oldest first.
    pub(crate) superseded: Vec<ReleaseHeads>,
    /// How many times a newer change has sent the oldest one back to the first wave.
    pub(crate) restarts: u32,
    /// The final verdict of the gates on each wave that has one, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) verdicts: Vec<WaveVerdict>,
}

/// The counted nodes of a rollout, which may be too many to list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Census {
    /// How many have been reached.
    pub(crate) count: usize,
    /// The first buckets of those. Buckets are random, so these nodes are spread over all sites.
    pub(crate) reached: Vec<u64>,
    /// The first buckets of the others.
    pub(crate) pending: Vec<u64>,
    /// Whether the reached nodes can prove a revision of `global` for other subclusters.
    pub(crate) is_evidence: bool,
}

/// The nodes that a wave has reached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StartedWave {
    pub(crate) started: Timestamp,
    /// The wave's last bucket.
    pub(crate) limit: u64,
    /// The last bucket that has been assigned the candidate.
    pub(crate) reached: Option<u64>,
    /// The mail servers that were added because the wave had none to confirm the candidate.
    pub(crate) added: Vec<String>,
    /// Whether the wave has reached a counted node. Otherwise there is nothing to bake.
    pub(crate) has_nodes: bool,
    /// The nodes that have been assigned the candidate, for the history.
    pub(crate) nodes: NodeSample,
}

/// What the current wave is doing, or why there is none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Stage {
    Updating,
    /// `baked` seconds have passed. The leader stores this now and then, for its successor.
    Baking {
        baked: u32,
    },
    /// The nodes must report healthy for this [`Assignment::generation`], which did not exist during the bake.
    Verifying {
        generation: u64,
    },
    /// All waves have passed. The nodes are still watched.
    Passed,
    /// All nodes are assigned the candidate at once. They are watched until half of them have confirmed it.
    Released {
        promoted_by: Option<String>,
        is_confirmed: bool,
    },
}

/// A stopped rollout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Stop {
    pub(crate) details: RolloutStop,
    /// [`RolloutState::generation`] at the time of the stop. Every retry of a stop increments that.
    // The stored name is part of the cluster format.
    #[serde(rename = "attempt")]
    pub(crate) generation: u64,
    /// The number of waves in the plan.
    pub(crate) waves: usize,
    /// What the subcluster that has this copy was rolling out of its own repository.
    pub(crate) own: Id,
    /// Whether `global` got this stop too, and answers for the halves that the changes have there.
    pub(crate) is_shared: bool,
    /// Whether the subcluster that has this copy has stopped changes without a half in `global`. Nobody sees those in
    /// another subcluster, so only a retry in this one releases them.
    pub(crate) has_own_changes: bool,
}

impl Stop {
    /// Whether both were stored for the same stopped rollout, possibly with different repositories.
    pub(crate) fn is_copy_of(&self, other: &Self) -> bool {
        let one = &self.details;
        let other = &other.details;
        one.subcluster == other.subcluster && one.release == other.release && one.time == other.time
    }
}

impl RolloutState {
    /// The state of a subcluster for which the leader has not stored one yet. If `global` has a rollout state, the
    /// nodes get only its [proven](Self::proven_global) revision.
    pub fn provisional(newest: Release, global: Option<&Self>) -> Self {
        let head = |part: NumberedCommit| RepositoryHead {
            commit: part.commit,
            revision: part.revision,
            // Only the planner compares contents, and it never sees this state.
            content: part.commit,
        };
        let Some(proven) = global.and_then(Self::proven_global) else { return Self::default() };
        let mut track = Track::new(ReleaseHeads { own: head(newest.own), global: head(proven) });
        track.follows_newest = global.is_some_and(Self::follows_newest);
        Self { track: Some(track), ..Self::default() }
    }

    /// The assignment of `node`, whose name is case-insensitive. `newest` applies if the planner has not seen the
    /// subcluster. The caller adds the epoch, the settings and the newest release.
    pub fn assignment(&self, node: &str, newest: Release) -> Assignment {
        // Lists call this for every node, and reported names are already in lower case.
        let lowered =
            node.bytes().any(|byte| byte.is_ascii_uppercase()).then(|| node.to_ascii_lowercase());
        let node = lowered.as_deref().unwrap_or(node);

        // Without waves, nodes are told that the newest release is stable. See `Track::follows_newest`.
        let newest_if_followed = match &self.track {
            Some(track) => track.follows_newest.then(|| track.newest.release()),
            None => Some(newest),
        };
        let stable = newest_if_followed.or(self.stable()).unwrap_or(newest);
        let candidate = self.rollout().and_then(|rollout| {
            let kind = rollout.assignment_kind(node)?;
            Some((rollout.candidate.release(), kind))
        });
        let (release, kind) = if let Some(hold) = self.held.get(node) {
            (hold.release, AssignmentKind::Held)
        } else if let Some(newest) = newest_if_followed {
            (newest, AssignmentKind::Newest)
        } else {
            candidate.unwrap_or((stable, AssignmentKind::Stable))
        };
        let bake = match self.rollout() {
            Some(rollout) if newest_if_followed.is_none() => rollout.plan.bake,
            _ => 0,
        };

        Assignment {
            epoch: 0,
            // Nodes see twice the stored generation, plus one once a wave has reached them. Reaching a node does not
            // change the stored number, yet the node must be able to tell this assignment from the earlier one, which a
            // lagging server may still send.
            generation: 2 * self.generation + u64::from(kind == AssignmentKind::Wave),
            release,
            kind,
            stable,
            // This is a generation too, so it is doubled like the one above.
            reverted_at: 2 * self.reverted_at,
            is_stopped: false,
            attempt: self.attempt,
            bake,
            traffic_interval: self.traffic_interval(),
            newest: None,
            settings: None,
        }
    }

    /// Whether nodes simply get each commit, because the site has no waves, freeze or window and nothing has stopped.
    pub fn follows_newest(&self) -> bool {
        self.track.as_ref().is_none_or(|track| track.follows_newest)
    }

    /// Whether there is a candidate, so that reports and the time can change the state.
    pub fn is_rolling_out(&self) -> bool {
        self.rollout().is_some()
    }

    /// See [`Assignment::traffic_interval`].
    pub fn traffic_interval(&self) -> Option<u32> {
        Some(self.rollout_in_waves()?.plan.gates.as_ref()?.traffic_interval)
    }

    /// The candidate, and the final verdicts of the gates on its waves so far.
    pub fn verdicts(&self) -> Option<(Release, &[WaveVerdict])> {
        self.rollout().map(|rollout| (rollout.candidate.release(), &rollout.verdicts[..]))
    }

    /// Whether the rollout is paused because of `on_inconclusive = pause`.
    pub fn is_paused_by_gates(&self) -> bool {
        self.track.as_ref().is_some_and(|track| track.paused_by.as_deref() == Some(PAUSED_BY_GATES))
    }

    /// When the rollout of the candidate started, in Unix seconds.
    pub fn started(&self) -> Option<u64> {
        self.rollout().map(|rollout| rollout.started.seconds())
    }

    /// The stable release; `None` if the planner has not seen the subcluster.
    pub fn stable(&self) -> Option<Release> {
        self.track.as_ref().map(|track| track.stable.release())
    }

    /// The newest release whose files all nodes are assigned.
    pub fn released(&self) -> Option<Release> {
        let track = self.track.as_ref()?;
        let released = track.released();
        let newest = if track.newest.has_same_files(&released) { track.newest } else { released };
        Some(newest.release())
    }

    /// The newest release that the planner has seen.
    pub fn last_planned(&self) -> Option<Release> {
        self.track.as_ref().map(|track| track.newest.release())
    }

    /// In the state of `global`: the revision for a new subcluster that has no state yet.
    pub fn proven_global(&self) -> Option<NumberedCommit> {
        Some(self.track.as_ref()?.proven.head.numbered())
    }

    /// The stop that holds back this subcluster's newest release. `global` is the state of `global`.
    pub fn stop<'a>(&'a self, global: &'a Self) -> Option<&'a RolloutStop> {
        let track = self.track.as_ref()?;
        Some(&track.stop_in_effect(global.track.as_ref())?.details)
    }

    /// The stops that are stored with this repository, oldest first.
    pub fn own_stops(&self) -> impl Iterator<Item = &RolloutStop> {
        self.track.iter().flat_map(|track| &track.stops).map(|stop| &stop.details)
    }

    /// The state with which a deleted subcluster is restored. Its unproven changes are paused unless a stop holds them
    /// back, because a stop that it shared with `global` may have ended without it.
    pub fn undeleted(&self, global: &Self, by: &str) -> Self {
        let mut state = self.clone();
        if let Some(track) = &mut state.track
            && track.newest.own.content != track.released().own.content
            && self.stop(global).is_none()
        {
            track.paused_by.get_or_insert_with(|| by.to_owned());
        }
        state
    }

    /// Whether there are changes that are neither assigned to all nodes, nor paused, nor stopped. Those that wait
    /// behind a stop count, because its revert releases them. `global` is the state of `global`.
    pub fn has_pending_changes(&self, global: &Self) -> bool {
        let Some(track) = &self.track else { return false };
        let newest = track.newest;
        let covers_newest = |stop: &RolloutStop| {
            let is_own_stopped_or_stable = stop.release.own.commit == newest.own.commit
                || track.stable.own.content == newest.own.content;
            let is_global_stopped_or_stable =
                stop.release.global.commit == newest.global.commit || !track.changes_global();
            is_own_stopped_or_stable && is_global_stopped_or_stable
        };
        let is_stopped = !self.is_rolling_out() && self.stop(global).is_some_and(covers_newest);
        !newest.has_same_files(&track.released()) && !self.is_paused() && !is_stopped
    }

    /// The releases other than the newest that nodes may be assigned, each with a word that says why.
    pub fn assignable_releases(&self) -> Vec<(Release, &'static str)> {
        let stable = self.stable().map(|release| (release, "stable"));
        let candidate = self.rollout().map(|rollout| (rollout.candidate.release(), "candidate"));
        let waiting = self.last_planned().map(|release| (release, "waiting"));
        let held = self.held.values().map(|hold| (hold.release, "held"));
        [stable, candidate, waiting].into_iter().flatten().chain(held).collect()
    }

    /// Whether the node, whose name must be lowercase, is held.
    pub fn is_held(&self, node: &str) -> bool {
        self.held.contains_key(node)
    }

    /// The hold on a node, whose name must be lowercase.
    pub fn hold(&self, node: &str) -> Option<&NodeHold> {
        self.held.get(node).map(|hold| &hold.details)
    }

    /// Whether time alone will end a hold.
    pub fn has_expiring_hold(&self) -> bool {
        self.held.values().any(|hold| hold.details.expires.is_some())
    }

    /// The last finished rollouts, newest first.
    pub fn history(&self) -> &[RolloutRecord] {
        &self.history
    }

    /// When each wave of the rollout in progress started, in Unix seconds.
    pub fn wave_starts(&self) -> Vec<u64> {
        self.rollout().map(Rollout::wave_starts).unwrap_or_default()
    }

    /// The candidates that newer commits have replaced since a rollout last completed or stopped, newest first. Unlike
    /// [`Rollout::superseded`], this includes those that were undone in part.
    pub(crate) fn replaced_candidates(&self) -> impl Iterator<Item = ReleaseId> {
        let replaced =
            self.history.iter().take_while(|record| record.outcome == RolloutOutcome::Superseded);
        replaced.map(|record| record.release.id())
    }

    pub(crate) fn is_paused(&self) -> bool {
        self.track.as_ref().is_some_and(|track| track.paused_by.is_some())
    }

    pub(crate) fn rollout(&self) -> Option<&Rollout> {
        self.track.as_ref()?.rollout.as_ref()
    }

    /// The rollout, unless all nodes are assigned its candidate at once.
    pub(crate) fn rollout_in_waves(&self) -> Option<&Rollout> {
        self.rollout().filter(|rollout| !rollout.is_released_to_all())
    }

    /// Starts a generation, and returns it as nodes see it. [`Self::assignment`] uses the odd numbers.
    pub(crate) fn start_generation(&mut self) -> u64 {
        self.generation += 1;
        2 * self.generation
    }

    /// Tells all nodes to leave unproven releases. This starts a generation, and carries out a deferred revert too.
    pub(crate) fn revert_nodes(&mut self) {
        self.start_generation();
        self.reverted_at = self.generation;
        self.is_revert_deferred = false;
    }

    /// Adds a release to the history that became stable without a rollout, because it restores stable files.
    pub(crate) fn record_undo(&mut self, release: Release, now: Timestamp) {
        self.add_record(RolloutRecord {
            release,
            started: now.seconds(),
            ended: now.seconds(),
            waves: Vec::new(),
            outcome: RolloutOutcome::Undo,
            reason: None,
            stopped_in: None,
            gates: None,
        });
    }

    /// Puts a record at the front of the history. Older records lose their details, because every planning step that
    /// changes the state stores all of it.
    pub(crate) fn add_record(&mut self, record: RolloutRecord) {
        if let Some(verdict) = self.history.first_mut().and_then(|last| last.gates.as_mut()) {
            keep_failures(verdict);
        }
        self.history.insert(0, record);
        self.history.truncate(MAX_HISTORY);
        if let Some(older) = self.history.get_mut(MAX_FULLY_NAMED) {
            for wave in &mut older.waves {
                wave.nodes.names.truncate(MAX_OLDER_NAMES);
            }
        }
    }
}

/// Shortens an older verdict, because every step rewrites the whole state.
fn keep_failures(verdict: &mut WaveVerdict) {
    verdict.results.retain(|result| result.verdict == GateVerdict::Failed);
}

impl Track {
    pub(crate) fn new(stable: ReleaseHeads) -> Self {
        Self {
            epoch: 0,
            stable,
            previous: None,
            newest: stable,
            rollout: None,
            stops: Vec::new(),
            paused_by: None,
            follows_newest: false,
            proven: ProvenRevision { head: stable.global, previous: None },
        }
    }

    /// The newest release that all nodes are assigned.
    pub(crate) fn released(&self) -> ReleaseHeads {
        let rollout = self.rollout.as_ref().filter(|rollout| rollout.is_released_to_all());
        rollout.map_or(self.stable, |rollout| rollout.candidate)
    }

    /// The release that a command acts on: the candidate, or else the one that would become the candidate.
    pub(crate) fn candidate_or_newest(&self) -> ReleaseHeads {
        self.rollout.as_ref().map_or(self.newest, |rollout| rollout.candidate)
    }

    /// Whether a release has the files that are stable, or were until the last rollout.
    pub(crate) fn is_restored_by(&self, release: &ReleaseHeads) -> bool {
        let mut known = [self.stable].into_iter().chain(self.previous);
        known.any(|known| known.has_same_files(release))
    }

    /// Makes `release` stable. The release that it replaces becomes `previous`, to which a later commit can return
    /// without waves, unless `release` undoes it.
    pub(crate) fn make_stable(&mut self, log: &dyn ChangeLog, name: &str, release: ReleaseHeads) {
        if !release.has_same_files(&self.stable) {
            // A job that commits a reverted file again must not skip the waves.
            let is_undone = self.is_restored_by(&release)
                || reverts_part_of(log, name, self.stable.id(), release.id());
            self.previous = (!is_undone).then_some(self.stable);
        }
        self.stable = release;
    }

    /// Whether the newest release has changes to `global` that this subcluster has not completed.
    pub(crate) fn changes_global(&self) -> bool {
        self.newest.global.content != self.stable.global.content
    }

    /// In the state of `global`: whether the subclusters have yet to prove the files of its newest revision.
    pub(crate) fn has_unproven_global(&self) -> bool {
        self.newest.global.content != self.proven.head.content
    }

    /// Like [`Self::changes_global`], for the release that reaches nodes next: a candidate with waves to go, or else the
    /// newest one.
    pub(crate) fn next_changes_global(&self) -> bool {
        let rollout = self.rollout.as_ref().filter(|rollout| !rollout.is_finished());
        let next = rollout.map_or(self.newest, |rollout| rollout.candidate);
        next.global.content != self.stable.global.content
    }

    /// Whether the newest release has files that are neither stable nor being rolled out.
    pub(crate) fn has_waiting_release(&self) -> bool {
        let latest = self.rollout.as_ref().map_or(self.stable, |rollout| rollout.candidate);
        !self.newest.has_same_files(&latest)
    }

    /// This subcluster's own stop, or else a stop of `global` if the newest release would carry an unproven
    /// revision of `global`.
    pub(crate) fn stop_in_effect<'a>(&'a self, global: Option<&'a Self>) -> Option<&'a Stop> {
        let shared = global.filter(|global| {
            self.changes_global() && self.newest.global.content != global.proven.head.content
        });
        self.stops.first().or_else(|| shared?.stops.first())
    }
}

impl ProvenRevision {
    /// Whether a revision restores files that are proven, or were until the last change.
    pub(crate) fn is_restored_by(&self, head: RepositoryHead) -> bool {
        head.content == self.head.content || Some(head.content) == self.previous
    }

    /// Makes `head` the proven revision. The content that it replaces becomes `previous`, to which a later commit can
    /// return without waves, unless `head` undoes it.
    pub(crate) fn advance(&mut self, log: &dyn ChangeLog, head: RepositoryHead) {
        if head.content != self.head.content {
            // In a release of `global` itself, both halves are the same commit.
            let release =
                |head: RepositoryHead| ReleaseId { own: head.commit, global: head.commit };
            let is_undone = self.is_restored_by(head)
                || reverts_part_of(log, GLOBAL, release(self.head), release(head));
            self.previous = (!is_undone).then_some(self.head.content);
        }
        self.head = head;
    }
}

impl Rollout {
    /// The history record of a rollout that ends `now`, without a reason.
    pub(crate) fn to_record(&self, now: Timestamp, outcome: RolloutOutcome) -> RolloutRecord {
        // The history keeps only the worst verdict. Among equal ones, `rev` selects the earliest wave, which was
        // compared with the most other nodes.
        let gates = self.verdicts.iter().rev().max_by_key(|wave| wave.verdict).cloned();
        let waves = self.plan.waves.iter().zip(&self.waves).map(|(planned, wave)| WaveRecord {
            name: planned.name(),
            started: wave.started.seconds(),
            nodes: wave.nodes.clone(),
        });
        RolloutRecord {
            release: self.candidate.release(),
            started: self.started.seconds(),
            ended: now.seconds(),
            waves: waves.collect(),
            outcome,
            reason: None,
            stopped_in: None,
            gates,
        }
    }

    fn wave_starts(&self) -> Vec<u64> {
        self.waves.iter().map(|wave| wave.started.seconds()).collect()
    }

    /// The number of the wave that is in progress, starting at 1.
    pub(crate) fn current_wave(&self) -> Option<usize> {
        let is_in_wave =
            !self.waves.is_empty() && !self.is_finished() && !self.is_released_to_all();
        is_in_wave.then_some(self.waves.len())
    }

    /// Why a node is assigned the candidate, or `None` if the rollout has not reached it.
    fn assignment_kind(&self, node: &str) -> Option<AssignmentKind> {
        if self.is_released_to_all() {
            return Some(AssignmentKind::Released);
        }
        self.wave_of(node, bucket_of(node)).map(|_| AssignmentKind::Wave)
    }

    /// The index of the wave that has reached a node.
    pub(crate) fn wave_of(&self, node: &str, bucket: u64) -> Option<usize> {
        (0..self.waves.len()).find(|wave| self.has_reached(*wave, node, bucket))
    }

    /// Whether the started wave with this index has reached a node.
    pub(crate) fn has_reached(&self, wave: usize, node: &str, bucket: u64) -> bool {
        let (Some(started), Some(planned)) = (self.waves.get(wave), self.plan.waves.get(wave))
        else {
            return false;
        };
        let is_in_range = started.reached.is_some_and(|last| bucket <= last);
        (is_in_range && planned.admits(node)) || started.added.iter().any(|added| added == node)
    }

    /// Stores the verdict on the current wave in place of an earlier one, unless that was a failure, which is final.
    /// Returns whether it was stored. Verdicts before the last [`MAX_DETAILED`] keep only their failed gates.
    pub(crate) fn record_verdict(&mut self, verdict: &WaveVerdict) -> bool {
        let is_same_wave = |last: &WaveVerdict| last.wave == verdict.wave;
        self.verdicts.pop_if(|last| is_same_wave(last) && last.verdict != GateVerdict::Failed);
        if self.verdicts.last().is_some_and(is_same_wave) {
            return false;
        }
        self.verdicts.push(verdict.clone());
        self.verdicts.iter_mut().rev().skip(MAX_DETAILED).for_each(keep_failures);
        true
    }

    /// Whether the end of the current wave assigns the candidate to more nodes. Without waves, that is all of them.
    pub(crate) fn has_waves_to_go(&self) -> bool {
        self.waves.len() < self.plan.waves.len().max(1)
    }

    /// Whether only other subclusters keep the candidate from becoming stable.
    pub(crate) fn is_finished(&self) -> bool {
        matches!(self.stage, Stage::Passed | Stage::Released { is_confirmed: true, .. })
    }

    /// Whether all nodes are assigned the candidate at once.
    pub(crate) fn is_released_to_all(&self) -> bool {
        matches!(self.stage, Stage::Released { .. })
    }

    /// Whether all nodes are assigned the candidate, and fewer than half have confirmed it.
    pub(crate) fn awaits_majority(&self) -> bool {
        matches!(self.stage, Stage::Released { is_confirmed: false, .. })
    }

    /// Assigns the candidate to all nodes at once. If it was going in waves, the superseded candidates are forgotten.
    pub(crate) fn release_to_all(&mut self, promoted_by: Option<String>) {
        // The majority can make a superseded candidate stable, which must not happen to one that had waves to pass.
        if !self.is_released_to_all() {
            self.superseded.clear();
        }
        // A candidate that only waits for other subclusters has nothing left to prove.
        self.stage = Stage::Released { promoted_by, is_confirmed: self.is_finished() };
    }

    /// Remembers an earlier candidate, and forgets the oldest beyond [`MAX_SUPERSEDED`].
    pub(crate) fn add_superseded(&mut self, release: ReleaseHeads) {
        self.superseded.push(release);
        keep_last(&mut self.superseded, MAX_SUPERSEDED);
    }

    pub(crate) fn has_superseded(&self, release: ReleaseId) -> bool {
        self.superseded.iter().any(|superseded| superseded.id() == release)
    }
}
