//! Rollouts across members: reports, commands and status requests reach the leader, whichever member that is.

use std::fs;

use ecconfigd_api::{
    AgentReport, Assignment, HandledAssignment, NodeReport, Obstacle, TrafficCounts,
    TrafficInterval, TrafficReport,
};
use serde_json::{Value, json};

use crate::fixture::machines::Machines;
use crate::fixture::{checked_json, eventually, succeeds};

const NODES: usize = 8;
const ROLLOUT: &str = "/subclusters/default/rollout";

/// A simulated node that installs every release except one.
struct Node {
    name: String,
    assignment: Assignment,
    /// The revision of `default` that the node runs.
    revision: u64,
    rejects: Option<u64>,
    traffic: Option<TrafficReport>,
}

fn request_assignment(
    machines: &Machines,
    member: usize,
    node: &str,
    report: Option<NodeReport>,
) -> Option<Assignment> {
    let path = format!("/subclusters?name=default&name=global&rollouts={node}");
    let request = machines.curl(member, &path);
    let reply = match report {
        Some(report) => request.json("POST", json!(report)),
        None => request.send(),
    };
    // The member has no leader.
    if reply.status == 503 {
        return None;
    }
    let heads = reply.json();
    serde_json::from_value(heads[0]["assignment"].clone()).unwrap_or_else(|_| panic!("{heads}"))
}

fn assignment(machines: &Machines, member: usize, node: &str) -> Assignment {
    let mut assignment = None;
    eventually("the member has an assignment", || {
        assignment = request_assignment(machines, member, node, None);
        assignment.is_some()
    });
    assignment.unwrap()
}

impl Node {
    /// Reports on its last assignment to a member, and acts on the one in the response.
    fn poll(&mut self, machines: &Machines, member: usize) {
        let Assignment { epoch, generation, release, stable, retries, bake, .. } = self.assignment;
        let has_failed = self.rejects == Some(release.own.revision);
        let current = if has_failed { stable } else { release }.id();
        let release = release.id();
        let obstacle = has_failed.then_some(Obstacle::Rejected);
        let agent = AgentReport {
            handled: Some(HandledAssignment { epoch, generation, retries, release, obstacle }),
            // Only the rollouts without a bake time are meant to advance.
            healthy_for: bake.saturating_sub(1),
            ..AgentReport::running(current)
        };
        let report = NodeReport {
            node: self.name.clone(),
            subcluster: "default".into(),
            error: has_failed.then(|| "line 1".into()),
            agent,
            traffic: self.traffic.clone().map(Box::new),
            ..NodeReport::default()
        };
        let Some(next) = request_assignment(machines, member, &self.name, Some(report)) else {
            return;
        };
        // A member that is behind must not take the node back.
        if next.generation >= generation {
            let revision =
                Some(next.release.own.revision).filter(|revision| self.rejects != Some(*revision));
            (self.revision, self.assignment) = (revision.unwrap_or(self.revision), next);
        }
    }
}

fn poll_all(nodes: &mut [Node], machines: &Machines, members: &[usize]) {
    nodes
        .iter_mut()
        .zip(members.iter().cycle())
        .for_each(|(node, member)| node.poll(machines, *member));
}

fn status(machines: &Machines, member: usize) -> Value {
    machines.curl(member, ROLLOUT).send().json()
}

/// Starts three members with a rollout policy, and nodes that report to all of them. Returns the next revision number.
fn start_cluster(rollout: &str) -> (Machines, Vec<Node>, u64) {
    let machines = Machines::cluster(3);
    let settings = format!(
        "rollout {{ waves = ( \"canary\" \"50%\" ) {rollout} }}\ngroup \"canary\" {{ nodes = ( \"mta0\" ) }}\n"
    );
    succeeds(machines.push(0, "global", "ecconfigd.conf", &settings));
    let newest = machines.curl(0, "/subclusters/global").send().json()["revision"].clone();
    let current = |member| assignment(&machines, member, "mta0");
    eventually("all members assign the settings", || {
        (0..3).all(|member| current(member).stable.global.revision == newest)
    });
    let assignment = current(0);
    assert!((1..1 << 53).contains(&assignment.epoch), "{assignment:?}");
    assert!((1..3).all(|member| current(member).epoch == assignment.epoch));
    let revision = assignment.release.own.revision;
    let node = |number| Node {
        name: format!("mta{number}"),
        assignment: assignment.clone(),
        revision,
        rejects: None,
        traffic: None,
    };
    let mut nodes: Vec<Node> = (0..NODES).map(node).collect();
    poll_all(&mut nodes, &machines, &[0, 1, 2]);
    (machines, nodes, revision + 1)
}

