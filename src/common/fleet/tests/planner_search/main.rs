//! A breadth-first search of the planner. It visits every state that a small site can reach with a few changes and a
//! few *disturbances*, such as a hold or an undo, in every order. If one breaks a promise, it prints the shortest
//! sequence of events that leads there.
//!
//! | file | contents |
//! |---|---|
//! | `site` | the subclusters and their settings |
//! | `history` | the changes, what they do to a mail server, and the repositories as the planner reads them |
//! | `node` | a node that keeps the promises of `docs/nodes.md` |
//! | `world` | the servers and the nodes together, and what an event does to them |
//! | `events` | what can happen next |
//! | `promises` | what must hold, in terms of what mail servers load and what users are told |
//!
//! It assumes that nodes have a restart command, that files which fail late do so within the bake time, and that a
//! node which is not silent meets its deadlines. At most one change is faulty. Gates, windows, `at_once` and
//! `max_failed` have unit tests instead.
//!
//! `tests/mutations/run` shows that the search finds known bugs.

mod events;
mod history;
mod node;
mod promises;
mod site;
mod world;

use std::collections::{HashMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};

use events::Event;
use site::{Layout, Site};
use world::World;

const THREE_TOGETHER: &[Layout] = &[Layout::direct(3)];
const TWO_TOGETHER: &[Layout] = &[Layout::direct(2)];
const WAVES: &[Layout] = &[Layout::waves(2)];
const DEFAULT_PLAN: &[Layout] = &[Layout::default_plan(2)];
const DEFAULT_WITH_TIMERS: &[Layout] = &[Layout::default_plan(2).with_timers()];
const OVERRIDE_BY_DEFAULT: &[Layout] = &[Layout::default_plan(3).with_override()];
const TIMERS_TOGETHER: &[Layout] = &[Layout::direct(2).with_timers()];
const TWO_SUBCLUSTERS: &[Layout] = &[Layout::waves(2), Layout::direct(1)];
const OVERRIDE_TOGETHER: &[Layout] = &[Layout::direct(2).with_override()];
const OVERRIDE_IN_WAVES: &[Layout] = &[Layout::waves(3).with_override()];

/// An event, and the index of the step before it.
struct Step {
    event: Event,
    previous: Option<usize>,
}

/// Visits every state with at most this many changes and disturbances, and panics if one breaks a promise.
fn search(layouts: &'static [Layout], changes: usize, disturbances: usize) {
    let site = Site::new(layouts);
    let start = World::new(&site);
    // The fewest disturbances with which each state was reached. With fewer, more can follow.
    let mut visited = HashMap::from([(fingerprint(&start), 0)]);
    let mut steps: Vec<Step> = Vec::new();
    let mut queue = VecDeque::from([(start, 0, None)]);

    while let Some((world, used, previous)) = queue.pop_front() {
        let mut events = events::routine(&site, &world, changes);
        if events.iter().all(|event| matches!(event, Event::Commit(_)))
            && let Err(promise) = promises::check_ending(&site, &world)
        {
            fail(promise, &steps, previous, visited.len());
        }
        let routine = events.len();
        if used < disturbances {
            events.extend(events::disturbances(&site, &world, changes));
        }

        for (index, event) in events.into_iter().enumerate() {
            let used = used + usize::from(index >= routine);
            let result = world.after(&site, event);
            steps.push(Step { event, previous });
            let step = Some(steps.len() - 1);
            let next = result.unwrap_or_else(|promise| fail(promise, &steps, step, visited.len()));
            let fewest = visited.entry(fingerprint(&next)).or_insert(usize::MAX);
            if used < *fewest {
                *fewest = used;
                queue.push_back((next, used, step));
            } else {
                steps.pop();
            }
        }
    }
    let states = visited.len();
    println!("{layouts:?}, {changes} changes, {disturbances} disturbances: {states} states");
}

/// Keeping the states themselves would take gigabytes. A collision is unlikely, and would only skip a state.
fn fingerprint(world: &World) -> u64 {
    let mut hasher = DefaultHasher::new();
    world.hash(&mut hasher);
    hasher.finish()
}

fn fail(promise: &str, steps: &[Step], last: Option<usize>, states: usize) -> ! {
    let path = std::iter::successors(last, |index| steps[*index].previous);
    let mut lines: Vec<String> = path.map(|index| format!("    {}", steps[index].event)).collect();
    lines.reverse();
    panic!("broken promise: {promise} (after {states} states)\n{}", lines.join("\n"));
}

#[test]
fn three_nodes_together() {
    search(THREE_TOGETHER, 2, 0);
}

#[test]
fn two_nodes_together() {
    search(TWO_TOGETHER, 2, 1);
}

#[test]
fn waves() {
    search(WAVES, 2, 1);
}

#[test]
fn default_plan() {
    search(DEFAULT_PLAN, 2, 1);
    search(OVERRIDE_BY_DEFAULT, 1, 1);
}

#[test]
fn timers() {
    search(DEFAULT_WITH_TIMERS, 1, 2);
    search(TIMERS_TOGETHER, 1, 1);
}

#[test]
fn two_subclusters() {
    search(TWO_SUBCLUSTERS, 1, 1);
}

#[test]
fn canary_that_does_not_read_every_file() {
    search(OVERRIDE_IN_WAVES, 1, 1);
}

/// These take minutes, even with optimization.
mod large_scopes {
    use super::*;

    #[test]
    #[ignore = "long"]
    fn three_nodes_together() {
        search(THREE_TOGETHER, 2, 2);
    }

    #[test]
    #[ignore = "long"]
    fn two_nodes_together() {
        search(TWO_TOGETHER, 3, 1);
    }

    #[test]
    #[ignore = "long"]
    fn waves() {
        search(WAVES, 3, 1);
        search(WAVES, 2, 3);
    }

    #[test]
    #[ignore = "long"]
    fn default_plan() {
        search(DEFAULT_PLAN, 3, 1);
        search(DEFAULT_PLAN, 2, 2);
        search(OVERRIDE_BY_DEFAULT, 1, 3);
    }

    #[test]
    #[ignore = "long"]
    fn timers() {
        search(DEFAULT_WITH_TIMERS, 2, 2);
        search(TIMERS_TOGETHER, 2, 1);
    }

    #[test]
    #[ignore = "long"]
    fn two_subclusters() {
        search(TWO_SUBCLUSTERS, 2, 1);
        search(TWO_SUBCLUSTERS, 3, 0);
    }

    #[test]
    #[ignore = "long"]
    fn canary_that_does_not_read_every_file() {
        search(OVERRIDE_TOGETHER, 2, 1);
        search(OVERRIDE_IN_WAVES, 2, 1);
    }
}
