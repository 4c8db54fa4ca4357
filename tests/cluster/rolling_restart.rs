//! Rolling restarts under load.

use std::time::{Duration, Instant};

use crate::fixture::machines::Machines;
use crate::fixture::{eventually, scaled};
use crate::load::{Load, LoadReport};

const SUBCLUSTERS: [&str; 4] = ["default", "north", "south", "west"];
/// Ten times the duration of a leader change.
const MAX_PAUSE: Duration = Duration::from_secs(30);

#[test]
fn rolling_restart_of_three_members_under_load() {
    rolling_restart(3);
}

#[test]
#[ignore = "long: run by .ci/extended"]
fn rolling_restart_of_five_members_under_load() {
    rolling_restart(5);
}

fn rolling_restart(count: usize) {
    let mut machines = Machines::cluster(count);
    for name in &SUBCLUSTERS[1..] {
        assert_eq!(machines.curl(0, &format!("/subclusters/{name}")).method("PUT").status, 201);
    }
    let mut remaining: Vec<usize> = (0..count).collect();
    let load = Load::through(&machines, &remaining, &SUBCLUSTERS);
    let commits_between = scaled(12, 40);
    let mut restarts = Vec::new();
    while !remaining.is_empty() {
        load.wait_for_commits(commits_between);
        let leader = machines.leader();
        let next = remaining.iter().position(|number| *number == leader).unwrap_or_default();
        restarts.push(Restart::of(&mut machines, &load, remaining.remove(next), leader));
    }
    load.wait_for_commits(commits_between);
    let report = load.end();
    println!("{report}");
    for restart in &restarts {
        restart.report(&report);
    }
    report.assert_nothing_lost(&machines);
}

/// The timing of one member's restart.
struct Restart {
    number: usize,
    was_leader: bool,
    from: Instant,
    stopped: Instant,
    to: Instant,
}

impl Restart {
    /// Asserts that a leader transfers leadership, and that restarting a follower causes no election.
    #[track_caller]
    fn of(machines: &mut Machines, load: &Load, number: usize, leader: usize) -> Self {
        let from = Instant::now();
        let stopped = load.without(number, || {
            machines.stop(number);
            let stopped = Instant::now();
            machines.start(number);
            stopped
        });
        let other = (number + 1) % machines.all.len();
        eventually("all members respond", || {
            machines.ecconfigd(other, &["members"]).status.success()
        });
        let to = Instant::now();
        let was_leader = number == leader;
        let expected_leader = if was_leader {
            last_successor(&machines.all[number].log())
        } else {
            machines.all[leader].name.clone()
        };
        assert_eq!(machines.all[machines.leader()].name, expected_leader);
        Self { number, was_leader, from, stopped, to }
    }

    #[track_caller]
    fn report(&self, report: &LoadReport) {
        let Self { number, was_leader, from, stopped, to } = *self;
        let pause = report.longest_pause((from, to), |through| through != number);
        println!(
            "member {number} ({}): stopped in {:?}, back after {:?}, {} commits meanwhile, longest pause \
             through the others {pause:?}",
            if was_leader { "leader" } else { "follower" },
            stopped - from,
            to - from,
            report.between(from, to),
        );
        assert!(pause < MAX_PAUSE, "{pause:?}");
    }
}

/// The member that a leader last transferred leadership to.
#[track_caller]
fn last_successor(log: &str) -> String {
    let last = log.lines().rev().find_map(|line| line.split_once("transferred leadership to "));
    last.expect(log).1.to_owned()
}
