//! The clock and the network: delivers events to nodes and servers in the order of their times.

use std::collections::BTreeMap;
use std::rc::Rc;

use ecconfigd_api::{Assignment, FailureStage, NodeFailure, NodeReport, NodeState, UpdateMethod};
use ecconfigd_fleet::agent::{AgentOutcome, AgentRequest};
use ecconfigd_fleet::rollout::{
    NodeObservation, PlannerCommand, PlannerStep, RolloutState, awaits_window,
};
use ecconfigd_fleet::{NodeAssignment, node_state};
use ecconfigd_git::protocol::Id;

use super::history::CommitGraph;
use super::node::{Node, Pause, Surroundings};
use super::oracle::{Ledger, Oracle};
use super::scenario::{GLOBAL, NodeSpec, REPOSITORIES, SUBCLUSTERS, Scenario};
use super::servers::{LeaderMemory, SentReport, Servers, View, timestamp};
use super::{Millis, SECOND};

/// How often the leader plans without a reason. A real one does so more often, which only shortens waits.
const TICK: Millis = 10 * SECOND;
/// More steps than this without a pause mean that the planner is in a loop.
const MAX_STEPS: usize = 8;

pub enum WorldEvent {
    /// A node boots, polls, or ends a trial. Only the event at its [`Host::wakes_at`] applies.
    Wake(usize),
    /// A late report reaches the leader.
    Report(usize, Box<SentReport>),
    Plan,
    Elect,
    AskMembers,
    Reconnect(usize),
}

/// Why a node polls.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Pull {
    Automatic,
    Manual,
    Now,
    Retry,
}

pub struct Host {
    pub node: Node,
    wakes_at: Millis,
    /// The assignment that its long poll waits to change.
    polled: Option<Assignment>,
}

pub struct World {
    pub now: Millis,
    pub history: CommitGraph,
    pub servers: Servers,
    pub specs: Vec<NodeSpec>,
    /// `None` before a node joins and after it is removed.
    pub hosts: Vec<Option<Host>>,
    pub oracle: Oracle,
    pub backup: (View, Ledger),
    /// The state before the last commit.
    pub outdated: Rc<View>,
    pub writes_fail_until: Millis,
    pub elects_at: Millis,
    /// When the last fault ends.
    pub calm_at: Millis,
    plans_at: Millis,
    /// By time and order of creation.
    events: BTreeMap<(Millis, u64), WorldEvent>,
    created: u64,
}

impl World {
    pub fn new(scenario: &Scenario, is_traced: bool) -> Self {
        let (history, heads) = CommitGraph::new(scenario.policy);
        let servers = Servers::new(&history, heads);
        let oracle = Oracle::new(&history, &servers.view, &scenario.nodes, is_traced);
        let mut world = Self {
            now: 10_000 * SECOND,
            backup: ((*servers.view).clone(), oracle.ledger.clone()),
            outdated: servers.view.clone(),
            history,
            servers,
            specs: scenario.nodes.clone(),
            hosts: scenario.nodes.iter().map(|_| None).collect(),
            oracle,
            writes_fail_until: 0,
            elects_at: 0,
            calm_at: 0,
            plans_at: Millis::MAX,
            events: BTreeMap::new(),
            created: 0,
        };
        world.oracle.now = world.now;
        world.plan();
        for index in (0..scenario.nodes.len()).filter(|index| scenario.nodes[*index].is_present) {
            world.join(index);
        }
        world.pass(5 * SECOND);
        world.backup = ((*world.servers.view).clone(), world.oracle.ledger.clone());
        world
    }

    /// Lets time pass, unless a rule has been violated.
    pub fn pass(&mut self, duration: Millis) {
        let end = self.now + duration;
        while self.oracle.violation.is_none()
            && let Some(next) = self.events.first_entry().filter(|next| next.key().0 < end)
        {
            self.now = next.key().0;
            self.oracle.now = self.now;
            match next.remove() {
                WorldEvent::Wake(index) => self.wake(index),
                WorldEvent::Report(index, report) => self.tell_leader(index, *report),
                WorldEvent::Plan if self.now == self.plans_at => _ = self.plan(),
                WorldEvent::Elect
                    if self.now == self.elects_at && self.servers.leader.is_none() =>
                {
                    self.servers.leader =
                        Some(LeaderMemory { elected: self.now, ..LeaderMemory::default() });
                    self.schedule(self.now + SECOND, WorldEvent::AskMembers);
                    self.plan();
                }
                WorldEvent::AskMembers => self.collect_reports(),
                WorldEvent::Reconnect(site) => {
                    self.servers.sites[site].cut_off.take_if(|(_, until)| *until <= self.now);
                    self.collect_reports();
                    self.end_long_polls();
                }
                WorldEvent::Plan | WorldEvent::Elect => {}
            }
        }
        (self.now, self.oracle.now) = (end, end);
    }

