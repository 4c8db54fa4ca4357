//! The servers and the nodes together, and what an event does to them.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use ecconfigd_api::{Assignment, Release, RolloutAction, RolloutStatus, Timestamp};
use ecconfigd_fleet::rollout::{
    NodeObservation, NodeTable, Planner, PlannerCommand, PlannerInput, RolloutStates, TimeZones,
};

use crate::events::Event;
use crate::history::{Files, History};
use crate::node::{Node, NodeAction};
use crate::promises::{self, Observed, Outcome};
use crate::site::{NAMES, NodeId, Site};

const HALF_AN_HOUR: Duration = Duration::from_secs(1800);
const TWO_MINUTES: Duration = Duration::from_secs(121);
const ADMINISTRATOR: &str = "admin";

#[derive(Clone, Hash)]
pub struct World {
    pub history: Rc<History>,
    pub is_frozen: bool,
    pub now: Timestamp,
    leading_since: Timestamp,
    planner: Planner,
    states: Rc<RolloutStates>,
    /// By subcluster and index.
    nodes: Vec<Vec<Node>>,
    /// Neither the planner nor a node reads this.
    pub observed: Observed,
}

impl World {
    /// A site whose nodes all run the first release.
    pub fn new(site: &Site) -> Self {
        let leading_since = Timestamp::default().plus(HALF_AN_HOUR);
        let mut world = Self {
            history: Rc::default(),
            is_frozen: false,
            now: leading_since.plus(HALF_AN_HOUR),
            leading_since,
            planner: Planner::default(),
            states: Rc::default(),
            nodes: site.layouts.iter().map(|layout| vec![Node::new(); layout.nodes]).collect(),
            observed: Observed::default(),
        };
        let first = world.with_input(site, |input| Planner::default().step(input));
        // A silent node would otherwise keep a generation that the later states no longer list.
        let states = first.changes.into_iter();
        world.states =
            Rc::new(states.map(|(name, state)| (name, site.without_counters(state))).collect());
        site.nodes().for_each(|id| world.deliver_assignment(id));
        world.settle(site, None).unwrap();
        world
    }

    pub fn node(&self, id: NodeId) -> &Node {
        &self.nodes[id.subcluster][id.index]
    }

    fn node_mut(&mut self, id: NodeId) -> &mut Node {
        &mut self.nodes[id.subcluster][id.index]
    }

    /// What the servers respond if this node polls.
    pub fn assignment(&self, id: NodeId) -> Assignment {
        self.states[NAMES[id.subcluster]].assignment(id.name(), Some(&self.node(id).report))
    }

    /// The release that is rolling out, or else the stable one.
    pub fn candidate(&self, subcluster: usize) -> Release {
        let state = &self.states[NAMES[subcluster]];
        state.candidate().unwrap_or(state.stable)
    }

    pub fn candidate_tree(&self, subcluster: usize) -> Files {
        self.history.tree(subcluster, self.candidate(subcluster))
    }

    pub fn assigned_tree(&self, id: NodeId) -> Files {
        self.history.tree(id.subcluster, self.assignment(id).release)
    }

    pub fn stable_tree(&self, subcluster: usize) -> Files {
        self.history.tree(subcluster, self.states[NAMES[subcluster]].stable)
    }

    pub fn is_rolling_out(&self, subcluster: usize) -> bool {
        self.states[NAMES[subcluster]].candidate().is_some()
    }

    pub fn is_stopped(&self, subcluster: usize) -> bool {
        self.states[NAMES[subcluster]].stop().is_some()
    }

    /// The wave that `eccfg rollout` shows, if one is in progress.
    pub fn wave(&self, site: &Site, subcluster: usize) -> Option<usize> {
        let has_waves = site.layouts[subcluster].has_waves() && self.is_rolling_out(subcluster);
        has_waves.then(|| self.status(site, subcluster).wave).flatten()
    }

    /// What `eccfg rollout` shows.
    pub fn status(&self, site: &Site, subcluster: usize) -> RolloutStatus {
        self.with_input(site, |input| self.planner.status(input, NAMES[subcluster]))
    }

    pub fn actions(&self, site: &Site, id: NodeId) -> Vec<NodeAction> {
        let node = self.node(id);
        if node.silent_since.is_some() {
            return Vec::new();
        }
        let assignment = self.assignment(id);
        let mut actions = node.actions(id, &self.history, &assignment);
        if site.layouts[id.subcluster].has_timers {
            let mut polled = node.clone();
            polled.receive(id, &self.history, &assignment);
            if polled != *node {
                actions.retain(|action| *action != NodeAction::Load);
                actions.push(NodeAction::Poll);
            }
        }
        actions
    }

