//! `GET /nodes` includes the node reports of all members.

use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::fixture::machines::Machines;
use crate::fixture::{Report, eventually};

#[test]
fn each_member_lists_all_nodes_and_the_unreachable_members() {
    let mut machines = Machines::cluster(3);
    let first = machines.git(0).clone_of("default").rev("HEAD");
    for number in 0..3 {
        report(&machines, number, &format!("mta{number}"), &first);
    }
    for number in 0..3 {
        let reply = machines.curl(number, "/nodes").send();
        assert_eq!(names(&reply.json()), ["mta0", "mta1", "mta2"], "at {number}");
        assert_eq!(reply.header("x-silent-members"), None);
        let local = machines.curl(number, "/nodes?local").send().json();
        assert_eq!(names(&local), [format!("mta{number}")], "local to {number}");
    }
    machines.kill(2);
    let reply = machines.curl(0, "/nodes").send();
    assert_eq!(names(&reply.json()), ["mta0", "mta1"]);
    assert_eq!(reply.header("x-silent-members"), Some("m2"));
    // The killed member's node fails over to another member.
    report(&machines, 1, "mta2", &first);
    assert_eq!(names(&machines.curl(0, "/nodes").send().json()), ["mta0", "mta1", "mta2"]);
}

#[test]
fn query_to_a_hung_member_times_out_after_a_second() {
    let machines = Machines::cluster(2);
    machines.all[1].running().signal(Signal::SIGSTOP);
    let started = Instant::now();
    let reply = machines.curl(0, "/nodes").send();
    let time = started.elapsed();
    machines.all[1].running().signal(Signal::SIGCONT);
    assert_eq!(reply.header("x-silent-members"), Some("m1"));
    assert!(time < Duration::from_secs(3), "{time:?}");
    eventually("the member responds again", || {
        machines.curl(0, "/nodes").send().header("x-silent-members").is_none()
    });
}

#[test]
fn latest_report_wins_regardless_of_the_member() {
    let machines = Machines::cluster(2);
    let clone = machines.git(0).clone_of("default");
    let first = clone.rev("HEAD");
    let second = clone.push_file("a.conf", "a\n");
    // All reports arrive within one second, as they do during an update.
    for (member, commit) in [(0, &first), (1, &second), (0, &first), (1, &second)] {
        report(&machines, member, "mta", commit);
        for queried in 0..2 {
            let nodes = machines.curl(queried, "/nodes").send().json();
            assert_eq!(nodes.as_array().unwrap().len(), 1, "{nodes}");
            assert_eq!(nodes[0]["commit"], json!(commit), "at {queried}");
        }
    }
}

fn report(machines: &Machines, member: usize, node: &str, commit: &str) {
    let report = Report::of(node).running(commit, Report::UNKNOWN);
    assert_eq!(machines.curl(member, Report::POLL).json("POST", report).status, 200);
}

fn names(nodes: &Value) -> Vec<&str> {
    nodes.as_array().unwrap().iter().map(|node| node["node"].as_str().unwrap()).collect()
}