    pub fn schedule(&mut self, time: Millis, event: WorldEvent) {
        self.created += 1;
        self.events.insert((time, self.created), event);
    }

    pub fn join(&mut self, index: usize) {
        let spec = self.specs[index];
        let assignment =
            self.servers.view.assignment(&self.history, spec.subcluster, &spec.name(index));
        let node = Node::new(index, spec, &assignment);
        self.oracle.on_join(&node, &self.servers.view, &assignment);
        self.hosts[index] = Some(Host { node, wakes_at: 0, polled: None });
        self.wake_in(index, latency(index));
        self.count_keys();
    }

    pub fn count_keys(&mut self) {
        self.servers.keys.clear();
        for node in
            self.hosts.iter().flatten().map(|host| &host.node).filter(|node| node.spec.has_key)
        {
            self.servers.requires_keys = true;
            if !self.servers.view.state(node.spec.subcluster).is_held(&node.name) {
                *self
                    .servers
                    .keys
                    .entry(REPOSITORIES[node.spec.subcluster].to_owned())
                    .or_default() += 1;
            }
        }
        self.oracle.requires_keys = self.servers.requires_keys;
    }

    pub fn power_off(&mut self, index: usize, duration: Millis) {
        let Some(Host { node, .. }) = &mut self.hosts[index] else { return };
        node.power_off(&mut Surroundings {
            now: self.now,
            history: &self.history,
            oracle: &mut self.oracle,
        });
        node.faults.power_off = node.faults.power_off.max(self.now + duration);
        let until = node.faults.power_off;
        self.oracle.on_trouble(index, until);
        self.wake_in(index, until - self.now);
    }

    /// Starts an update on an idle node.
    pub fn pull(&mut self, index: usize, pull: Pull) {
        let Some(Host { node, polled, .. }) = &mut self.hosts[index] else { return };
        let NodeSpec { subcluster, site, has_mail_server, updates, .. } = node.spec;
        if pull == Pull::Automatic && updates == UpdateMethod::Manual {
            return self.report(index, None);
        }
        if self.now < node.faults.disconnected {
            let request =
                AgentRequest { has_mail_server, is_offline: true, ..AgentRequest::default() };
            let is_unfinished = node.memory.trial.is_some() || node.memory.is_recovering;
            let may_check = !node.memory.reload_pending
                && node.watched_until.is_none_or(|until| self.now < until);
            if has_mail_server && (is_unfinished || may_check) {
                node.start(&self.history, node.assignment.clone(), request).unwrap();
                return self.work(index);
            }
            return self.report(index, None);
        }
        let newest = self.history.newest(&self.servers.view.heads, subcluster);
        let is_planned = self
            .servers
            .view
            .state(subcluster)
            .last_planned()
            .is_none_or(|planned| planned == newest);
        let can_confirm = self.servers.leader.is_some() && is_planned;
        let confirmed = can_confirm.then(|| (self.servers.view.clone(), true));
        for (view, is_confirmed) in
            [(self.servers.view_at(site).clone(), false)].into_iter().chain(confirmed)
        {
            let mut assignment = view.assignment(&self.history, subcluster, &node.name);
            if !is_confirmed {
                *polled = Some(assignment.clone());
            }
            assignment.newest = (pull == Pull::Now && !assignment.is_stopped)
                .then(|| self.history.newest(&view.heads, subcluster));
            let request = AgentRequest {
                has_mail_server,
                is_confirmed,
                retries: pull == Pull::Retry,
                is_offline: false,
                ..AgentRequest::default()
            };
            if node.start(&self.history, assignment.clone(), request).is_ok() {
                let release = assignment.release.id();
                let current = node.current;
                self.oracle.on_assignment(&self.history, node, &view, assignment, request.retries);
                if release != current {
                    self.note_fetch(
                        index,
                        if release.own == current.own { release.global } else { release.own },
                    );
                }
                return self.work(index);
            }
            self.oracle.count("stale assignments ignored");
        }
        self.report(index, None);
    }

    /// The member tells the leader that a node with a key has fetched a commit.
    fn note_fetch(&mut self, index: usize, commit: Id) {
        let Some(Host { node, .. }) = &self.hosts[index] else { return };
        let site = &mut self.servers.sites[node.spec.site];
        let Some(report) = site.reports.get_mut(&index).filter(|_| node.spec.has_key) else {
            return;
        };
        report.observation.fetched = Some(commit);
        if let Some(leader) = self.servers.leader.as_mut().filter(|_| site.cut_off.is_none())
            && leader
                .nodes
                .get(&node.name)
                .is_some_and(|known| known.seen == report.observation.seen)
        {
            leader.nodes.record(report.observation.clone());
        }
    }

