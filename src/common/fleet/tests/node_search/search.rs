//! The breadth-first search. States with fewer disturbances come first, so a counterexample is a simple one.

use std::collections::{HashMap, HashSet, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};

use crate::events::{self, Event, OBSTACLES};
use crate::host::Scenario;
use crate::promises::{Verdict, check_ending, check_state};
use crate::world::{Obstacle, World};

struct Search<'a> {
    scenario: &'a Scenario,
    /// For each state, the one before it and the event between them.
    origins: HashMap<u64, Option<(u64, Event)>>,
    /// The states from which all unattended events have been followed, with the obstacle that lasted.
    finished: HashSet<(u64, Option<Obstacle>)>,
    /// The state that is being examined, and the events that have followed it.
    state: u64,
    path: Vec<Event>,
}

/// Returns the number of states, or else a counterexample.
pub fn explore(scenario: &Scenario, disturbances: usize) -> Result<usize, String> {
    let start = World::new(scenario);
    let state = fingerprint(&start);
    let origins = HashMap::from([(state, None)]);
    let mut search =
        Search { scenario, origins, finished: HashSet::new(), state, path: Vec::new() };
    match search.run(start, disturbances) {
        Ok(()) => Ok(search.origins.len()),
        Err(promise) => Err(format!("broken promise: {promise}\n{}", search.story())),
    }
}

fn fingerprint(world: &World) -> u64 {
    let mut hasher = DefaultHasher::new();
    world.hash(&mut hasher);
    hasher.finish()
}

impl Search<'_> {
    fn run(&mut self, start: World, disturbances: usize) -> Verdict {
        let mut queue = VecDeque::from([start]);
        for count in 0..=disturbances {
            let mut layer = Vec::new();
            while let Some(world) = queue.pop_front() {
                self.state = fingerprint(&world);
                check_state(self.scenario, &world)?;
                self.discover(&world, events::routine(self.scenario, &world), &mut queue)?;
                for obstacle in OBSTACLES.into_iter().filter(|_| !world.host.has_outage) {
                    self.leave_alone(world.clone(), self.state, obstacle, &mut Vec::new())?;
                }
                layer.extend((count < disturbances).then_some(world));
            }
            for world in layer {
                self.state = fingerprint(&world);
                self.discover(&world, events::disturbances(self.scenario, &world), &mut queue)?;
            }
        }
        Ok(())
    }

    fn discover(
        &mut self,
        world: &World,
        events: Vec<Event>,
        queue: &mut VecDeque<World>,
    ) -> Verdict {
        for event in events {
            self.path.push(event);
            let (after, _) = event.apply(self.scenario, world)?;
            self.path.pop();
            if after != *world {
                self.origins.entry(fingerprint(&after)).or_insert_with(|| {
                    queue.push_back(after);
                    Some((self.state, event))
                });
            }
        }
        Ok(())
    }

    /// Follows every order of unattended events from `world`, and checks where each one ends.
    fn leave_alone(
        &mut self,
        world: World,
        state: u64,
        obstacle: Option<Obstacle>,
        ancestors: &mut Vec<World>,
    ) -> Verdict {
        if self.finished.contains(&(state, obstacle)) {
            return Ok(());
        }
        if let Some(index) = ancestors.iter().position(|ancestor| *ancestor == world) {
            // Rounds on a dead mail server go on until a person starts it.
            let is_always_down = ancestors[index..]
                .iter()
                .all(|ancestor| !ancestor.host.is_up || ancestor.host.is_neighbor_down());
            let started = self.successors(&world, vec![Event::PersonStartsMailServer])?.pop();
            let Some((event, after)) = started.filter(|_| is_always_down) else {
                return check_ending(self.scenario, &ancestors[index..], obstacle);
            };
            self.path.push(event);
            let after_state = fingerprint(&after);
            self.leave_alone(after, after_state, obstacle, ancestors)?;
            self.path.pop();
            return Ok(());
        }
        let mut successors =
            self.successors(&world, events::unattended(self.scenario, &world, obstacle))?;
        // This is all the help that a node without a restart command gets.
        if successors.is_empty() && !world.host.is_touched {
            successors = self.successors(&world, vec![Event::PersonStartsMailServer])?;
        }
        ancestors.push(world);
        if successors.is_empty() {
            self.path.push(Event::NodeActs(obstacle, None));
            check_ending(self.scenario, &ancestors[ancestors.len() - 1..], obstacle)?;
            self.path.pop();
        }
        for (event, after) in successors {
            self.path.push(event);
            let after_state = fingerprint(&after);
            self.leave_alone(after, after_state, obstacle, ancestors)?;
            self.path.pop();
        }
        ancestors.pop();
        self.finished.insert((state, obstacle));
        Ok(())
    }

    /// The events that change something, with their results.
    fn successors(
        &mut self,
        world: &World,
        events: Vec<Event>,
    ) -> Result<Vec<(Event, World)>, String> {
        let mut successors = Vec::new();
        for event in events {
            self.path.push(event);
            let (after, record) = event.apply(self.scenario, world)?;
            self.path.pop();
            if after != *world || !record.installed.is_empty() {
                successors.push((event, after));
            }
        }
        Ok(successors)
    }

    /// Replays the events that lead to the broken promise.
    fn story(&self) -> String {
        let mut events = self.path.clone();
        let mut state = self.state;
        while let Some((before, event)) = self.origins[&state] {
            events.insert(0, event);
            state = before;
        }
        let mut lines = Vec::new();
        let mut world = World::new(self.scenario);
        for event in events {
            lines.push(format!("  {event:?}"));
            let Ok((after, record)) = event.apply(self.scenario, &world) else { break };
            lines.extend(record.installed.iter().map(|files| format!("    installs {files:?}")));
            world = after;
        }
        format!("{}\nending with {:?}\nand {:?}", lines.join("\n"), world.host, world.observer)
    }
}
