//! What happens to a node: by itself, from the servers, and through faults and people.

use ecconfigd_fleet::node::{NodeEvent, RunMode};

use crate::host::{EARLIER, EDITS, Edit, Effect, Files, Host, NeighborState, Releases, Scenario};
use crate::world::{Accident, Conditions, LATER, Obstacle, Orders, RunRecord, World};

/// In which trial of a run an accident can happen. The new tree and two snapshots are one round.
const TRIALS: std::ops::Range<u8> = 0..3;
pub const OBSTACLES: [Option<Obstacle>; 3] =
    [None, Some(Obstacle::DiskFull), Some(Obstacle::NoServer)];

#[derive(Clone, Copy, Debug)]
pub enum Event {
    /// The node checks its daemons, and runs until it has nothing left to do.
    NodeActs(Option<Obstacle>, Option<(u8, Accident)>),
    /// The same, once a backoff has ended.
    NodeActsLater(Option<Obstacle>),
    NodeActsAndHostReboots(Option<Obstacle>, (u8, Accident)),
    MailServerDiesLate,
    BakeTimePasses,
    BackendFails,
    BackendRecovers,
    WaveAssigns(u8),
    BecomesStable(u8),
    RolloutStops(u8),
    UndoReturnsTo(u8),
    PersonStartsMailServer,
    PersonStopsMailServer,
    PersonStopsNeighbor,
    MailServerRestarts,
    StopsWorking(u8),
    SnapshotIsLost(u8),
    PersonEdits(Edit),
    PersonDiscardsEdit,
    PersonCommitsOnNode(u8),
    PersonRetries,
    PersonRetriesOnNode,
}

/// What happens without the servers and without people.
pub fn unattended(scenario: &Scenario, world: &World, obstacle: Option<Obstacle>) -> Vec<Event> {
    let host = &world.host;
    let mut events = vec![Event::NodeActs(obstacle, None), Event::NodeActsLater(obstacle)];
    if host.is_up && (host.is_start_unseen || world.memory.awaits_start() && host.is_healthy()) {
        return events;
    }
    if host.is_up && host.effect(scenario, host.loaded) == Effect::Late {
        events.push(Event::MailServerDiesLate);
    } else if host.is_healthy() {
        events.push(Event::BakeTimePasses);
    }
    events
}

/// The events whose number is not limited.
pub fn routine(scenario: &Scenario, world: &World) -> Vec<Event> {
    let mut events = unattended(scenario, world, None);
    for obstacle in &OBSTACLES[1..] {
        events.extend([Event::NodeActs(*obstacle, None), Event::NodeActsLater(*obstacle)]);
    }
    events.push(Event::PersonStartsMailServer);
    if world.host.has_outage {
        events.push(Event::BackendRecovers);
        for trial in TRIALS {
            let recovery = Some((trial, Accident::Backend));
            events.extend(OBSTACLES.map(|obstacle| Event::NodeActs(obstacle, recovery)));
        }
    }
    let Orders { assigned, stable, withdrawn, .. } = world.orders;
    for release in
        (assigned.max(stable + 1)..count(scenario)).filter(|release| !withdrawn.has(*release))
    {
        events.extend([
            Event::WaveAssigns(release),
            Event::BecomesStable(release),
            Event::RolloutStops(release),
        ]);
    }
    events
}

/// Faults, and what people do.
pub fn disturbances(scenario: &Scenario, world: &World) -> Vec<Event> {
    let World { host, orders, observer, .. } = world;
    let mut events = vec![Event::BackendFails, Event::MailServerRestarts, Event::PersonRetries];
    // Edits concern the live directory, which a second daemon does not change.
    let has_edits = host.neighbor.is_none();
    let mut accidents = Vec::from_iter((!host.has_outage).then_some(Accident::Backend));
    if has_edits {
        accidents.extend([Accident::Edit(Edit::Bad), Accident::Edit(Edit::Late)]);
    } else {
        accidents.push(Accident::CopyFails);
    }
    for (obstacle, trial) in [None, Some(Obstacle::NoServer)]
        .into_iter()
        .flat_map(|obstacle| TRIALS.map(move |trial| (obstacle, trial)))
    {
        for kill in
            [Accident::KilledBeforeSwap, Accident::KilledAfterSwap, Accident::KilledAfterLoad]
        {
            events.extend([
                Event::NodeActs(obstacle, Some((trial, kill))),
                Event::NodeActsAndHostReboots(obstacle, (trial, kill)),
            ]);
        }
        events.extend(
            accidents.iter().map(|accident| Event::NodeActs(obstacle, Some((trial, *accident)))),
        );
    }
    events.extend((host.is_up && !scenario.can_restart).then_some(Event::PersonStopsMailServer));
    events.extend(
        host.neighbor.filter(|neighbor| neighbor.is_up).map(|_| Event::PersonStopsNeighbor),
    );
    let is_unused = |release: &u8| ![host.live.release, host.loaded.release].contains(release);
    for release in observer.has_run.iter().filter(is_unused) {
        events.extend(host.broken.is_none().then_some(Event::StopsWorking(release)));
        events.extend(host.lost.is_none().then_some(Event::SnapshotIsLost(release)));
    }
    events.extend(EDITS.map(Event::PersonEdits).into_iter().filter(|_| has_edits));
    events.extend(host.live.edit.map(|_| Event::PersonDiscardsEdit));
    events.extend(world.memory.awaits_start().then_some(Event::PersonRetriesOnNode));
    for release in (0..count(scenario)).filter(|release| !orders.withdrawn.has(*release)) {
        let is_newest = release > orders.assigned.max(host.live.release);
        events.extend((is_newest && has_edits).then_some(Event::PersonCommitsOnNode(release)));
        events.extend((release < orders.stable).then_some(Event::UndoReturnsTo(release)));
    }
    events
}