    pub fn plan_soon(&mut self) {
        self.plan_in(SECOND / 10);
    }

    /// Plans until nothing changes. Returns false if there is no leader, or it cannot write.
    pub fn plan(&mut self) -> bool {
        self.plans_at = Millis::MAX;
        for _ in 0..MAX_STEPS {
            let step = self
                .servers
                .with_planner(&self.history, self.now, |planner, input| planner.step(input));
            let Some(step) = step else { return false };
            if step.changes.is_empty() {
                self.oracle.on_step(&self.history, &self.servers.view, &step.events, None);
                self.show_status();
                return true;
            }
            if !self.store(step, None) {
                return false;
            }
        }
        self.oracle.on_endless_planning();
        false
    }

    /// Returns whether the write has succeeded.
    pub fn store(&mut self, step: PlannerStep, command: Option<&PlannerCommand>) -> bool {
        if self.now < self.writes_fail_until {
            self.oracle.count("failed writes");
            self.plan_in(TICK / 4);
            return false;
        }
        self.servers.append(&self.history, |view| view.states.extend(step.changes));
        self.oracle.on_step(&self.history, &self.servers.view, &step.events, command);
        self.end_long_polls();
        true
    }

    pub fn end_long_polls(&mut self) {
        for index in 0..self.hosts.len() {
            let Some(Host { node, polled, wakes_at }) = &self.hosts[index] else { continue };
            let assignment = || {
                self.servers.view_at(node.spec.site).assignment(
                    &self.history,
                    node.spec.subcluster,
                    &node.name,
                )
            };
            let is_waiting = node.spec.updates == UpdateMethod::Watch && node.is_idle();
            if is_waiting && *wakes_at > self.now + latency(index) && *polled != Some(assignment())
            {
                self.wake_in(index, latency(index));
            }
        }
    }

    fn show_status(&mut self) {
        let policy = self.history.policy(self.servers.view.heads[GLOBAL]);
        let states = &self.servers.view.states;
        if awaits_window(states, &self.servers.view.settings)
            || states.values().any(RolloutState::is_rolling_out)
        {
            self.plan_in(TICK);
        }
        for subcluster in SUBCLUSTERS {
            let is_rolling_out = self.oracle.is_rolling_out(subcluster);
            if !is_rolling_out && !policy.has_windows() {
                continue;
            }
            let status = self.servers.with_planner(&self.history, self.now, |planner, input| {
                (planner.status(input, REPOSITORIES[subcluster]), input.has_asked_all_members)
            });
            let Some((status, is_complete)) = status else { return };
            self.oracle.on_window_status((&self.history, &policy), subcluster, &status);
            if !is_rolling_out {
                continue;
            }
            self.oracle.on_status(subcluster, &status, is_complete);
        }
    }

    fn plan_in(&mut self, delay: Millis) {
        if self.now + delay < self.plans_at {
            self.plans_at = self.now + delay;
            self.schedule(self.plans_at, WorldEvent::Plan);
        }
    }

    fn wake_in(&mut self, index: usize, delay: Millis) {
        let Some(host) = &mut self.hosts[index] else { return };
        host.wakes_at = self.now + delay;
        self.schedule(self.now + delay, WorldEvent::Wake(index));
    }

    fn wake(&mut self, index: usize) {
        let host = self.hosts[index].as_mut().filter(|host| host.wakes_at == self.now);
        let Some(Host { node, .. }) = host else { return };
        if !node.is_up {
            node.boot(&mut Surroundings {
                now: self.now,
                history: &self.history,
                oracle: &mut self.oracle,
            });
        }
        node.attend(&mut Surroundings {
            now: self.now,
            history: &self.history,
            oracle: &mut self.oracle,
        });
        if node.is_idle() { self.pull(index, Pull::Automatic) } else { self.work(index) }
    }

    fn work(&mut self, index: usize) {
        let Some(Host { node, .. }) = &mut self.hosts[index] else { return };
        match node.work(&mut Surroundings {
            now: self.now,
            history: &self.history,
            oracle: &mut self.oracle,
        }) {
            Pause::Trial(duration) => self.wake_in(index, duration),
            Pause::Crashed => {
                self.oracle.trace(|| format!("{} crashes", node.name));
                self.power_off(index, if index.is_multiple_of(3) { 20 } else { 120 } * SECOND);
            }
            Pause::Done(outcome) => self.report(index, Some(outcome)),
        }
    }

