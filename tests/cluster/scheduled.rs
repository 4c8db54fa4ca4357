//! Scheduled changes in a cluster.

use std::thread::sleep;
use std::time::Duration;

use ecconfigd_base::time::{format_utc, unix_now};

use crate::fixture::machines::Machines;
use crate::fixture::{eventually, succeeds};

const CHANGES: i64 = 4;

#[test]
fn each_change_is_deployed_once_although_the_leader_is_killed() {
    let mut machines = Machines::cluster(3);
    let leader = machines.leader();
    let follower = machines.follower();
    let clone = machines.git(follower).clone_of("default");
    let first = unix_now() + 12;
    let base = clone.rev("HEAD");
    // They are due before, at and after the kill. The last one is cancelled.
    for number in 0..=CHANGES {
        succeeds(clone.git(&["reset", "--hard", &base]));
        clone.write(&format!("{number}.txt"), "scheduled\n");
        clone.commit(&format!("Change {number}"));
        let at = format!("at={}", format_utc("%FT%TZ", first + number));
        let refspec = format!("HEAD:refs/heads/proposals/c{number}");
        succeeds(clone.git(&["push", "-o", &at, "origin", &refspec]));
    }
    let cancel = machines.curl(leader, &format!("/subclusters/default/proposals/c{CHANGES}"));
    assert_eq!(cancel.args(["-X", "DELETE"]).send().status, 200);
    let revision = |machines: &Machines| {
        machines.curl(follower, "/subclusters/default").send().json()["revision"].clone()
    };
    assert_eq!(revision(&machines), 1);
    while unix_now() < first + 1 {
        sleep(Duration::from_millis(20));
    }
    machines.kill(leader);
    eventually("the changes are deployed", || revision(&machines) == 1 + CHANGES);

    machines.start(leader);
    machines.catch_up(leader);
    let left = machines.all[leader].running().scheduled();
    assert_eq!(left.len(), 1, "{left:?}");
    assert_eq!(left[0]["schedule"]["cancelled"]["reason"], "requested by admin");
    for number in 0..CHANGES {
        assert_eq!(machines.read(leader, &format!("default/boot/{number}.txt")), "scheduled\n");
    }
    assert_eq!(revision(&machines), 1 + CHANGES);
    machines.assert_same("default");
}
