//! What a node stores for its decisions, and how assignments and health checks change that.

use ecconfigd_api::{Assignment, Release, WithdrawnRevisions};
use ecconfigd_git::protocol::Id;
use serde::{Deserialize, Serialize};

use super::health::HealthRecord;
use super::tree::NodeTree;

/// After this many rejected releases, a node waits for a retry. Frequent commits would otherwise reload a failure
/// forever.
const MAX_REJECTED_RELEASES: usize = 3;
/// A mail server that goes down this often between a trial and its confirmation is in a crash loop.
const MAX_DOWNS: u8 = 3;
/// Bounds the stored state. The oldest strikes are forgotten first.
const MAX_STRIKES: usize = 32;

/// Everything that a node's decisions remember.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct NodeMemory {
    pub(super) subcluster: String,
    pub(super) assignment: Assignment,
    /// [`NodeTree::files`] of the assigned release, once the node has fetched that.
    pub(super) assigned_files: Option<Id>,
    /// Newest first.
    pub(super) snapshots: Vec<TreeSnapshot>,
    /// The tree that the node last installed.
    pub(super) current: NodeTree,
    /// The last tree that the mail server has run while it was stable. It may have no snapshot.
    pub(super) last_stable: Option<NodeTree>,
    /// Whether the live directory has differed from `current`, so that the mail server may have read other files.
    pub(super) is_touched: bool,
    pub(super) phase: Phase,
    pub(super) health: HealthRecord,
    /// Oldest first, and at most one for each tree.
    pub(super) strikes: Vec<Strike>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) outage: Option<Outage>,
}

/// An outage that has caused a rejection since the last confirmation. Only one is excused, because bad files can
/// also leave damage that outlasts their revert.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Outage {
    Seen(NodeTree),
    Excused,
}

/// A copy of a tree that the mail server has run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct TreeSnapshot {
    pub tree: NodeTree,
    /// The name of the copy on disk.
    pub copy: Id,
    pub is_confirmed: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Phase {
    /// No trial has passed since the last one began.
    Loading(Round),
    /// `current` has passed, and a failure still reverts it. `downs` counts how often the checks began to fail.
    Watching { downs: u8 },
    /// `current` has been stable and healthy for the bake time, so a failure is only reported.
    Idle,
    /// The mail server is down, and a person has to start it. If a load has killed it, the node `keeps` a snapshot
    /// in place until then.
    Waiting { keeps: Option<NodeTree> },
}

