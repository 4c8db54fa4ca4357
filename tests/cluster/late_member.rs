//! A member that joins under load.

use std::fmt::Write;
use std::time::{Duration, Instant};

use crate::fixture::machines::Machines;
use crate::fixture::{eventually, run_with_input, scaled, succeeds};
use crate::load::Load;

/// The changes are spread over this many files.
const FILES: usize = 100;
const SUBCLUSTERS: [&str; 3] = ["default", "north", "south"];
/// The number of commits to wait for before and after the join.
const COMMITS: usize = 20;
/// Ten times the duration of a leader change, although none is expected.
const MAX_PAUSE: Duration = Duration::from_secs(30);

#[test]
fn new_member_catches_up_while_clients_commit_and_read() {
    let mut machines = Machines::standalone(4);
    let revisions = scaled(500, 10_000);
    create_history(&machines, revisions);
    for name in &SUBCLUSTERS[1..] {
        assert_eq!(machines.curl(0, &format!("/subclusters/{name}")).method("PUT").status, 201);
    }
    machines.list(&[0, 1, 2]);
    (1..3).for_each(|number| machines.join(number));
    machines.wait_for_members(0..3);

    let load = Load::through(&machines, &[0, 1, 2], &SUBCLUSTERS);
    load.wait_for_commits(COMMITS);
    machines.list(&[0, 1, 2, 3]);
    let from = Instant::now();
    machines.join(3);
    machines.wait_for_members(0..4);
    eventually("the new member has caught up", || {
        machines.curl(3, "/config/default/boot/?consistent").send().status == 200
    });
    let to = Instant::now();
    load.wait_for_commits(COMMITS);
    let report = load.end();
    let meanwhile = report.between(from, to);
    let pause = report.longest_pause((from, to), |_| true);
    println!("{report}");
    println!("joined in {:?}, {meanwhile} commits meanwhile, longest pause {pause:?}", to - from);
    assert!(meanwhile > 0);
    assert!(pause < MAX_PAUSE, "{pause:?}");
    report.assert_nothing_lost(&machines);
    let reply = machines.curl(3, "/config/default/boot/").send();
    let revision: usize = reply.header("x-config-revision").unwrap().parse().unwrap();
    assert!(revision > revisions, "{revision}");
}

/// Adds many revisions to `default` in one push.
fn create_history(machines: &Machines, revisions: usize) {
    let clone = machines.git(0).clone_of("default");
    let mut stream = String::new();
    for number in 0..revisions {
        let from = if number == 0 { "from refs/heads/boot^0\n" } else { "" };
        let when = 1_700_000_000 + number;
        let file = number % FILES;
        let content = format!("# {number}\n");
        write!(
            stream,
            "commit refs/heads/boot\ncommitter Editor <editor@example.com> {when} +0000\ndata 0\n{from}\
             M 644 inline default/{file}.conf\ndata {}\n{content}\n",
            content.len(),
        )
        .unwrap();
    }
    let mut import = clone.git.command(&clone.path);
    succeeds(run_with_input(import.args(["fast-import", "--quiet"]), &stream));
    succeeds(clone.git(&["push", "--quiet"]));
}
