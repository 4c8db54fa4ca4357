//! What happens to a node: by itself, from the servers, and through faults and people.

use ecconfigd_fleet::node::NodeAction;

use crate::agent::{Accident, LATER, Obstacle, Orders, World};
use crate::host::{EARLIER, EDITS, Edit, Effect, Files, Host, Releases, Scenario};

pub const OBSTACLES: [Option<Obstacle>; 3] =
    [None, Some(Obstacle::DiskFull), Some(Obstacle::NoServer)];

#[derive(Clone, Copy, Debug)]
pub enum Event {
    /// The node checks its mail server, and takes one action.
    NodeActs(Option<Obstacle>, Option<Accident>),
    /// The same, once a backoff has ended.
    NodeActsLater(Option<Obstacle>),
    NodeActsAndHostReboots(Option<Obstacle>, Accident),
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
    MailServerRestarts,
    StopsWorking(u8),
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
    if host.is_up && (host.is_start_unseen || world.memory.awaits_start()) {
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
        events.extend(OBSTACLES.map(|obstacle| Event::NodeActs(obstacle, Some(Accident::Backend))));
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
    for obstacle in [None, Some(Obstacle::NoServer)] {
        for kill in
            [Accident::KilledBeforeSwap, Accident::KilledAfterSwap, Accident::KilledAfterLoad]
        {
            events.extend([
                Event::NodeActs(obstacle, Some(kill)),
                Event::NodeActsAndHostReboots(obstacle, kill),
            ]);
        }
        let edits = [Accident::Edit(Edit::Bad), Accident::Edit(Edit::Late)];
        let accidents = edits.into_iter().chain((!host.has_outage).then_some(Accident::Backend));
        events.extend(accidents.map(|accident| Event::NodeActs(obstacle, Some(accident))));
    }
    events.extend((host.is_up && !scenario.can_restart).then_some(Event::PersonStopsMailServer));
    let is_unused = |release: &u8| ![host.live.release, host.loaded.release].contains(release);
    events.extend(
        observer
            .has_run
            .iter()
            .filter(is_unused)
            .filter(|_| host.broken.is_none())
            .map(Event::StopsWorking),
    );
    events.extend(EDITS.map(Event::PersonEdits));
    events.extend(host.live.edit.map(|_| Event::PersonDiscardsEdit));
    events.extend(world.memory.awaits_start().then_some(Event::PersonRetriesOnNode));
    for release in (0..count(scenario)).filter(|release| !orders.withdrawn.has(*release)) {
        let is_newest = release > orders.assigned.max(host.live.release);
        events.extend(is_newest.then_some(Event::PersonCommitsOnNode(release)));
        events.extend((release < orders.stable).then_some(Event::UndoReturnsTo(release)));
    }
    events
}

fn count(scenario: &Scenario) -> u8 {
    u8::try_from(scenario.effects.len()).unwrap().min(EARLIER)
}

impl Event {
    /// The world after this event, and what the node has done in it. The error is a broken promise.
    pub fn apply(
        self,
        scenario: &Scenario,
        before: &World,
    ) -> Result<(World, NodeAction), &'static str> {
        let mut world = before.clone();
        let (obstacle, accident, now) = match self {
            Self::NodeActs(obstacle, accident) => (obstacle, accident, 0),
            Self::NodeActsAndHostReboots(obstacle, accident) => (obstacle, Some(accident), 0),
            // Time matters only to a node that has nothing to do now.
            Self::NodeActsLater(obstacle) => {
                if world.decide(scenario, obstacle, 0) != NodeAction::Nothing {
                    return Ok((before.clone(), NodeAction::Nothing));
                }
                (obstacle, None, LATER)
            }
            _ => {
                self.apply_outside_node(scenario, &mut world);
                return Ok((world, NodeAction::Nothing));
            }
        };
        let action = world.decide(scenario, obstacle, now);
        if accident.is_some() && !matches!(action, NodeAction::Try(_)) {
            return Ok((before.clone(), NodeAction::Nothing));
        }
        world.act(scenario, action, obstacle, accident)?;
        if matches!(self, Self::NodeActsAndHostReboots(..)) {
            world.host.restart(scenario);
            world.memory.record_boot();
        }
        Ok((world, action))
    }

    fn apply_outside_node(self, scenario: &Scenario, world: &mut World) {
        let orders = world.orders;
        let withdrawing = |releases: std::ops::Range<u8>| {
            Releases::from_iter(orders.withdrawn.iter().chain(releases))
        };
        let retries = orders.retries + 1;
        let host = &mut world.host;
        match self {
            Self::MailServerDiesLate => {
                host.is_up = false;
                world.observer.note_late_death(scenario, &world.memory);
            }
            Self::BakeTimePasses => {
                world.memory.record_health(true, 0);
                world.memory.record_health(true, LATER);
            }
            Self::BackendFails => host.has_outage = true,
            Self::BackendRecovers => host.has_outage = false,
            Self::WaveAssigns(assigned) => world.assign(Orders { assigned, ..orders }),
            Self::BecomesStable(stable) => {
                world.assign(Orders { assigned: stable, stable, ..orders })
            }
            Self::RolloutStops(release) => {
                let withdrawn = withdrawing(orders.stable + 1..release + 1);
                world.assign(Orders { assigned: orders.stable, withdrawn, ..orders });
            }
            Self::UndoReturnsTo(stable) => {
                let withdrawn = withdrawing(stable + 1..count(scenario));
                world.assign(Orders { assigned: stable, stable, withdrawn, retries });
            }
            Self::PersonStartsMailServer => {
                let mut started = *host;
                started.restart(scenario);
                if host.needs_person(scenario) && started.is_up {
                    *host = Host { is_start_unseen: true, ..started };
                    world.observer.note_intervention();
                }
            }
            Self::PersonStopsMailServer => {
                host.is_up = false;
                world.observer.note_intervention();
            }
            Self::MailServerRestarts => host.restart(scenario),
            Self::StopsWorking(release) => host.broken = Some(release),
            Self::PersonEdits(edit) => host.write(Files { edit: Some(edit), ..host.live }),
            Self::PersonDiscardsEdit => {
                host.write(Files::of(host.live.release));
                world.memory.record_write();
                world.observer.note_assignment(false);
            }
            Self::PersonCommitsOnNode(release) => {
                host.write(Files::of(release));
                world.observer.note_assignment(false);
            }
            Self::PersonRetries => {
                let withdrawn =
                    orders.withdrawn.iter().filter(|release| *release < orders.stable).collect();
                world.assign(Orders { withdrawn, retries, ..orders });
            }
            Self::PersonRetriesOnNode => {
                world.memory.retry_here();
                world.memory.stop_waiting();
                world.observer.note_assignment(true);
                world.observer.note_intervention();
            }
            Self::NodeActs(..) | Self::NodeActsLater(_) | Self::NodeActsAndHostReboots(..) => {
                unreachable!()
            }
        }
    }
}
