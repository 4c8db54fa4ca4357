//! The replicated rollout state of one subcluster, and the assignment that follows from it. `global` has none.
//!
//! A node's assignment depends only on the state of its own subcluster, so it can never combine the halves of two
//! releases.

use std::collections::{BTreeMap, BTreeSet};

use ecconfigd_api::{
    AgentReport, Assignment, GateVerdict, NodeHold, NodeSample, NumberedCommit, Release,
    RevisionRange, RolloutOutcome, RolloutRecord, RolloutStop, Timestamp, WaveRecord, WaveVerdict,
    WithdrawnRevisions,
};
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::Settings;
use serde::{Deserialize, Serialize};

use super::change::PendingChange;
use super::epoch::Epoch;
use super::lost::LostReleases;
use super::plan::{self, Wave, bucket_of};

/// Maximum number of finished rollouts that are remembered.
const MAX_HISTORY: usize = 30;
/// How many finished rollouts keep a full sample of each wave's nodes. Every step rewrites the whole state.
const MAX_FULLY_NAMED: usize = 3;
/// How many names the waves of older rollouts keep.
const MAX_OLDER_NAMES: usize = 5;
/// How many of a rollout's verdicts keep the figures of gates that did not fail.
const MAX_DETAILED: usize = 8;
/// How many ranges of withdrawn revisions are remembered for each repository. Every assignment lists them.
const MAX_WITHDRAWN: usize = 16;
/// Stands in for an account in [`Rollout::paused_by`]. Account names contain no spaces.
pub(super) const PAUSED_BY_GATES: &str = "inconclusive gates";

/// The state of each subcluster that has one, by name.
pub type RolloutStates = BTreeMap<String, RolloutState>;

/// Which release each node of a subcluster should run. Only the planner changes it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RolloutState {
    /// Incremented by each change, so that a change that is based on an outdated state is rejected.
    pub serial: u64,
    /// Within it, `generation` orders the assignments.
    pub epoch: Epoch,
    /// Raised by each change that all nodes should see. Reaching more nodes is not such a change, because it would end
    /// every long poll each time.
    pub(super) generation: u64,
    /// The last few before it, oldest first.
    pub(super) earlier_generations: Vec<u64>,
    /// The last release whose rollout completed.
    pub stable: Release,
    /// The newest release that the planner has seen. It is the stable one unless changes are pending.
    pub newest: Release,
    /// Whether `newest` has changes that are neither stable nor in the candidate.
    pub(super) has_queued: bool,
    /// Whether a pending change has a part in `global`.
    pub(super) has_pending_global: bool,
    pub(super) rollout: Option<Rollout>,
    /// The stops that hold back pending changes, oldest first, after the one for nodes that are ahead.
    pub(super) stops: Vec<Stop>,
    /// The revisions that have an undone change, or one whose stop has ended. Oldest first.
    pub(super) withdrawn: WithdrawnRevisions,
    /// See [`Assignment::retries`].
    pub(super) retries: u32,
    /// See [`Assignment::bake`].
    pub(super) bake: u32,
    /// See [`Assignment::may_restart`].
    pub(super) may_restart: bool,
    /// See [`Assignment::traffic_interval`].
    pub(super) traffic_interval: Option<u32>,
    /// The release of an `eccfg rollout retry --accept`, until the next rollout starts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) accepted: Option<Release>,
    /// The last release that has restored files which were stable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) restored: Option<Release>,
    /// The pause of a rollout that has ended because one of its changes was taken back. The next one starts with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) carried_pause: Option<CarriedPause>,
    #[serde(default, skip_serializing_if = "LostReleases::is_empty")]
    pub(super) lost: LostReleases,
    /// The held nodes, by lowercase name.
    pub(super) held: BTreeMap<String, NodeHold>,
    /// The last finished rollouts, newest first.
    pub history: Vec<RolloutRecord>,
}

/// The rollout of a candidate.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Rollout {
    pub(super) candidate: Release,
    pub(super) is_direct: bool,
    /// Whether a person has accepted the candidate's effect on mail, so that the probe and the gates only report.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_accepted: bool,
    pub(super) started: Timestamp,
    /// Until then a commit replaces the candidate in the first wave. The new rollout keeps this time.
    pub(super) replaceable_until: Timestamp,
    /// The last wave has all nodes.
    pub(super) plan: Vec<Wave>,
    /// The waves of the plan that have started. There is at least one.
    pub(super) waves: Vec<StartedWave>,
    /// The buckets of the nodes that were already unhealthy when their wave began.
    pub(super) unhealthy: BTreeSet<u64>,
    pub(super) paused_by: Option<String>,
    /// The final verdict of the gates on each wave that has one, in order.
    pub(super) verdicts: Vec<WaveVerdict>,
}

