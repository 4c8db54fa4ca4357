//! The latency of `GET /nodes` with many nodes. For meaningful figures, run
//! `cargo test --release --test cluster many_nodes -- --ignored --nocapture`.

use std::fs;
use std::time::{Duration, Instant, UNIX_EPOCH};

use serde_json::Value;

use crate::fixture::machines::Machines;
use crate::fixture::{Report, eventually};

const NODES: usize = 3000;
/// The documented limit. Debug builds are about twenty times slower.
const LIMIT: Duration = Duration::from_millis(if cfg!(debug_assertions) { 4000 } else { 100 });

#[test]
#[ignore = "long: run by .ci/extended"]
fn three_thousand_nodes_are_listed_within_the_limit() {
    let mut machines = Machines::cluster(3);
    let clone = machines.git(0).clone_of("default");
    let commits = [clone.rev("HEAD"), clone.push_file("a.conf", "a\n")];
    // Every node has reported to every member.
    for member in 0..3 {
        machines.stop(member);
        let reports = (0..NODES).map(|node| report(node, member, &commits[(node + member) % 2]));
        let file = machines.all[member].root().join("var/ecconfigd/nodes");
        fs::write(file, Value::from_iter(reports).to_string()).unwrap();
        machines.start(member);
    }
    machines.wait_for_members(0..3);
    let mut times: Vec<Duration> = (0..9)
        .map(|round| {
            let started = Instant::now();
            let mut reply = None;
            // A member that takes longer than a second counts as unreachable. The measured time includes retries.
            eventually("all members respond", || {
                let reply = reply.insert(machines.curl(round % 3, "/nodes").send());
                reply.header("x-silent-members").is_none()
            });
            let time = started.elapsed();
            let reply = reply.unwrap();
            assert_eq!(reply.json().as_array().unwrap().len(), NODES);
            time
        })
        .collect();
    times.sort();
    println!("{NODES} nodes are listed in {:?}, at most {:?}", times[4], times[8]);
    assert!(times[4] < LIMIT, "{times:?}");
}

fn report(node: usize, member: usize, commit: &str) -> Value {
    let seen = UNIX_EPOCH.elapsed().unwrap().as_millis() as u64 - 1000 * member as u64;
    let mut report = Report::of(&format!("mta{node}.example.com")).running(commit, commit);
    for time in ["seen", "since", "own_since", "global_since"] {
        report = report.with(time, seen);
    }
    report.with("from", format!("192.0.2.{}", node % 250)).0
}
