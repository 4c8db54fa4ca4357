//! The simulated members: the replicated state, the reports that each has received, and the leader's [`Planner`].

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::rc::Rc;

use ecconfigd_api::{Assignment, RolloutStatus, Timestamp};
use ecconfigd_fleet::rollout::{
    ChangeLog, CommittedChange, NodeObservation, NodeTable, Planner, PlannerInput, RepositoryHead,
    RolloutState, RolloutStates, TimeZones, replicated_status,
};
use ecconfigd_git::file_history::CommittedFile;
use ecconfigd_git::protocol::Id;
use ecconfigd_settings::{ActiveSettings, Settings};

use super::Millis;
use super::history::{CommitGraph, Heads};
use super::oracle::Truth;
use super::scenario::{GLOBAL, REPOSITORIES, SITES};

/// The replicated state after one log entry.
#[derive(Clone)]
pub struct View {
    /// Orders all views of a scenario, also across restores.
    pub index: u64,
    pub epoch: u64,
    pub heads: Heads,
    pub states: RolloutStates,
    pub settings: Rc<Settings>,
    /// The records of the changes, oldest first.
    pub changes: Rc<Vec<CommittedChange>>,
}

pub struct SimulatedLog<'a> {
    pub history: &'a CommitGraph,
    pub changes: &'a [CommittedChange],
}

impl ChangeLog for SimulatedLog<'_> {
    fn changes(&self, subcluster: &str, base: Id, head: Id) -> Vec<CommittedChange> {
        let commits = self.history.log(head).map(|(commit, _)| commit);
        let commits: Vec<Id> = commits.take_while(|commit| *commit != base).collect();
        let is_in_range = |change: &&CommittedChange| {
            change.is_among(&commits)
                && change.parts.iter().any(|part| part.subcluster == subcluster)
        };
        self.changes.iter().filter(is_in_range).cloned().collect()
    }

    fn changed_files(&self, _: &str, from: Id, to: Id) -> Option<BTreeSet<String>> {
        Some(self.history.changed_files(from, to))
    }
}

#[derive(Clone)]
pub struct SentReport {
    pub observation: NodeObservation,
    /// For the oracle.
    pub truth: Truth,
}

#[derive(Default)]
pub struct MemberSite {
    /// While the member is cut off: its last state, and when it reconnects.
    pub cut_off: Option<(Rc<View>, Millis)>,
    /// By node.
    pub reports: BTreeMap<usize, SentReport>,
}

#[derive(Default)]
pub struct LeaderMemory {
    pub planner: Planner,
    pub elected: Millis,
    pub nodes: NodeTable,
    pub has_asked_all_members: bool,
}

pub struct Servers {
    pub view: Rc<View>,
    /// `view.heads` as the planner takes them.
    heads: BTreeMap<String, RepositoryHead>,
    zones: TimeZones,
    pub sites: [MemberSite; SITES],
    pub leader: Option<LeaderMemory>,
    pub keys: BTreeMap<String, usize>,
    pub requires_keys: bool,
}

pub fn timestamp(time: Millis) -> Timestamp {
    Timestamp::default().plus(std::time::Duration::from_millis(time))
}

pub fn settings(history: &CommitGraph, heads: &Heads) -> Rc<Settings> {
    let versions = history.log(heads[GLOBAL]).map(|(id, commit)| {
        let text = commit.policy.map_or("rollout { wavez = 1 }".to_owned(), |policy| policy.file());
        Ok::<_, Infallible>((id, CommittedFile::Content(text.into_bytes())))
    });
    let Ok(active) = ActiveSettings::select(versions);
    Rc::new(active.settings)
}

impl View {
    pub fn assignment(&self, history: &CommitGraph, subcluster: usize, node: &str) -> Assignment {
        let newest = history.newest(&self.heads, subcluster);
        let is_stopped = self.state(subcluster).stop(self.state(GLOBAL)).is_some();
        Assignment {
            epoch: self.epoch,
            is_stopped,
            ..self.state(subcluster).assignment(node, newest)
        }
    }

    pub fn status(&self, history: &CommitGraph, repository: usize) -> RolloutStatus {
        let newest = |name: &str| {
            Some(history.newest(&self.heads, REPOSITORIES.iter().position(|other| *other == name)?))
        };
        replicated_status(&self.states, newest, &self.settings, REPOSITORIES[repository])
    }

    pub fn state(&self, repository: usize) -> &RolloutState {
        &self.states[REPOSITORIES[repository]]
    }
}

impl Servers {
    pub fn new(history: &CommitGraph, heads: Heads) -> Self {
        let view = View {
            index: 0,
            epoch: 1,
            heads,
            states: no_rollouts(),
            settings: settings(history, &heads),
            changes: Rc::default(),
        };
        let mut servers = Self {
            view: Rc::new(view),
            heads: BTreeMap::new(),
            zones: super::calendar::zones(),
            sites: Default::default(),
            leader: Some(LeaderMemory { has_asked_all_members: true, ..LeaderMemory::default() }),
            keys: BTreeMap::new(),
            requires_keys: false,
        };
        servers.append(history, |_| {});
        servers
    }

    /// Applies a log entry on all members that are connected.
    pub fn append(&mut self, history: &CommitGraph, change: impl FnOnce(&mut View)) {
        let view = Rc::make_mut(&mut self.view);
        let index = view.index + 1;
        let before = view.heads;
        change(view);
        view.index = index;
        if view.heads != before || self.heads.is_empty() {
            let heads = REPOSITORIES.iter().zip(view.heads);
            self.heads =
                heads.map(|(name, head)| ((*name).to_owned(), history.head(head))).collect();
        }
    }

    pub fn view_at(&self, site: usize) -> &Rc<View> {
        self.sites[site].cut_off.as_ref().map_or(&self.view, |(view, _)| view)
    }

    /// Calls the planner, if there is a leader.
    pub fn with_planner<T>(
        &mut self,
        history: &CommitGraph,
        now: Millis,
        call: impl FnOnce(&mut Planner, &PlannerInput<'_>) -> T,
    ) -> Option<T> {
        let leader = self.leader.as_mut()?;
        let input = PlannerInput {
            now: timestamp(now),
            is_clock_confirmed: true,
            leading_since: timestamp(leader.elected),
            epoch: self.view.epoch,
            states: &self.view.states,
            heads: &self.heads,
            settings: &self.view.settings,
            zones: &self.zones,
            nodes: &leader.nodes,
            has_asked_all_members: leader.has_asked_all_members,
            has_heard_all_members: leader.has_asked_all_members
                && self.sites.iter().all(|site| site.cut_off.is_none()),
            keys: &self.keys,
            requires_keys: self.requires_keys,
            log: &SimulatedLog { history, changes: &self.view.changes },
        };
        Some(call(&mut leader.planner, &input))
    }
}

pub fn no_rollouts() -> RolloutStates {
    REPOSITORIES.map(|name| (name.to_owned(), RolloutState::default())).into()
}
