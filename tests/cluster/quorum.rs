//! A cluster with and without a quorum.

use std::time::Duration;

use nix::sys::signal::Signal;

use crate::fixture::machines::Machines;
use crate::fixture::{Options, eventually, fails, shortened, succeeds};

#[test]
fn cluster_survives_losing_its_leader_which_later_catches_up() {
    let mut machines = Machines::cluster_with(3, || Options {
        environment: shortened("LEADER_LEASE", Duration::from_millis(500)),
        ..Options::default()
    });
    let lost = machines.leader();
    machines.kill(lost);
    let survivor = machines.follower();
    let survivor = if survivor == lost { 3 - lost - machines.leader() } else { survivor };
    succeeds(machines.push(survivor, "default", "some.conf", "without the leader\n"));
    machines.start(lost);
    assert_eq!(machines.read(lost, "default/boot/some.conf"), "without the leader\n");
    machines.assert_same("default");
}

#[test]
fn commit_does_not_wait_for_an_unresponsive_leader() {
    let machines = Machines::cluster(3);
    let leader = &machines.all[machines.leader()];
    let follower = machines.follower();
    let clone = machines.git(follower).clone_of("default");
    clone.write("some.conf", "without the leader\n");
    clone.commit("without the leader");
    // Listing the members opens and closes connections too, so only the later lines count.
    let earlier = machines.all[follower].log().len();
    leader.running().signal(Signal::SIGSTOP);
    let pushed = clone.git(&["push"]);
    let log = machines.all[follower].log();
    leader.running().signal(Signal::SIGCONT);
    succeeds(pushed);
    // The commit must not have waited for the slow keep-alive timeout to close the connection.
    let closed = format!("connection to {} was closed: ", leader.name);
    assert!(!log[earlier..].contains(&closed), "{log}");
    machines.assert_same("default");
}

#[test]
fn without_a_quorum_reads_succeed_and_commits_fail() {
    let mut machines = Machines::cluster(3);
    succeeds(machines.push(0, "default", "some.conf", "before\n"));
    machines.read(2, "default/boot/some.conf");
    machines.kill(0);
    machines.kill(1);
    let reply = machines.curl(2, "/config/default/boot/some.conf").send();
    assert_eq!((reply.status, reply.text()), (200, "before\n".into()));
    let output = fails(machines.push(2, "default", "some.conf", "after\n"));
    assert!(
        output.contains("no quorum: cannot reach a majority of the cluster's servers"),
        "{output}"
    );
    let reply = machines.curl(2, "/config/default/boot/some.conf?consistent").send();
    assert_eq!(reply.status, 503, "{reply:?}");
    machines.start(0);
    eventually("commits are accepted again", || {
        machines.push(2, "default", "some.conf", "with a quorum\n").status.success()
    });
}

#[test]
fn members_can_restart_in_any_order_after_a_full_outage() {
    let mut machines = Machines::cluster(3);
    succeeds(machines.push(0, "default", "some.conf", "kept\n"));
    (0..3).for_each(|number| machines.kill(number));
    [2, 0, 1].into_iter().for_each(|number| machines.start(number));
    for number in 0..3 {
        eventually("the member has the acknowledged change", || {
            let reply = machines.curl(number, "/config/default/boot/some.conf?consistent").send();
            reply.status == 200 && reply.text() == "kept\n"
        });
    }
    machines.assert_same("default");
}

#[test]
fn leader_without_a_quorum_reports_no_leader() {
    let mut machines = Machines::cluster(3);
    let leader = machines.leader();
    (0..3).filter(|number| *number != leader).for_each(|number| machines.kill(number));
    let server = machines.all[leader].server.as_mut().unwrap();
    server.wait_for("NO LEADER: commits fail; mail is not affected");
}