/// A pause that lasts while a change of `release` is pending.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct CarriedPause {
    pub(super) by: String,
    pub(super) release: Release,
}

/// The nodes that a wave has *reached*, which means that they are assigned the candidate.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct StartedWave {
    pub(super) started: Timestamp,
    /// The wave's last bucket.
    pub(super) limit: u64,
    /// The last bucket that it has reached.
    pub(super) reached: Option<u64>,
    /// The nodes from later waves that it has taken in, or that have joined it with `eccfg pull --now`.
    pub(super) added: BTreeSet<String>,
    /// In [`Wave::First`], those of `added` that leave it again if another node fetches the candidate first.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) offered: BTreeSet<String>,
    /// The nodes that count and have fetched the candidate. Reports are not replicated, so a new leader learns from these
    /// names who is missing.
    pub(super) nodes: NodeSample,
}

/// A stopped rollout, as far as it concerns one subcluster.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Stop {
    pub(super) details: RolloutStop,
    /// The stopped changes that are pending in this subcluster. Only a stop for nodes that are ahead has none.
    pub(super) changes: Vec<PendingChange>,
    /// The nodes of this subcluster whose failures caused the stop.
    pub(super) failed: BTreeSet<String>,
}

/// The newest revision of `global` that is stable in all of these subclusters, and so has no stopped change. `None` if
/// there are no subclusters.
pub fn stable_global<'a>(
    states: impl IntoIterator<Item = &'a RolloutState>,
) -> Option<NumberedCommit> {
    let stable = states.into_iter().map(|state| {
        if state.has_pending_global { state.stable.global } else { state.newest.global }
    });
    stable.min_by_key(|global| global.revision)
}

impl RolloutState {
    /// The state of a subcluster whose first release is `stable`.
    pub fn new(stable: Release) -> Self {
        Self {
            serial: 0,
            epoch: Epoch::default(),
            generation: 0,
            earlier_generations: Vec::new(),
            stable,
            newest: stable,
            has_queued: false,
            has_pending_global: false,
            rollout: None,
            stops: Vec::new(),
            withdrawn: WithdrawnRevisions::default(),
            retries: 0,
            bake: 0,
            may_restart: false,
            traffic_interval: None,
            accepted: None,
            restored: None,
            carried_pause: None,
            lost: LostReleases::default(),
            held: BTreeMap::new(),
            history: Vec::new(),
        }
    }

    /// A state that assigns `stable` to all nodes, for a subcluster without a stored one. `log` is the log's epoch.
    pub fn stand_in(stable: Release, log: u64, settings: &Settings, subcluster: &str) -> Self {
        // `global` never gets a stored state, so its revisions have to order its assignments within one epoch.
        let (commit, generation) = match subcluster {
            GLOBAL => (Id::ZERO, stable.global.revision),
            _ => (stable.own.commit, 0),
        };
        let epoch = Epoch::first(log, subcluster, commit);
        let bake = plan::bake(settings.rollout.of(subcluster), true);
        Self { epoch, generation, bake, ..Self::new(stable) }
    }

    /// Whether the planner has seen this state in the log with this epoch. It has not right after a restore.
    pub fn is_planned_in(&self, log: u64) -> bool {
        self.epoch.log == log
    }

    /// The assignment of `node`, whose name must be lowercase. The caller adds the settings.
    ///
    /// `report` matters only during a pause and for a node that is ahead. The state does not list the nodes that have
    /// fetched the candidate, because it would grow with their number.
    pub fn assignment(&self, node: &str, report: Option<&AgentReport>) -> Assignment {
        let mut assignment = Assignment { is_held: self.is_held(node), ..self.stable_assignment() };
        let rollout = self.rollout_of(node).filter(|_| !self.pause_holds(report));
        self.lost.add_to(&mut assignment, report, rollout.is_some() && !self.awaits_decision());
        if let Some(rollout) = rollout {
            // Reaching a node does not change the stored generation, yet the node must be able to tell this assignment
            // from the earlier one, which a lagging server may still send.
            assignment.generation += 1;
            assignment.release = rollout.candidate;
            assignment.is_in_wave = !rollout.is_direct;
            assignment.is_restored = self.restored == Some(rollout.candidate);
            assignment.may_restart |=
                rollout.has_default_plan() && rollout.waves[0].added.contains(node);
        }
        assignment
    }

