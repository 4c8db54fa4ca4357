//! A node, its host and the servers' orders, and how a run of the node changes them.

use ecconfigd_api::{AssignedSettings, Assignment, RevisionRange, WithdrawnRevisions};
use ecconfigd_fleet::node::{AssignedFiles, NodeEvent, NodeHost, NodeMemory, RunMode, run};

use crate::host::{Edit, Files, Host, Releases, Scenario, Start, id, release};
use crate::machine::{Machine, Refusal};
use crate::promises::Observer;

/// A time after every bake time and backoff. Everything else happens at 0, which keeps the states finite.
pub const LATER: u64 = 1_000_000;

/// What keeps a node from building files. Any run can meet one, and it can last forever.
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
    /// The files of the daemon that has a copy cannot be written.
    CopyFails,
}

/// The conditions of one run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Conditions {
    pub obstacle: Option<Obstacle>,
    /// With the number of trials in this run before the one that it disturbs.
    pub accident: Option<(u8, Accident)>,
    /// The time until the first trial.
    pub now: u64,
    pub mode: RunMode,
    pub has_booted: bool,
}

/// What a run has done.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RunRecord {
    pub installed: Vec<Files>,
    pub has_checked_out: bool,
    pub has_met_accident: bool,
    pub is_waiting: bool,
}

/// What the servers have decided.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Orders {
    pub assigned: u8,
    pub stable: u8,
    pub withdrawn: Releases,
    /// Those of them whose stop is still in effect. The others were taken back.
    pub stopped: Releases,
    pub retries: u32,
    pub is_held: bool,
    /// The `confirm` time, in seconds.
    pub confirm: u32,
}

impl Orders {
    pub fn is_in_wave(self, scenario: &Scenario) -> bool {
        scenario.has_waves && self.assigned != self.stable
    }

    pub fn assignment(self, scenario: &Scenario) -> Assignment {
        let range = |number| {
            let first = release(number).own.revision;
            let last = if self.stopped.has(number) { RevisionRange::OPEN_END } else { first };
            RevisionRange { first, last }
        };
        let own = self.withdrawn.iter().map(range).collect();
        let settings = AssignedSettings {
            confirm: self.confirm,
            restore_after: None,
            probe: None,
            has_gates: false,
        };
        Assignment {
            generation: 1,
            stable: release(self.stable),
            withdrawn: WithdrawnRevisions { own, global: Vec::new() },
            retries: self.retries,
            bake: 1,
            is_held: self.is_held,
            is_in_wave: self.is_in_wave(scenario),
            settings: Some(settings),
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
    /// Whether the bootstrap has found edits, and no stable release has been without them.
    pub has_found_edits: bool,
    pub observer: Observer,
}

impl World {
    pub fn new(scenario: &Scenario) -> Self {
        let host = Host::new(scenario);
        let memory = if scenario.start.has_snapshot() {
            NodeMemory::already_running("default", host.loaded.tree(), host.loaded.copy())
        } else {
            NodeMemory::new("default", host.live.tree())
        };
        let mut world = Self {
            memory,
            orders: Orders::default(),
            host,
            has_found_edits: scenario.start == Start::Edited,
            observer: Observer::new(scenario, &host),
        };
        world.assign(scenario, Orders::default());
        world
    }

    /// The node learns of new orders at once, and may then lose its servers before it can act on them.
    pub fn assign(&mut self, scenario: &Scenario, orders: Orders) {
        self.observer.note_orders(self.orders, orders);
        self.orders = orders;
        self.record(scenario, Conditions::default(), |machine| {
            NodeEvent::Assigned(Box::new(machine.fetch()))
        });
    }

    /// Has the node record one event, and do nothing else.
    pub fn record(
        &mut self,
        scenario: &Scenario,
        conditions: Conditions,
        event: impl FnOnce(&mut Machine<'_>) -> NodeEvent<Refusal>,
    ) {
        let mut memory = self.memory.clone();
        let mut machine = Machine::new(scenario, self, conditions);
        let event = event(&mut machine);
        let mode = RunMode { only_records: true, ..conditions.mode };
        run(&mut memory, &mut machine, mode, [event]).unwrap();
        self.memory = memory;
    }

    pub fn record_health(&mut self, scenario: &Scenario, now: u64) {
        let conditions = Conditions { now, ..Conditions::default() };
        self.record(scenario, conditions, |machine| NodeEvent::Checked(machine.check_health()));
    }

    /// One whole run. The error is a broken promise.
    pub fn run(
        &mut self,
        scenario: &Scenario,
        conditions: Conditions,
    ) -> Result<RunRecord, String> {
        let mut memory = self.memory.clone();
        self.host.is_start_unseen = false;
        if self.host.is_healthy() {
            self.observer.note_report(scenario, &self.host, self.orders, &memory);
        }
        if conditions.obstacle != Some(Obstacle::NoServer) {
            self.observer.note_fetch(self.orders);
        }
        let mut machine = Machine::new(scenario, self, conditions);
        let mut events = Vec::from_iter(conditions.has_booted.then_some(NodeEvent::Booted));
        if conditions.obstacle != Some(Obstacle::NoServer) {
            events.push(NodeEvent::Assigned(Box::new(machine.fetch())));
        }
        events.push(NodeEvent::Checked(machine.check_health()));
        let end = run(&mut memory, &mut machine, conditions.mode, events);
        machine.finish(memory, end.is_ok_and(|end| end.is_waiting))
    }

    pub fn can_build(&self, obstacle: Option<Obstacle>) -> bool {
        let live = self.host.live;
        obstacle.is_none()
            && (live.edit != Some(Edit::Conflicting) || live.release == self.orders.assigned)
    }
}