/// The search for a tree that works.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Round {
    /// The last tree that the mail server got while it was running, which is to blame if it is dead.
    pub suspect: Option<NodeTree>,
    /// The tree whose rejection has started the round, if it was rejected because a daemon was unhealthy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unhealthy: Option<NodeTree>,
    /// The trials that have failed in this round.
    pub failed_trials: usize,
    /// The rounds that have failed before it.
    pub failed_rounds: u32,
    /// The end of the backoff before this round.
    pub starts_at: u64,
    /// The withdrawn snapshots that have had their one trial.
    pub tried: Vec<NodeTree>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Strike {
    pub tree: NodeTree,
    pub level: StrikeLevel,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum StrikeLevel {
    /// A trial has begun and not ended. That may be the fault of the tree, or of anything else.
    Interrupted,
    Rejected,
    /// It has killed a mail server that the node cannot restart.
    Fatal,
}

/// [`NodeTree::files`] of the releases that an assignment names. `None` for one that the node could not fetch.
#[derive(Clone, Copy, Debug, Default)]
#[expect(missing_docs, reason = "the comment of the type covers its fields")]
pub struct AssignedFiles {
    pub release: Option<Id>,
    pub stable: Option<Id>,
}

impl NodeMemory {
    /// A node whose mail server has not run the `live` directory. It changes nothing until it gets an assignment.
    pub fn new(subcluster: &str, live: NodeTree) -> Self {
        Self {
            subcluster: subcluster.to_owned(),
            assignment: Assignment { is_held: true, ..Self::unnumbered_assignment(live.release) },
            assigned_files: Some(live.files),
            snapshots: Vec::new(),
            current: live,
            last_stable: None,
            is_touched: false,
            phase: Phase::Loading(Round::default()),
            health: HealthRecord::Unknown,
            strikes: Vec::new(),
            outage: None,
        }
    }

    /// A node whose mail server already runs the `live` directory, of which it has a `copy`.
    pub fn already_running(subcluster: &str, live: NodeTree, copy: Id) -> Self {
        let snapshots = vec![TreeSnapshot { tree: live, copy, is_confirmed: false }];
        Self { snapshots, phase: Phase::Idle, ..Self::new(subcluster, live) }
    }

    /// An assignment of `release` that no server has issued, and that any other one may follow.
    pub fn unnumbered_assignment(release: Release) -> Assignment {
        Assignment {
            epoch: 0,
            generation: 0,
            release,
            stable: release,
            withdrawn: WithdrawnRevisions::default(),
            is_held: false,
            lost: Vec::new(),
            retries: 0,
            bake: 0,
            is_in_wave: false,
            is_restored: false,
            may_restart: false,
            traffic_interval: None,
            settings: None,
        }
    }

    /// The last assignment.
    pub fn assignment(&self) -> &Assignment {
        &self.assignment
    }

    /// The tree that the node last installed.
    pub fn current(&self) -> NodeTree {
        self.current
    }

    /// The snapshots, newest first, each with the name of its copy.
    pub fn snapshots(&self) -> impl Iterator<Item = (NodeTree, Id)> {
        self.snapshots.iter().map(|snapshot| (snapshot.tree, snapshot.copy))
    }

    /// The assigned tree, `current` and the snapshots. They tell which release has which files.
    pub fn known_trees(&self) -> impl Iterator<Item = NodeTree> {
        let snapshots = self.snapshots().map(|(tree, _)| tree);
        self.assigned_tree().into_iter().chain([self.current]).chain(snapshots)
    }

    /// Whether the node has seen a later assignment. This one then comes from a server that lags behind, and could
    /// bring back a stopped release, unless a majority confirms that the servers were restored from a backup.
    pub fn has_seen_later(&self, subcluster: &str, assignment: &Assignment) -> bool {
        let last = &self.assignment;
        self.has_assignment()
            && self.subcluster == subcluster
            && (assignment.epoch != last.epoch || assignment.generation < last.generation)
    }

    /// Records an assignment that the node has accepted.
    pub(super) fn receive(
        &mut self,
        subcluster: &str,
        assignment: Assignment,
        files: AssignedFiles,
    ) {
        let is_other_history =
            self.subcluster != subcluster || self.has_seen_later(subcluster, &assignment);
        if is_other_history {
            self.trees_mut().for_each(|tree| tree.is_foreign = true);
        }
        if is_other_history || assignment.retries != self.assignment.retries {
            self.forget_failures();
        }
        self.forget_undone_failures(&assignment);
        // A mail server that was down for maintenance gets the `confirm` time to start.
        if self.assignment.is_held && !assignment.is_held && !self.health.is_passing() {
            self.health = HealthRecord::Unknown;
        }
        if assignment.release != self.assignment.release {
            self.end_backoff();
        }
        // Files keep their record when they come back under another number, as after an undo.
        for (release, files) in
            [(assignment.stable, files.stable), (assignment.release, files.release)]
        {
            for tree in self.trees_mut().filter(|tree| Some(tree.files) == files) {
                *tree = NodeTree { release, is_foreign: false, ..*tree };
            }
        }
        subcluster.clone_into(&mut self.subcluster);
        self.assignment = assignment;
        self.assigned_files = files.release;
    }

    /// Records the result of a health check.
    pub(super) fn record_health(&mut self, has_passed: bool, now: u64) {
        let before = self.health;
        if has_passed {
            self.health = before.after_passed_check(now, self.assignment.bake);
            if !before.is_passing() {
                self.end_backoff();
            }
            return;
        }
        self.health = before.after_failed_check(now, self.confirm_time());
        if let Phase::Watching { downs } = &mut self.phase
            && before.is_passing()
            && !self.assignment.is_held
        {
            *downs += 1;
            if *downs >= MAX_DOWNS {
                self.health = HealthRecord::Unhealthy;
            }
        }
    }

    /// Whether recording a health check with this result would change anything.
    pub fn is_news(&self, has_passed: bool, now: u64) -> bool {
        let mut after = self.clone();
        after.record_health(has_passed, now);
        after != *self
    }

    /// For how many seconds the health checks may fail. That time keeps a restart from failing good files, so those
    /// that are stopped or undone get none, unless the node stays with them because the assigned ones have failed.
    fn confirm_time(&self) -> u32 {
        let is_leaving = self.is_withdrawn(self.current) && !self.has_assigned_failed();
        match &self.assignment.settings {
            Some(settings) if !is_leaving || self.current.is_foreign => settings.confirm,
            _ => 0,
        }
    }

    /// Whether `news`, which a server has sent during the trial of `current`, ends the wait for a healthy mail server.
    pub fn is_trial_ended_by(&self, news: &Assignment) -> bool {
        !self.has_seen_later(&self.subcluster, news)
            && !self.is_withdrawn(self.current)
            && news.is_withdrawn(self.current.release)
    }

    /// Whether nothing but health checks has happened between the two. Otherwise a check that began with one may be
    /// about other files.
    pub fn differs_only_in_health(&self, other: &Self) -> bool {
        *self == Self { health: self.health, ..other.clone() }
    }

    /// Records that the machine has booted, which starts the clock and the `confirm` time again.
    pub(super) fn record_boot(&mut self) {
        self.health = HealthRecord::Unknown;
        self.end_backoff();
    }

    /// Records that somebody has written to the live directory. The node loads it once it has no edits.
    pub fn record_write(&mut self) {
        self.is_touched = true;
    }

    /// Carries out `eccfg pull --retry`. Unlike a retry from the servers, it also replaces the snapshot of a dead mail
    /// server, because only a person on the node can see that this does not start.
    pub(super) fn retry_here(&mut self) {
        self.forget_failures();
        if let Phase::Waiting { keeps } = &mut self.phase {
            *keeps = None;
        }
    }

    /// Lets a person's pull try a load at once, in place of waiting for a backoff or for the mail server to start.
    pub(super) fn stop_waiting(&mut self) {
        if self.phase == (Phase::Waiting { keeps: None }) {
            self.phase = Phase::Loading(Round { failed_rounds: 1, ..Round::default() });
        }
        self.end_backoff();
    }

    /// Lets the next round start at once, with the best tree.
    fn end_backoff(&mut self) {
        if let Phase::Loading(round) = &mut self.phase
            && round.failed_rounds > 0
        {
            round.failed_trials = 0;
            round.starts_at = 0;
        }
    }

    /// Whether `tree` has failed, and no retry has cleared that.
    pub fn is_rejected(&self, tree: NodeTree) -> bool {
        self.strike_level(tree) >= Some(StrikeLevel::Rejected)
    }

    /// Whether the node has to leave `tree`.
    pub fn is_withdrawn(&self, tree: NodeTree) -> bool {
        let is_withdrawn = tree.is_foreign || self.assignment.is_withdrawn(tree.release);
        is_withdrawn && !self.is_assigned(tree)
    }

    /// Whether `tree` has the files of the assigned release.
    pub fn is_assigned(&self, tree: NodeTree) -> bool {
        Some(tree.files) == self.assigned_files
    }

    /// Whether the mail server has run `tree`, and the node can return to it without building it.
    pub(super) fn has_snapshot(&self, tree: NodeTree) -> bool {
        self.copy_of(tree).is_some()
    }

    /// The name of the copy of `tree`, if that has a snapshot.
    pub fn copy_of(&self, tree: NodeTree) -> Option<Id> {
        self.snapshots().find(|(other, _)| other.is_same(tree)).map(|(_, copy)| copy)
    }

    /// Whether so many releases have failed that the node tries no other until a retry.
    pub(super) fn needs_retry(&self) -> bool {
        let confirmed = self.snapshots.iter().filter(|snapshot| snapshot.is_confirmed);
        let last_confirmed = confirmed.map(|snapshot| snapshot.tree.position()).max();
        let mut releases = Vec::new();
        for strike in
            self.strikes.iter().filter(|strike| Some(strike.tree.position()) > last_confirmed)
        {
            match strike.level {
                StrikeLevel::Fatal => return true,
                StrikeLevel::Rejected if !releases.contains(&strike.tree.files) => {
                    releases.push(strike.tree.files);
                }
                _ => {}
            }
        }
        releases.len() >= MAX_REJECTED_RELEASES
    }

    /// The assigned release with the edits of `current`, once the node has fetched it.
    pub fn assigned_tree(&self) -> Option<NodeTree> {
        let release = self.assignment.release;
        let files = self.assigned_files?;
        Some(NodeTree { release, files, edits: self.current.edits, is_foreign: false })
    }

    /// Whether any snapshot has been stable and healthy for the bake time.
    pub(super) fn has_confirmed(&self) -> bool {
        self.snapshots.iter().any(|snapshot| snapshot.is_confirmed)
    }

    pub(super) fn has_assignment(&self) -> bool {
        (self.assignment.epoch, self.assignment.generation) != (0, 0)
    }

    pub(super) fn strike_level(&self, tree: NodeTree) -> Option<StrikeLevel> {
        self.strikes.iter().find(|strike| strike.tree.is_same(tree)).map(|strike| strike.level)
    }

    /// Raises the strike of `tree` to at least `level`.
    pub(super) fn add_strike(&mut self, tree: NodeTree, level: StrikeLevel) {
        let level = self.strike_level(tree).map_or(level, |earlier| earlier.max(level));
        self.clear_strike(tree);
        self.strikes.push(Strike { tree, level });
        if self.strikes.len() > MAX_STRIKES {
            self.strikes.remove(0);
        }
    }

    pub(super) fn clear_strike(&mut self, tree: NodeTree) {
        self.strikes.retain(|strike| !strike.tree.is_same(tree));
    }

    /// Forgets the failures of the releases that `assignment` takes back. If an earlier release with the
    /// same undone change is confirmed here, that change is not the cause, and the next release still has the fault.
    fn forget_undone_failures(&mut self, assignment: &Assignment) {
        for (subcluster, range) in assignment.undone() {
            let has_change =
                |tree: NodeTree| range.contains(tree.release.half(subcluster).revision);
            let working = self
                .snapshots
                .iter()
                .filter(|snapshot| snapshot.is_confirmed && has_change(snapshot.tree));
            let first_working =
                working.map(|snapshot| snapshot.tree.position()).min().unwrap_or(u64::MAX);
            self.strikes.retain(|strike| {
                !has_change(strike.tree) || strike.tree.position() > first_working
            });
        }
    }

    fn forget_failures(&mut self) {
        self.strikes.clear();
        self.outage = None;
        if let Phase::Loading(round) = &mut self.phase {
            *round = Round { suspect: round.suspect, ..Round::default() };
        }
    }

    fn trees_mut(&mut self) -> impl Iterator<Item = &mut NodeTree> {
        let snapshots = self.snapshots.iter_mut().map(|snapshot| &mut snapshot.tree);
        snapshots.chain([&mut self.current]).chain(&mut self.last_stable)
    }
}