fn count(scenario: &Scenario) -> u8 {
    u8::try_from(scenario.effects.len()).unwrap().min(EARLIER)
}

impl Event {
    /// The world after this event, and what the node has done in it. The error is a broken promise.
    pub fn apply(self, scenario: &Scenario, before: &World) -> Result<(World, RunRecord), String> {
        let mut world = before.clone();
        let unchanged = || Ok((before.clone(), RunRecord::default()));
        let (obstacle, accident, now) = match self {
            Self::NodeActs(obstacle, accident) => (obstacle, accident, 0),
            Self::NodeActsAndHostReboots(obstacle, accident) => (obstacle, Some(accident), 0),
            // Time matters only to a node that is in a backoff.
            Self::NodeActsLater(obstacle) => {
                let conditions = Conditions { obstacle, ..Conditions::default() };
                if world.memory.is_settled()
                    || !world.run(scenario, conditions)?.installed.is_empty()
                {
                    return unchanged();
                }
                (obstacle, None, LATER)
            }
            _ => {
                self.apply_outside_node(scenario, &mut world);
                return Ok((world, RunRecord::default()));
            }
        };
        let record =
            world.run(scenario, Conditions { obstacle, accident, now, ..Conditions::default() })?;
        if accident.is_some() && !record.has_met_accident
            || now == LATER && record.installed.is_empty()
        {
            return unchanged();
        }
        if matches!(self, Self::NodeActsAndHostReboots(..)) {
            world.host.restart(scenario);
            world.host.start_neighbor(scenario);
            world.record(scenario, Conditions::default(), |_| NodeEvent::Booted);
        }
        Ok((world, record))
    }

    fn apply_outside_node(self, scenario: &Scenario, world: &mut World) {
        // Only an undo or a retry ends a stop, so other orders imply one.
        let orders = Orders { stopped: Releases::default(), ..world.orders };
        let withdrawing = |releases: std::ops::Range<u8>| {
            Releases::from_iter(orders.withdrawn.iter().chain(releases))
        };
        let host = &mut world.host;
        match self {
            Self::MailServerDiesLate => {
                host.is_up = false;
                world.observer.note_late_death(scenario, &world.memory);
            }
            Self::BakeTimePasses => {
                world.record_health(scenario, 0);
                world.record_health(scenario, LATER);
            }
            Self::BackendFails => host.has_outage = true,
            Self::BackendRecovers => host.has_outage = false,
            Self::WaveAssigns(assigned) => world.assign(scenario, Orders { assigned, ..orders }),
            Self::BecomesStable(stable) => {
                world.assign(scenario, Orders { assigned: stable, stable, ..orders })
            }
            Self::RolloutStops(release) => {
                let withdrawn = withdrawing(orders.stable + 1..release + 1);
                let stopped = withdrawn.without(orders.withdrawn);
                world.assign(
                    scenario,
                    Orders { assigned: orders.stable, withdrawn, stopped, ..orders },
                );
            }
            Self::UndoReturnsTo(stable) => {
                let withdrawn = withdrawing(stable + 1..count(scenario));
                world.assign(scenario, Orders { assigned: stable, stable, withdrawn, ..orders });
            }
            Self::PersonStartsMailServer => {
                let mut started = *host;
                started.restart(scenario);
                if host.needs_person(scenario) && started.is_up {
                    *host = Host { is_start_unseen: true, ..started };
                    world.observer.note_intervention();
                } else if host.is_neighbor_down() {
                    host.start_neighbor(scenario);
                    host.is_start_unseen = true;
                    world.observer.note_intervention();
                }
            }
            Self::PersonStopsMailServer => {
                host.is_up = false;
                world.observer.note_stop(host, &world.memory);
            }
            Self::PersonStopsNeighbor => {
                host.neighbor =
                    host.neighbor.map(|neighbor| NeighborState { is_up: false, ..neighbor });
                world.observer.note_stop(host, &world.memory);
            }
            Self::MailServerRestarts => host.restart(scenario),
            Self::StopsWorking(release) => host.broken = Some(release),
            Self::SnapshotIsLost(release) => {
                host.lost = Some(release);
                world.observer.note_lost_snapshot(release);
            }
            Self::PersonEdits(edit) => {
                world.observer.note_overwrite(host, &world.memory);
                host.write(Files { edit: Some(edit), ..host.live });
            }
            Self::PersonDiscardsEdit => {
                host.write(Files::of(host.live.release));
                world.memory.record_write();
                world.observer.note_write();
            }
            Self::PersonCommitsOnNode(release) => {
                world.observer.note_overwrite(host, &world.memory);
                host.write(Files::of(release));
                world.observer.note_write();
            }
            Self::PersonRetries => {
                let withdrawn =
                    orders.withdrawn.iter().filter(|release| *release < orders.stable).collect();
                world.assign(scenario, Orders { withdrawn, retries: orders.retries + 1, ..orders });
                world.observer.note_lasting_stop(scenario, &world.host, &world.memory);
            }
            Self::PersonRetriesOnNode => {
                let mode = RunMode { retries: true, is_manual: true, ..RunMode::default() };
                let conditions = Conditions { mode, ..Conditions::default() };
                world.record(scenario, conditions, |machine| {
                    NodeEvent::Assigned(Box::new(machine.fetch()))
                });
                world.observer.note_retry();
                world.observer.note_intervention();
                world.observer.note_lasting_stop(scenario, &world.host, &world.memory);
            }
            Self::NodeActs(..) | Self::NodeActsLater(_) | Self::NodeActsAndHostReboots(..) => {
                unreachable!()
            }
        }
    }
}