    /// Whether a pause keeps the candidate from a node with this report.
    pub(super) fn pause_holds(&self, report: Option<&AgentReport>) -> bool {
        let paused = self.rollout.as_ref().filter(|rollout| rollout.paused_by.is_some());
        let Some(rollout) = paused else { return false };
        let Some(report) = report else { return true };
        // A node that has kept the candidate so far would take an earlier generation for a restore.
        let has_kept = report.handled.is_some_and(|handled| {
            (handled.epoch, handled.generation) == (self.epoch.number, 2 * self.generation + 1)
        });
        !has_kept && report.fetched() != Some(rollout.candidate.id())
    }

    /// Whether a person has accepted the effect of this release on mail, for the rollout in progress.
    pub fn is_accepted(&self, release: Release) -> bool {
        self.rollout
            .as_ref()
            .is_some_and(|rollout| rollout.is_accepted && rollout.candidate == release)
    }

    /// The assignment of a node that is neither held nor reached.
    pub fn stable_assignment(&self) -> Assignment {
        let mut withdrawn = self.withdrawn.clone();
        let stopped = self.stops.iter().flat_map(|stop| &stop.changes);
        let own = stopped.clone().filter_map(|change| change.own).min();
        let global = stopped.filter_map(|change| change.global).min();
        let open_range = |first| RevisionRange { first, last: RevisionRange::OPEN_END };
        withdrawn.own.extend(own.map(open_range));
        withdrawn.global.extend(global.map(open_range));
        Assignment {
            epoch: self.epoch.number,
            generation: 2 * self.generation,
            release: self.stable,
            stable: self.stable,
            withdrawn,
            is_held: false,
            lost: Vec::new(),
            retries: self.retries,
            bake: self.bake,
            is_in_wave: false,
            is_restored: self.restored == Some(self.stable),
            may_restart: self.may_restart,
            traffic_interval: self.traffic_interval,
            settings: None,
        }
    }

    /// The rollout, if it has reached the node.
    pub(super) fn rollout_of(&self, node: &str) -> Option<&Rollout> {
        let rollout = self.rollout.as_ref()?;
        (rollout.is_direct || rollout.wave_of(node, bucket_of(node)).is_some()).then_some(rollout)
    }

    /// Whether the first wave of the rollout in progress has a node, even if `at_once` still holds it back.
    pub fn is_in_first_wave(&self, node: &str) -> bool {
        self.rollout.as_ref().is_some_and(|rollout| {
            let wave = &rollout.waves[0];
            bucket_of(node) <= wave.limit && rollout.plan[0].admits(node)
                || wave.added.contains(node)
        })
    }

    /// The release that is being rolled out.
    pub fn candidate(&self) -> Option<Release> {
        self.rollout.as_ref().map(|rollout| rollout.candidate)
    }

    /// The newest release that no node waits for: the candidate of a direct rollout or in the last wave of the default
    /// plan, or else the stable release.
    pub fn released(&self) -> Release {
        let is_released = |rollout: &&Rollout| {
            rollout.is_direct || rollout.has_default_plan() && rollout.current() > 0
        };
        self.rollout.as_ref().filter(is_released).map_or(self.stable, |rollout| rollout.candidate)
    }

    /// Whether time or a report can change the state.
    pub fn is_waiting(&self) -> bool {
        self.rollout.is_some()
            || self.has_queued && self.stops.is_empty()
            || self.held.values().any(|hold| hold.expires.is_some())
    }

    /// The oldest stop that holds back pending changes.
    pub fn stop(&self) -> Option<&RolloutStop> {
        self.stops.first().map(|stop| &stop.details)
    }

    /// Whether this state has a stop or an epoch that `before` lacks.
    pub fn has_stopped_since(&self, before: &Self) -> bool {
        self.stops.len() > before.stops.len() || self.epoch != before.epoch
    }

    /// How a node has failed, if that caused a stop which is still in effect. Its name must be lowercase.
    pub fn stop_reason(&self, node: &str) -> Option<&str> {
        let stop = self.stops.iter().find(|stop| stop.failed.contains(node))?;
        let named = stop.details.nodes.iter().find(|failed| failed.node == node);
        Some(named.map_or("failed in the stopped rollout", |failed| &failed.reason))
    }

    /// The final verdicts of the gates on the waves of the rollout in progress.
    pub fn verdicts(&self) -> &[WaveVerdict] {
        self.rollout.as_ref().map_or(&[], |rollout| &rollout.verdicts)
    }