    /// The world once the planner and the nodes have seen an event. A command that is rejected changes nothing.
    ///
    /// # Errors
    /// The promise that was broken on the way.
    pub fn after(&self, site: &Site, event: Event) -> Result<Self, &'static str> {
        let mut world = self.clone();
        let mut command = None;
        match event {
            Event::Node(id, action) => {
                if action == NodeAction::Load {
                    promises::check_load(site, self, id)?;
                }
                world.node_mut(id).act(action, id, &self.history, self.assigned_tree(id));
                world.deliver_assignment(id);
            }
            Event::Commit(change) => world.history = Rc::new(self.history.with(change)),
            Event::Command(subcluster, action) => {
                command = Some(self.control(site, subcluster, action));
            }
            Event::Hold(id) => {
                command = Some(PlannerCommand::Hold {
                    subcluster: NAMES[id.subcluster].to_owned(),
                    node: id.name().to_owned(),
                    by: ADMINISTRATOR.to_owned(),
                    reason: None,
                    expires_in: None,
                });
            }
            Event::Unhold(id) => {
                command = Some(PlannerCommand::Unhold { node: id.name().to_owned() });
            }
            Event::FallSilent(id) => world.node_mut(id).silent_since = Some(self.now),
            Event::Return(id) => {
                world.node_mut(id).silent_since = None;
                world.deliver_assignment(id);
            }
            Event::Edit(id) | Event::DiscardEdit(id) => {
                world.node_mut(id).is_edited = matches!(event, Event::Edit(_));
                world.deliver_assignment(id);
            }
            Event::Pull(id) => {
                let subcluster = NAMES[id.subcluster].to_owned();
                command = Some(PlannerCommand::Pull { subcluster, node: id.name().to_owned() });
            }
            Event::TwoMinutes => world.now = self.now.plus(TWO_MINUTES),
            Event::Freeze => world.is_frozen = true,
            Event::Unfreeze => world.is_frozen = false,
            Event::HalfAnHour => world.now = self.now.plus(HALF_AN_HOUR),
            Event::NewLeader => {
                world.planner = Planner::default();
                world.leading_since = self.now;
            }
        }

        world.observed.note_event(site, self, event);
        let is_accepted = world.settle(site, Some((event, command)))?;
        if let Event::Pull(id) = event {
            world.deliver_assignment(id);
            world.settle(site, None)?;
            promises::check_pull(site, self, &world, id)?;
        } else if !is_accepted {
            return Ok(self.clone());
        }
        promises::check_first_node(site, &world)?;
        if let Event::Commit(change) = event {
            promises::check_commit(site, self, &world, change)?;
        }
        if !Rc::ptr_eq(&self.states, &world.states) {
            promises::check_withdrawn(site, &world)?;
        }
        Ok(world)
    }

    fn control(&self, site: &Site, subcluster: usize, action: RolloutAction) -> PlannerCommand {
        let status = self.status(site, subcluster);
        PlannerCommand::Control {
            subcluster: NAMES[subcluster].to_owned(),
            action,
            release: status.target(action).unwrap().id(),
            stop_time: status.stop.map(|stop| stop.time),
            accepts: false,
            allows_older: false,
            by: ADMINISTRATOR.to_owned(),
        }
    }

    /// Exchanges assignments and reports until nothing changes. `cause` is what the first planning step follows, with
    /// its command. Returns false if the planner rejects that.
    fn settle(
        &mut self,
        site: &Site,
        mut cause: Option<(Event, Option<PlannerCommand>)>,
    ) -> Result<bool, &'static str> {
        loop {
            let (event, command) = cause.take().unzip();
            let mut planner = std::mem::take(&mut self.planner);
            let step = self.with_input(site, |input| match command.flatten() {
                Some(command) => planner.execute(input, &command),
                None => Ok(planner.step(input)),
            });
            self.planner = planner;
            let Ok(step) = step else { return Ok(false) };

            let before = self.clone();
            let has_changed = !step.changes.is_empty();
            if has_changed {
                Rc::make_mut(&mut self.states).extend(step.changes);
            }
            let outcome = Outcome { before: &before, after: self, event, told: &step.events };
            promises::check_step(site, &outcome)?;
            let observed = before.observed.after_step(site, &outcome);
            self.observed = observed;
            if !has_changed {
                return Ok(true);
            }
            self.reset_counters(site);
            for id in site.nodes().filter(|id| !site.layouts[id.subcluster].has_timers) {
                self.deliver_assignment(id);
            }
        }
    }

    /// A new generation takes the number of the last one, so the reports must no longer name that.
    fn reset_counters(&mut self, site: &Site) {
        for (name, nodes) in NAMES.iter().zip(&mut self.nodes) {
            let state = Rc::make_mut(&mut self.states).get_mut(*name).unwrap();
            if state.stable_assignment().generation > 0 {
                for handled in nodes.iter_mut().filter_map(|node| node.report.handled.as_mut()) {
                    handled.generation = 0;
                }
            }
            *state = site.without_counters(state.clone());
        }
    }

    fn deliver_assignment(&mut self, id: NodeId) {
        let assignment = self.assignment(id);
        let node = &mut self.nodes[id.subcluster][id.index];
        if node.silent_since.is_none() {
            node.receive(id, &self.history, &assignment);
        }
    }

    fn with_input<T>(&self, site: &Site, action: impl FnOnce(&PlannerInput<'_>) -> T) -> T {
        let mut nodes = NodeTable::default();
        let mut keys = BTreeMap::new();
        for id in site.nodes() {
            let node = self.node(id);
            let subcluster = NAMES[id.subcluster];
            nodes.record(NodeObservation {
                node: id.name().to_owned(),
                subcluster: subcluster.to_owned(),
                seen: node.silent_since.unwrap_or(self.now),
                has_key: true,
                agent: node.report,
                needs_restart: false,
                error: None,
                failure: None,
                traffic: None,
            });
            let is_held = self.states.get(subcluster).is_some_and(|state| state.is_held(id.name()));
            *keys.entry(subcluster.to_owned()).or_default() += usize::from(!is_held);
        }
        action(&PlannerInput {
            can_store_losses: true,
            now: self.now,
            is_clock_confirmed: true,
            leading_since: self.leading_since,
            epoch: 1,
            states: &self.states,
            heads: &self.history.heads(site.layouts.len()),
            settings: site.settings(self.is_frozen),
            has_safe_defaults: true,
            zones: &TimeZones::new(),
            nodes: &nodes,
            has_asked_all_members: true,
            has_heard_all_members: true,
            keys: &keys,
            requires_keys: true,
            key_of: &|_, node| Some(node.to_owned()),
            log: &*self.history,
        })
    }
}