#[test]
fn rollout_continues_after_losing_the_leader() {
    let (mut machines, mut nodes, new) = start_cluster("bake = 0 at_once = 1");
    let epoch = nodes[0].assignment.epoch;
    succeeds(machines.push(0, "default", "default/a.conf", "# a\n"));
    let mut counts = vec![0];
    let mut poll = |machines: &Machines, members: &[usize]| {
        poll_all(&mut nodes, machines, members);
        counts.push(nodes.iter().filter(|node| node.revision == new).count());
        counts[counts.len() - 1]
    };
    eventually("the second wave has begun", || poll(&machines, &[0, 1, 2]) >= 3);
    let leader = machines.leader();
    machines.kill(leader);
    let others: Vec<usize> = (0..3).filter(|member| *member != leader).collect();
    eventually("the rollout is complete", || {
        poll(&machines, &others) == NODES && status(&machines, others[0])["state"] == "complete"
    });
    let grows_by_at_most_one = |pair: &[usize]| pair[0] <= pair[1] && pair[1] <= pair[0] + 1;
    assert!(counts.windows(2).all(grows_by_at_most_one), "{counts:?}");
    machines.start(leader);
    machines.assert_same("default");
    assert_eq!(assignment(&machines, leader, "mta0").epoch, epoch);
}

#[test]
fn failure_reported_to_a_follower_stops_the_rollout_on_all_members() {
    let (mut machines, mut nodes, new) = start_cluster("bake = 0");
    let leader = machines.leader();
    let follower = machines.follower();
    let absent = 3 - leader - follower;
    succeeds(machines.push(follower, "default", "default/a.conf", "# a\n"));
    nodes[0].rejects = Some(new);
    eventually("the canary is assigned the revision", || {
        assignment(&machines, absent, "mta0").release.own.revision == new
    });
    let outdated = assignment(&machines, absent, "mta0");
    machines.kill(absent);
    eventually("the rollout stops", || {
        nodes[0].poll(&machines, follower);
        status(&machines, follower)["state"] == "stopped"
    });
    assert_eq!(status(&machines, leader)["reason"], "mta0: line 1");
    machines.start(absent);
    machines.catch_up(absent);
    poll_all(&mut nodes, &machines, &[absent, leader, follower]);
    assert!(nodes.iter().all(|node| node.assignment.release.own.revision == new - 1));
    assert!(
        outdated.generation < nodes[0].assignment.generation,
        "nodes can detect a stale member"
    );
    assert_eq!(machines.read(absent, "default/boot/default/a.conf"), "# a\n");
}

#[test]
fn commands_and_status_work_through_a_follower_and_survive_a_restore() {
    let (mut machines, nodes, new) = start_cluster("bake = 3600");
    let follower = machines.follower();
    succeeds(machines.push(follower, "default", "default/a.conf", "# a\n"));
    assert_eq!(status(&machines, follower)["revision"], new);
    eventually("the leader knows the nodes of all members", || {
        let shown = status(&machines, follower);
        let pending = |wave: usize| shown["plan"][wave]["pending"]["count"].as_u64().unwrap_or(0);
        shown["waiting"]["nodes"]["names"] == json!(["mta0"]) && pending(1) + pending(2) == 7
    });
    let release = status(&machines, follower)["release"].clone();
    let release = json!({ "own": release["own"]["commit"], "global": release["global"]["commit"] });
    let send = |body: Value| machines.curl(follower, ROLLOUT).json("POST", body);
    let stale = nodes[0].assignment.release.id();
    assert_eq!(send(json!({ "command": "abort", "release": stale })).status, 409);
    assert_eq!(send(json!({ "command": "hold", "node": "mta1" })).status, 200);
    assert!(assignment(&machines, follower, "mta1").is_held);
    assert_eq!(send(json!({ "command": "abort", "release": release })).json()["state"], "stopped");
    assert_eq!(assignment(&machines, follower, "mta0").release.own.revision, new - 1);

    let file = machines.all[follower].root().join("backup.tar").to_str().unwrap().to_owned();
    succeeds(machines.ecconfigd(follower, &["backup", &file]));
    (0..3).for_each(|member| machines.kill(member));
    fs::remove_dir_all(machines.all[follower].root().join("var/ecconfigd")).unwrap();
    succeeds(machines.ecconfigd(follower, &["restore", "--force-new-cluster", &file]));
    machines.start(follower);
    assert_eq!(status(&machines, follower)["reason"], "aborted by admin");
    let restored = assignment(&machines, follower, "mta1");
    assert!(restored.is_held);
    assert_ne!(restored.epoch, nodes[1].assignment.epoch);
}

