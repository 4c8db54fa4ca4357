//! Carries out the node's actions on the host, in the order in which `eccfg` does.

use ecconfigd_api::{Assignment, RevisionRange, WithdrawnRevisions};
use ecconfigd_fleet::node::{
    AssignedFiles, BuildAbility, MailServerControl, NodeAction, NodeFacts, NodeMemory, NodeTree,
    StartedTrial, TrialOutcome,
};

use crate::host::{Edit, Effect, Files, Host, Releases, Scenario, id, release};
use crate::promises::{Observer, Verdict};

/// A time after every bake time and backoff. Everything else happens at 0, which keeps the states finite.
pub const LATER: u64 = 1_000_000;

/// What keeps a node from building files. Any step can meet one, and it can last forever.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Obstacle {
    DiskFull,
    NoServer,
}

/// What disturbs a trial.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Accident {
    KilledBeforeSwap,
    KilledAfterSwap,
    KilledAfterLoad,
    /// A backend fails or recovers.
    Backend,
    Edit(Edit),
}

/// What the servers have decided.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Orders {
    pub assigned: u8,
    pub stable: u8,
    pub withdrawn: Releases,
    pub retries: u32,
}

impl Orders {
    pub fn assignment(self) -> Assignment {
        let range = |number| {
            let revision = release(number).own.revision;
            RevisionRange { first: revision, last: revision }
        };
        let own = self.withdrawn.iter().map(range).collect();
        Assignment {
            generation: 1,
            stable: release(self.stable),
            withdrawn: WithdrawnRevisions { own, global: Vec::new() },
            retries: self.retries,
            bake: 1,
            ..NodeMemory::unnumbered_assignment(release(self.assigned))
        }
    }