    /// Whether the rollout is paused because of `on_inconclusive = pause`.
    pub fn is_paused_by_gates(&self) -> bool {
        let paused_by = self.rollout.as_ref().and_then(|rollout| rollout.paused_by.as_deref());
        paused_by == Some(PAUSED_BY_GATES)
    }

    /// When each wave of the rollout in progress started, in Unix seconds. The first began with the rollout.
    pub fn wave_starts(&self) -> Vec<u64> {
        let waves = self.rollout.iter().flat_map(|rollout| &rollout.waves);
        waves.map(|wave| wave.started.seconds()).collect()
    }

    /// Whether the node, whose name must be lowercase, is held.
    pub fn is_held(&self, node: &str) -> bool {
        self.held.contains_key(node)
    }

    /// The hold on a node, whose name must be lowercase.
    pub fn hold(&self, node: &str) -> Option<&NodeHold> {
        self.held.get(node)
    }

    /// Withdraws the revisions from these first ones up to, but not including, those of `until`.
    pub(super) fn withdraw(&mut self, own: Option<u64>, global: Option<u64>, until: [u64; 2]) {
        let halves = [(&mut self.withdrawn.own, own), (&mut self.withdrawn.global, global)];
        for ((ranges, first), end) in halves.into_iter().zip(until) {
            let Some(first) = first.filter(|first| *first < end) else { continue };
            let range = RevisionRange { first, last: end - 1 };
            ranges.retain(|other| *other != range);
            ranges.push(range);
            ranges.drain(..ranges.len().saturating_sub(MAX_WITHDRAWN));
        }
    }

    /// Moves the rollout in progress, if any, to the history.
    pub(super) fn end_rollout(&mut self, outcome: RolloutOutcome, now: Timestamp) {
        let Some(rollout) = self.rollout.take() else { return };
        // Nodes that have restarted for the candidate need another restart to leave it.
        self.may_restart |= outcome != RolloutOutcome::Complete;
        self.add_record(rollout.into_record(self.stable, outcome, now));
    }

    /// Older records lose their details, because every planning step that changes the state stores all of it.
    pub(super) fn add_record(&mut self, record: RolloutRecord) {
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

impl Rollout {
    fn into_record(self, base: Release, outcome: RolloutOutcome, now: Timestamp) -> RolloutRecord {
        // The history keeps only the worst verdict. Among equal ones, `rev` selects the earliest wave, which was
        // compared with the most other nodes.
        let gates = self.verdicts.into_iter().rev().max_by_key(|wave| wave.verdict);
        let waves = self.plan.iter().zip(self.waves).map(|(planned, wave)| WaveRecord {
            name: planned.name(),
            started: wave.started.seconds(),
            nodes: wave.nodes,
        });
        RolloutRecord {
            release: self.candidate,
            base,
            started: self.started.seconds(),
            ended: now.seconds(),
            is_direct: self.is_direct,
            waves: waves.collect(),
            outcome,
            reason: None,
            stopped_in: None,
            gates,
        }
    }

    /// Whether one mail server goes first, and then the rest.
    pub(super) fn has_default_plan(&self) -> bool {
        self.plan[0] == Wave::First
    }

    /// Whether the rollout is in the first wave of the default plan.
    pub(super) fn is_at_first_node(&self) -> bool {
        self.plan[self.current()] == Wave::First
    }

    /// The index of the wave that is in progress.
    pub(super) fn current(&self) -> usize {
        self.waves.len() - 1
    }

    pub(super) fn current_wave(&mut self) -> &mut StartedWave {
        let index = self.current();
        &mut self.waves[index]
    }

    /// The index of the wave that has reached a node.
    pub(super) fn wave_of(&self, node: &str, bucket: u64) -> Option<usize> {
        self.waves.iter().zip(&self.plan).position(|(wave, planned)| {
            (Some(bucket) <= wave.reached && planned.admits(node)) || wave.added.contains(node)
        })
    }

    /// The final verdict of the gates on the current wave, if there is one.
    pub(super) fn final_verdict(&self) -> Option<&WaveVerdict> {
        self.verdicts.last().filter(|verdict| verdict.wave == self.waves.len())
    }

    /// Stores the verdict on the current wave in place of an earlier one. Verdicts before the last [`MAX_DETAILED`]
    /// keep only their failed gates.
    pub(super) fn record_verdict(&mut self, verdict: WaveVerdict) {
        self.verdicts.pop_if(|last| last.wave == verdict.wave);
        self.verdicts.push(verdict);
        self.verdicts.iter_mut().rev().skip(MAX_DETAILED).for_each(keep_failures);
    }
}