/// Five minutes with ten messages per second. The last minute has this percentage of deferrals.
fn traffic(deferred: u64) -> TrafficReport {
    let interval = |to: u32| {
        let deferred = if to < 60 { deferred } else { 0 };
        let none = Some(0);
        let received = Some(100);
        let delivered = Some(100 - deferred);
        let deferred = Some(deferred);
        let counts = TrafficCounts { received, rejected: none, delivered, deferred, failed: none };
        TrafficInterval { from: to + 10, to, counts, queue: None }
    };
    let intervals = (0..300).step_by(10).rev().map(interval).collect();
    TrafficReport { intervals, loaded: (deferred > 0).then_some(60), ..TrafficReport::default() }
}

#[test]
fn verdict_of_gates_and_time_series_survive_the_leader() {
    let (mut machines, mut nodes, new) = start_cluster("bake = 60 gates = report");
    let settings = machines.read(0, "global/boot/ecconfigd.conf");
    let receiver = "mail { to = ( \"postmaster@example.com\" ) server = \"127.0.0.1:1\" events = ( gate_warning ) }";
    succeeds(machines.push(0, "global", "ecconfigd.conf", &format!("{settings}{receiver}\n")));
    succeeds(machines.push(0, "default", "default/a.conf", "# a\n"));
    let leader = machines.leader();
    let follower = machines.follower();
    eventually("the gates fail", || {
        let deferred = |node: &Node| if node.revision == new { 50 } else { 0 };
        nodes.iter_mut().for_each(|node| node.traffic = Some(traffic(deferred(node))));
        poll_all(&mut nodes, &machines, &[0, 1, 2]);
        status(&machines, follower)["gates"][0]["verdict"] == "failed"
    });
    let shown = checked_json("eccfg rollout status", &status(&machines, follower).to_string());
    assert_eq!(shown["state"], "running");
    let release = nodes[0].assignment.release.id();
    let abort = json!({ "command": "abort", "release": release });
    assert_eq!(machines.curl(follower, ROLLOUT).json("POST", abort).status, 200);

    let get = |machines: &Machines, member, path: &str| machines.curl(member, path).send().text();
    let figures = "deferred: 50.0 % on 1 updated node, 0.0 % on";
    let series = format!("{ROLLOUT}/traffic?revision={new}");
    eventually("the notification and the final series are stored", || {
        get(&machines, follower, "/console/notifications").contains(figures)
            && get(&machines, follower, &series).contains(r#""deferred":25"#)
    });
    assert!(machines.all[leader].log().contains(&format!("wave 1 (report only): {figures}")));
    let points = get(&machines, follower, &series);
    checked_json("GET /subclusters/NAME/rollout/traffic", &points);
    machines.kill(leader);
    machines.start(leader);
    machines.catch_up(leader);
    assert_eq!(get(&machines, leader, &format!("{ROLLOUT}/traffic")), points);
    assert_eq!(get(&machines, leader, &format!("{ROLLOUT}/traffic?revision=99")).trim(), "[]");
    assert_eq!(machines.curl(leader, &format!("{ROLLOUT}/traffic?started=x")).send().status, 400);
    let history = get(&machines, leader, &format!("{ROLLOUT}/history"));
    assert_eq!(checked_json("eccfg rollout history", &history)[0]["gates"], shown["gates"][0]);
    assert!(get(&machines, leader, "/console/rollout?s=default").contains(figures));
}

#[test]
fn member_without_a_leader_assigns_only_the_stable_release_to_new_nodes() {
    let (mut machines, mut nodes, new) = start_cluster("bake = 3600");
    succeeds(machines.push(0, "default", "default/a.conf", "# a\n"));
    eventually("the canary runs the revision", || {
        nodes[0].poll(&machines, 0);
        nodes[0].revision == new
    });
    machines.kill(1);
    machines.kill(2);
    let poll = |query: &str| {
        machines.curl(0, &format!("/subclusters?name=default&name=global&{query}")).send().status
    };
    eventually("the canary is rejected", || poll("rollouts=mta0") == 503);
    assert_eq!(poll("rollouts=mta1"), 503);
    assert_eq!(assignment(&machines, 0, "mta0&stable").release.own.revision, new - 1);
}
