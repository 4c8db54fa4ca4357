//! Deleting and undeleting subclusters.

use crate::fixture::machines::Machines;
use crate::fixture::{eventually, succeeds};

#[test]
fn delete_and_undelete_take_effect_on_every_member() {
    let mut machines = Machines::cluster(3);
    let stopped = machines.follower();
    let here = (stopped + 1) % 3;
    let other = (stopped + 2) % 3;
    assert_eq!(machines.curl(here, "/subclusters/west").method("PUT").status, 201);
    machines.kill(stopped);
    // Too large for a log entry, so the stopped member must fetch the pack later.
    let numbers =
        (1..9000_u64).map(|n| format!("{:016x}\n", n.wrapping_mul(0x9e37_79b9_7f4a_7c15)));
    let large: String = numbers.collect();
    succeeds(machines.push(here, "west", "large.conf", &large));
    let deleted = machines.curl(other, "/subclusters/west").method("DELETE");
    assert_eq!((deleted.status, deleted.text().trim()), (200, "{\"days_kept\":30}"));
    let status =
        |machines: &Machines, number, path: &str| machines.curl(number, path).send().status;
    eventually("the subcluster is deleted", || status(&machines, here, "/subclusters/west") == 404);

    machines.start(stopped);
    eventually("the restarted member has caught up", || {
        status(&machines, stopped, "/config/default/boot/?consistent") == 200
    });
    assert_eq!(status(&machines, stopped, "/subclusters/west"), 404);
    assert_eq!(machines.curl(stopped, "/subclusters/west/undelete").method("PUT").status, 201);
    for number in 0..3 {
        eventually("the subcluster is restored", || {
            status(&machines, number, "/subclusters/west") == 200
        });
        assert_eq!(machines.read(number, "west/boot/large.conf"), large);
    }
    machines.assert_same("west");
    succeeds(machines.push(other, "west", "large.conf", "small\n"));
}

#[test]
fn new_member_receives_the_deleted_subclusters_and_the_audit_log() {
    let mut machines = Machines::standalone(2);
    assert_eq!(machines.curl(0, "/subclusters/west").method("PUT").status, 201);
    succeeds(machines.push(0, "west", "notes.txt", "last\n"));
    assert_eq!(machines.curl(0, "/subclusters/west").method("DELETE").status, 200);
    machines.list(&[0, 1]);
    machines.join(1);
    machines.wait_for_members(0..2);
    for dir in ["removed", "audit"] {
        std::fs::remove_dir_all(machines.all[0].running().state(dir)).unwrap();
    }

    assert_eq!(machines.curl(0, "/subclusters/west/undelete").method("PUT").status, 201);
    assert_eq!(machines.read(1, "west/boot/notes.txt"), "last\n");
    machines.catch_up(1);
    let page = machines.curl(0, "/audit?subcluster=west").send().json();
    assert_eq!(page["records"].as_array().unwrap().len(), 4, "{page}");
    assert_eq!(page["warnings"], serde_json::json!([]));
}

#[test]
fn member_catches_up_after_losing_a_repository_that_was_deleted_since() {
    let mut machines = Machines::cluster(3);
    let leader = machines.leader();
    let member = machines.follower();
    assert_eq!(machines.curl(leader, "/subclusters/west").method("PUT").status, 201);
    machines.catch_up(member);
    machines.stop(member);
    std::fs::remove_dir_all(machines.all[member].root().join("var/ecconfigd/repo/west")).unwrap();
    succeeds(machines.push(leader, "west", "notes.txt", "last\n"));
    assert_eq!(machines.curl(leader, "/subclusters/west").method("DELETE").status, 200);

    machines.start(member);
    machines.catch_up(member);
    assert_eq!(machines.curl(member, "/subclusters/west").send().status, 404);
}