    pub fn files(self) -> AssignedFiles {
        AssignedFiles { release: Some(id(self.assigned)), stable: Some(id(self.stable)) }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct World {
    pub memory: NodeMemory,
    pub orders: Orders,
    pub host: Host,
    pub observer: Observer,
}

impl World {
    pub fn new(scenario: &Scenario) -> Self {
        let host = Host::new(scenario.start);
        let memory = if scenario.start.has_snapshot() {
            NodeMemory::already_running("default", host.loaded.tree(), host.loaded.copy())
        } else {
            NodeMemory::new("default", host.live.tree())
        };
        let mut world = Self {
            memory,
            orders: Orders::default(),
            host,
            observer: Observer::new(scenario, &host),
        };
        world.assign(Orders::default());
        world
    }

    pub fn assign(&mut self, orders: Orders) {
        self.observer.note_assignment(orders.retries != self.orders.retries);
        self.orders = orders;
        self.memory.receive("default", orders.assignment(), orders.files());
    }

    pub fn can_build(&self, obstacle: Option<Obstacle>) -> bool {
        let live = self.host.live;
        obstacle.is_none()
            && (live.edit != Some(Edit::Conflicting) || live.release == self.orders.assigned)
    }

    pub fn facts(&self, scenario: &Scenario, obstacle: Option<Obstacle>) -> NodeFacts {
        NodeFacts {
            live: self.host.live.tree(),
            is_checked_out: self.host.live.release == self.orders.assigned,
            build: if self.can_build(obstacle) {
                BuildAbility::Possible
            } else {
                BuildAbility::Impossible
            },
            templates: (scenario.effects[0] == Effect::Templates)
                .then(|| Files::of(0).tree().files),
            are_found_files_pending: false,
            control: if scenario.can_restart {
                MailServerControl::Restart
            } else {
                MailServerControl::Reload
            },
        }
    }

    /// Runs a health check, and asks the node for its next action.
    pub fn decide(
        &mut self,
        scenario: &Scenario,
        obstacle: Option<Obstacle>,
        now: u64,
    ) -> NodeAction {
        let current = self.memory.current();
        let was_rejected = self.memory.is_rejected(current);
        self.memory.record_health(self.host.is_healthy(), 0);
        self.host.is_start_unseen = false;
        let action = self.memory.next(&self.facts(scenario, obstacle), now);
        if !was_rejected && self.memory.is_rejected(current) {
            self.observer.note_rejection(scenario, &self.host, Files::from_tree(current));
        }
        self.observer.note_report(scenario, &self.host, self.orders, &self.memory);
        action
    }

    pub fn act(
        &mut self,
        scenario: &Scenario,
        action: NodeAction,
        obstacle: Option<Obstacle>,
        accident: Option<Accident>,
    ) -> Verdict {
        let (NodeAction::Try(tree) | NodeAction::Place(tree)) = action else {
            assert_eq!(action, NodeAction::Nothing);
            return Ok(());
        };
        let removed = self.host.live.edit;
        let files = Files::from_tree(tree);
        self.observer.check_swap(scenario, &self.host, self.orders, files, obstacle)?;
        if action == NodeAction::Place(tree) {
            self.memory.record_placed(tree);
            self.swap(tree);
        } else if !self.try_tree(scenario, tree, obstacle, accident)? {
            return Ok(());
        }

        let edited = Files { edit: removed, ..self.host.live };
        let can_merge = removed != Some(Edit::Conflicting) && obstacle != Some(Obstacle::DiskFull);
        if let Some(edits) = edited.tree().edits
            && edited != self.host.live
            && can_merge
            && !self.host.is_touched
            && self.memory.may_merge_back(edits)
        {
            self.host.write(edited);
        }
        Ok(())
    }

    fn swap(&mut self, tree: NodeTree) {
        self.host.live = Files::from_tree(tree);
        self.host.is_touched = false;
    }

    /// Returns false if the node is killed.
    fn try_tree(
        &mut self,
        scenario: &Scenario,
        tree: NodeTree,
        obstacle: Option<Obstacle>,
        accident: Option<Accident>,
    ) -> Result<bool, &'static str> {
        let files = Files::from_tree(tree);
        let before = self.host;
        self.observer.begin_load(&before, self.orders, files)?;
        let was_rejected = self.memory.is_rejected(tree);
        let trial = self.memory.begin_trial(tree);
        let outcome = self.swap_and_load(scenario, tree, trial, accident);
        if let Some(outcome) = outcome {
            self.memory.end_trial(trial, outcome, &self.facts(scenario, obstacle), 0);
            if outcome == TrialOutcome::Passed && trial.is_new && !self.host.is_touched {
                self.memory.keep_snapshot(files.copy());
            }
        }
        if !was_rejected && self.memory.is_rejected(tree) {
            self.observer.note_failed_trial(files);
        }
        self.observer.end_load(scenario, &before, &self.host, self.orders, files, outcome);
        // The node blames the tree that it has installed, even if somebody has edited that during the load.
        let loaded = [self.host.loaded, Files::of(self.host.loaded.release)];
        if self.memory.awaits_start()
            && let Some(blamed) =
                loaded.into_iter().find(|files| self.memory.is_rejected(files.tree()))
        {
            self.observer.note_kill(scenario, &self.host, blamed);
        }
        if self.memory.awaits_start() {
            self.observer.note_mail_server_down(scenario, &self.host, &self.memory);
        }
        Ok(outcome.is_some())
    }

    fn swap_and_load(
        &mut self,
        scenario: &Scenario,
        tree: NodeTree,
        trial: StartedTrial,
        accident: Option<Accident>,
    ) -> Option<TrialOutcome> {
        if accident == Some(Accident::KilledBeforeSwap) {
            return None;
        }
        self.swap(tree);
        match accident {
            Some(Accident::KilledAfterSwap) => return None,
            Some(Accident::Edit(edit)) => {
                self.host.write(Files { edit: Some(edit), ..self.host.live })
            }
            _ => {}
        }
        let is_accepted = self.host.reload(scenario);
        match accident {
            Some(Accident::KilledAfterLoad) => return None,
            Some(Accident::Backend) => self.host.has_outage = !self.host.has_outage,
            _ => {}
        }

        let outcome = |is_accepted, host: &Host| match (is_accepted, host.is_healthy()) {
            (true, true) => TrialOutcome::Passed,
            (true, _) => TrialOutcome::Unhealthy,
            (_, true) => TrialOutcome::Failed,
            _ => TrialOutcome::Down,
        };
        let after_reload = outcome(is_accepted, &self.host);
        if scenario.can_restart && trial.calls_for_restart(after_reload) {
            self.host.restart(scenario);
            return Some(outcome(true, &self.host));
        }
        Some(after_reload)
    }
}
