//! CONFLICT and overrides apply on all members.

use crate::fixture::machines::Machines;
use crate::fixture::{eventually, fails, succeeds};

#[test]
fn conflict_applies_on_every_member_to_one_subcluster_only() {
    let machines = Machines::cluster(3);
    assert_eq!(machines.curl(1, "/subclusters/default/conflict").method("PUT").status, 200);
    machines.curl(2, "/subclusters?consistent").send();
    assert!(
        fails(machines.git(2).run(&["ls-remote", &machines.git(2).url("default")]))
            .contains("CONFLICT")
    );
    succeeds(machines.push(2, "global", "some.conf", "x\n"));
    assert_eq!(machines.curl(2, "/subclusters/default/conflict").method("DELETE").status, 200);
    machines.catch_up(0);
    succeeds(machines.push(0, "default", "some.conf", "x\n"));
}

#[test]
fn pinned_subcluster_accepts_commits_only_through_its_member() {
    let mut machines = Machines::cluster(3);
    let pinned = machines.follower();
    let name = machines.all[pinned].name.clone();
    let body = format!(r#"{{"node":"{name}"}}"#);
    let other = (pinned + 1) % 3;
    assert_eq!(
        machines.curl(other, "/subclusters/default/override").json("PUT", &body).status,
        200
    );
    succeeds(machines.push(other, "default", "some.conf", "while it is up\n"));

    machines.kill(pinned);
    let output = fails(machines.push(other, "default", "some.conf", "while it is down\n"));
    assert!(output.contains(&format!("is pinned to {name}, which is unreachable")), "{output}");
    succeeds(machines.push(other, "global", "some.conf", "another subcluster\n"));

    machines.start(pinned);
    eventually("the pinned member accepts commits again", || {
        machines.push(other, "default", "some.conf", "after its restart\n").status.success()
    });
    let reply = machines.curl(other, "/subclusters/default/override").json("DELETE", &body);
    assert_eq!(reply.status, 200);
    eventually("the named member is the leader", || machines.leader() == pinned);
}

#[test]
fn conflict_is_resolved_only_when_every_member_matches_the_log() {
    let mut machines = Machines::cluster(3);
    succeeds(machines.push(0, "default", "some.conf", "x\n"));
    machines.read(2, "default/boot/some.conf");
    assert_eq!(machines.curl(0, "/subclusters/default/conflict").method("PUT").status, 200);
    machines.all[2].running().bare("default", &["update-ref", "refs/heads/boot", "boot~1"]);
    machines.kill(1);
    let reply = machines.curl(0, "/subclusters/default/conflict").method("DELETE");
    assert_eq!(reply.status, 409, "{reply:?}");
    assert!(
        reply.text().contains("is still in CONFLICT") && reply.text().contains("m1"),
        "{reply:?}"
    );
    machines.start(1);
    eventually("the conflict is resolved", || {
        machines.curl(0, "/subclusters/default/conflict").method("DELETE").status == 200
    });
    machines.assert_same("default");
}

#[test]
fn followers_are_the_reachable_members_except_the_leader() {
    let mut machines = Machines::cluster(3);
    let followers = |machines: &Machines, member: usize| {
        let reply = machines.curl(member, "/subclusters/default/followers").send().json();
        let names = reply["followers"].as_array().unwrap().iter();
        let names: Vec<String> = names.map(|name| name.as_str().unwrap().to_owned()).collect();
        assert_eq!(reply["behind"].as_object().unwrap().len(), names.len());
        names
    };
    let leader = machines.leader();
    let others: Vec<usize> = (0..3).filter(|number| *number != leader).collect();
    let names: Vec<String> = others.iter().map(|n| machines.all[*n].name.clone()).collect();
    assert_eq!(followers(&machines, leader), names);
    machines.kill(others[0]);
    assert_eq!(followers(&machines, others[1]), names[1..]);
}
