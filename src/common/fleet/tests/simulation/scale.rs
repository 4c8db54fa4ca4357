//! Measures a planning step in a large fleet. The target is 50 ms of CPU time.

use std::time::Duration;

use ecconfigd_api::{AgentReport, HandledAssignment, NodeHealth, UpdateMethod};
use ecconfigd_fleet::rollout::NodeObservation;

use super::history::CommitGraph;
use super::scenario::{Edit, Impact, Policy, REPOSITORIES};
use super::servers::{Servers, timestamp};
use super::{Millis, SECOND};

const NODES: usize = if cfg!(debug_assertions) { 1000 } else { 100_000 };

#[test]
#[ignore = "a measurement; run `.ci/extended simulation`"]
fn duration_of_a_planning_step() {
    let waves = [&[][..], &["canary", "10%"], &[], &[]];
    let (mut history, heads) =
        CommitGraph::new(Policy { waves, at_once: NODES / 10, bake: 10, ..Policy::NO_ROLLOUTS });
    let mut servers = Servers::new(&history, heads);
    let commit = history.edit(heads[1], Edit::File { file: 0, effect: Impact::Good, every: 1 });
    let mut steps = Vec::new();
    let mut statuses = Vec::new();
    let mut writes = 0;
    for now in (0..).map(|round| (1000 + 2 * round) * SECOND) {
        report_success(&mut servers, &history, now);
        let step = servers.with_planner(&history, now, |planner, input| {
            timed(&mut steps, || planner.step(input))
        });
        let changes = step.unwrap().changes;
        writes += usize::from(!changes.is_empty());
        servers.append(&history, |view| {
            view.states.extend(changes);
            view.heads[1] = commit;
        });
        servers.with_planner(&history, now, |planner, input| {
            timed(&mut statuses, || planner.status(input, REPOSITORIES[1]))
        });
        if servers.view.state(1).stable().is_some_and(|stable| stable.own.commit == commit) {
            break;
        }
        assert!(steps.len() < 200, "the rollout does not complete");
    }
    println!("{NODES} nodes in one subcluster, {writes} writes");
    for (name, mut times) in [("planning step", steps), ("status", statuses)] {
        times.sort();
        println!(
            "{name}: median {:.1?}, maximum {:.1?}",
            times[times.len() / 2],
            times[times.len() - 1]
        );
    }
}

fn timed<T>(times: &mut Vec<Duration>, work: impl FnOnce() -> T) -> T {
    let start = cpu_time();
    let result = work();
    times.push(cpu_time() - start);
    result
}

/// The CPU time of this thread, which other processes do not inflate.
fn cpu_time() -> Duration {
    // The kernel brings the counter up to date when the thread yields.
    std::thread::yield_now();
    let counters = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap();
    Duration::from_nanos(counters.split(' ').next().unwrap().parse().unwrap())
}

/// Every node reports that it runs its assignment.
fn report_success(servers: &mut Servers, history: &CommitGraph, now: Millis) {
    for index in 0..NODES {
        let node = format!("{}-{index}.example.com", if index < 10 { "canary" } else { "mta" });
        let assignment = servers.view.assignment(history, 1, &node);
        let epoch = assignment.epoch;
        let generation = assignment.generation;
        let release = assignment.release.id();
        let agent = AgentReport {
            handled: Some(HandledAssignment { epoch, generation, release, obstacle: None }),
            current: release,
            loaded: Some(release),
            health: NodeHealth::Healthy,
            was_unhealthy: false,
            is_manager: false,
            failed: None,
            has_mail_server: true,
            updates: UpdateMethod::Watch,
        };
        servers.leader.as_mut().unwrap().nodes.record(NodeObservation {
            node,
            subcluster: REPOSITORIES[1].to_owned(),
            seen: timestamp(now),
            has_key: true,
            fetched: None,
            agent,
            needs_restart: false,
            error: None,
            failure: None,
            traffic: None,
        });
    }
}