    /// Sends the node's report with its next poll.
    fn report(&mut self, index: usize, outcome: Option<AgentOutcome>) {
        let Some(Host { node, polled, .. }) = &self.hosts[index] else { return };
        let NodeSpec { subcluster, site, has_mail_server, has_key, updates, .. } = node.spec;
        if self.now < node.faults.disconnected {
            return self
                .wake_in(index, if updates == UpdateMethod::Watch { 5 } else { 60 } * SECOND);
        }
        let agent = node.memory.report(node.current, has_mail_server, updates);
        let traffic_interval =
            polled.as_ref().and_then(|polled| polled.traffic_interval).filter(|_| has_mail_server);
        let observation = NodeObservation {
            node: node.name.clone(),
            subcluster: REPOSITORIES[subcluster].to_owned(),
            seen: timestamp(self.now),
            has_key,
            fetched: None,
            agent,
            needs_restart: node.needs_restart(&self.history),
            error: (agent.failed.is_some() || node.has_hook_failed(&self.history))
                .then(|| "update failed".to_owned()),
            failure: node.has_hook_failed(&self.history).then(|| {
                Box::new(NodeFailure { stage: FailureStage::Hook, ..NodeFailure::default() })
            }),
            traffic: traffic_interval.map(|_| node.traffic.report(self.now).into()),
        };
        let report = SentReport {
            observation,
            truth: self.oracle.on_report(&self.history, node, &agent, outcome),
        };
        let assignment =
            || self.servers.view_at(site).assignment(&self.history, subcluster, &node.name);
        let delay = match updates {
            UpdateMethod::Watch if *polled != Some(assignment()) => latency(index),
            UpdateMethod::Watch if traffic_interval.is_some() => 15 * SECOND,
            UpdateMethod::Watch => 30 * SECOND,
            _ => 60 * SECOND,
        };
        let is_lost = self.now < node.faults.lost_reports;
        let late_until = node.faults.late_reports;
        self.wake_in(index, delay);
        if is_lost {
            return;
        }
        self.servers.sites[site].reports.insert(index, report.clone());
        self.check_verdict(index);
        match self.servers.sites[site].cut_off {
            Some(_) => {}
            // Later reports overtake earlier ones.
            None if self.now < late_until => {
                self.schedule(
                    late_until + (late_until - self.now) / 8,
                    WorldEvent::Report(index, Box::new(report)),
                );
            }
            None => self.tell_leader(index, report),
        }
    }

    /// Compares the verdict that all views show with the state of the node when it reported.
    pub fn check_verdict(&mut self, index: usize) {
        let Some(Host { node, .. }) = &self.hosts[index] else { return };
        let Some(SentReport { observation, truth }) =
            self.servers.sites[node.spec.site].reports.get(&index)
        else {
            return;
        };
        let view = &self.servers.view;
        let assigned = view.assignment(&self.history, node.spec.subcluster, &node.name);
        let assignment = NodeAssignment {
            newest: Some(self.history.newest(&view.heads, node.spec.subcluster)),
            target: Some(assigned.release),
            is_stopped: assigned.is_stopped,
            attempt: assigned.attempt,
            ..NodeAssignment::default()
        };
        let report = NodeReport {
            subcluster: observation.subcluster.clone(),
            agent: observation.agent,
            error: observation.error.clone(),
            ..NodeReport::default()
        };
        let age = timestamp(self.now).after(observation.seen);
        if node_state(&report, age, &assignment).state == NodeState::Ok {
            self.oracle.on_ok(node, truth, self.history.files(assigned.release.id()));
        }
    }

    fn tell_leader(&mut self, index: usize, report: SentReport) {
        let Some(leader) = self.servers.leader.as_mut().filter(|_| self.hosts[index].is_some())
        else {
            return;
        };
        self.oracle.on_delivery(index, report.truth);
        if leader.nodes.record(report.observation) {
            self.plan_soon();
        }
    }

    fn collect_reports(&mut self) {
        let Some(leader) = &mut self.servers.leader else { return };
        leader.has_asked_all_members = true;
        let connected = self.servers.sites.iter().filter(|site| site.cut_off.is_none());
        for (index, report) in connected.flat_map(|site| site.reports.clone()).collect::<Vec<_>>() {
            self.tell_leader(index, report);
        }
        self.plan_soon();
    }
}

/// How long it takes a node to notice that its long poll has ended.
fn latency(index: usize) -> Millis {
    20 + 170 * (index as Millis % 7)
}
