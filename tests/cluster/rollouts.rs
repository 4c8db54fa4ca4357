//! Rollouts continue when members fail.

use crate::fixture::{eventually, succeeds};
use crate::machines::Machines;

const NODES: usize = 8;

/// A simulated node that installs every commit except one.
struct Node {
    name: String,
    current: String,
    rejects: Option<String>,
}

impl Node {
    /// Reports its current commit to a member, and installs the commit in the response.
    fn poll(&mut self, machines: &Machines, member: usize) {
        let Self { name, current, rejects } = self;
        let mut query =
            format!("name=default&node={name}&commit={current}&rollouts={name}&reload=ok");
        if let Some(rejected) = rejects {
            query += &format!("&refused={rejected}&error=line%201");
        }
        let reply = machines.curl(member, &format!("/subclusters?{query}")).method("POST");
        let heads = reply.json();
        let commit = heads[0]["commit"].as_str().unwrap();
        if rejects.as_deref() != Some(commit) {
            self.current = commit.to_owned();
        }
    }
}

/// Starts three members with a rollout policy, and nodes on the current revision.
fn start_cluster(rollout: &str) -> (Machines, Vec<Node>) {
    let machines = Machines::cluster(3);
    let settings = format!(
        "rollout {{ waves = ( \"canary\" \"50%\" ) {rollout} }}\ngroup \"canary\" {{ nodes = ( \"mta0\" ) }}\n"
    );
    succeeds(machines.push(0, "global", "ecconfigd.conf", &settings));
    let current = machines.git(0).clone_of("default").rev("HEAD");
    let node =
        |number| Node { name: format!("mta{number}"), current: current.clone(), rejects: None };
    let mut nodes: Vec<Node> = (0..NODES).map(node).collect();
    nodes.iter_mut().enumerate().for_each(|(number, node)| node.poll(&machines, number % 3));
    (machines, nodes)
}

#[test]
fn rollout_continues_after_losing_the_leader() {
    let (mut machines, mut nodes) = start_cluster("bake = 0 at_once = 1");
    succeeds(machines.push(0, "default", "default/a.conf", "# a\n"));
    let new = machines.git(0).clone_of("default").rev("HEAD");
    let count = |nodes: &[Node]| nodes.iter().filter(|node| node.current == new).count();
    let mut counts = vec![0];
    let mut poll = |nodes: &mut [Node], machines: &Machines, members: &[usize]| {
        for (number, node) in nodes.iter_mut().enumerate() {
            node.poll(machines, members[number % members.len()]);
        }
        counts.push(count(nodes));
    };
    eventually("the second wave has begun", || {
        poll(&mut nodes, &machines, &[0, 1, 2]);
        count(&nodes) >= 3
    });
    let leader = machines.leader();
    machines.kill(leader);
    let others: Vec<usize> = (0..3).filter(|member| *member != leader).collect();
    eventually("all nodes have the revision", || {
        poll(&mut nodes, &machines, &others);
        count(&nodes) == NODES
    });
    let state = || machines.curl(others[0], "/subclusters/default/rollout").send().json();
    eventually("the rollout is complete", || {
        // A node reports a revision with its next poll.
        poll(&mut nodes, &machines, &others);
        state()["state"] == "complete"
    });
    let grows_by_at_most_one = |pair: &[usize]| pair[0] <= pair[1] && pair[1] <= pair[0] + 1;
    assert!(counts.windows(2).all(grows_by_at_most_one), "{counts:?}");
    machines.start(leader);
    machines.assert_same("default");
}

#[test]
fn wave_does_not_complete_while_node_reports_are_unreachable() {
    let (mut machines, mut nodes) = start_cluster("bake = 3600");
    let member = machines.follower();
    succeeds(machines.push(member, "default", "default/a.conf", "# a\n"));
    let new = machines.git(member).clone_of("default").rev("HEAD");
    eventually("the first wave has the revision", || {
        nodes.iter_mut().for_each(|node| node.poll(&machines, member));
        nodes[0].current == new
    });
    nodes.iter_mut().for_each(|node| node.poll(&machines, member));
    machines.kill(member);
    let other = machines.leader();
    let state = || machines.curl(other, "/subclusters/default/rollout").send().json();
    // Only one of the eight nodes polls again. Its confirmation says nothing about the others.
    for _ in 0..5 {
        nodes[0].poll(&machines, other);
        assert_eq!(
            (state()["state"].as_str(), state()["wave"].as_u64()),
            (Some("running"), Some(1))
        );
    }
}

#[test]
fn no_member_offers_a_failed_revision_to_a_node() {
    let (machines, mut nodes) = start_cluster("bake = 0");
    let old = nodes[0].current.clone();
    succeeds(machines.push(1, "default", "default/a.conf", "# a\n"));
    let new = machines.git(1).clone_of("default").rev("HEAD");
    nodes[0].rejects = Some(new.clone());
    let state = |member| machines.curl(member, "/subclusters/default/rollout").send().json();
    eventually("the rollout stops", || {
        nodes.iter_mut().enumerate().for_each(|(number, node)| node.poll(&machines, number % 3));
        (0..3).all(|member| state(member)["state"] == "stopped")
    });
    assert_eq!(state(2)["reason"], "mta0: line 1");
    nodes.iter_mut().enumerate().for_each(|(number, node)| node.poll(&machines, (number + 1) % 3));
    assert!(nodes.iter().all(|node| node.current == old));
    assert_eq!(
        machines.git(2).clone_of("default").rev("HEAD"),
        new,
        "administrators still see the revision"
    );
}
