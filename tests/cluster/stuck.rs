//! A member that cannot apply a committed change.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;

use crate::fixture::machines::Machines;
use crate::fixture::{eventually, fails, succeeds};

#[test]
fn stuck_leader_does_not_block_the_cluster() {
    let machines = Machines::cluster(3);
    let stuck = machines.leader();
    let repository = machines.all[stuck].root().join("var/ecconfigd/repo/default");
    let lock = repository.join("refs/heads/boot.lock");
    fs::write(&lock, "").unwrap();
    let other = machines.follower();
    succeeds(machines.push(other, "default", "some.conf", "committed\n"));
    eventually("another member is the leader", || machines.leader() != stuck);
    succeeds(machines.push(other, "default", "some.conf", "committed by the others\n"));

    fs::remove_file(lock).unwrap();
    eventually("the member has caught up", || {
        let reply = machines.curl(stuck, "/config/default/boot/some.conf").send();
        reply.text() == "committed by the others\n"
    });
    machines.assert_same("default");
}

/// A follower that cannot apply a change because of a lock file.
fn stuck_follower(machines: &Machines) -> (usize, PathBuf) {
    let stuck = machines.follower();
    let repository = machines.all[stuck].root().join("var/ecconfigd/repo/default");
    let lock = repository.join("refs/heads/boot.lock");
    fs::write(&lock, "").unwrap();
    succeeds(machines.push(machines.leader(), "default", "some.conf", "committed\n"));
    machines.all[stuck].running().wait_for_log("cannot apply a committed change on this host");
    (stuck, lock)
}

#[test]
fn stuck_member_stops_promptly_during_a_reload() {
    let mut machines = Machines::cluster(3);
    let (stuck, lock) = stuck_follower(&machines);
    let server = machines.all[stuck].running();
    server.signal(Signal::SIGHUP);
    server.wait_for_log("received SIGHUP, reloading");
    let started = Instant::now();
    machines.stop(stuck);
    assert!(started.elapsed() < Duration::from_secs(15), "{:?}", started.elapsed());
    fs::remove_file(lock).unwrap();
    machines.start(stuck);
    assert_eq!(machines.read(stuck, "default/boot/some.conf"), "committed\n");
    machines.assert_same("default");
}

#[test]
#[ignore = "slow: run by .ci/run"]
fn stuck_member_names_its_own_problem_and_not_the_quorum() {
    let machines = Machines::cluster(3);
    let (stuck, _lock) = stuck_follower(&machines);
    let printed = fails(machines.ecconfigd(stuck, &["users", "delete", "ecuser"]));
    assert!(printed.contains("this server is impaired, so nothing was changed"), "{printed}");
    assert!(!printed.contains("quorum"), "{printed}");
}

#[test]
fn stuck_member_completes_a_reload() {
    let machines = Machines::cluster(3);
    let (stuck, lock) = stuck_follower(&machines);
    let server = machines.all[stuck].running();
    server.signal(Signal::SIGHUP);
    server.wait_for_log("reloaded the certificate and the repositories");
    fs::remove_file(lock).unwrap();
    assert_eq!(machines.read(stuck, "default/boot/some.conf"), "committed\n");
    machines.assert_same("default");
}

/// Only the stopped member has the objects.
#[test]
fn missing_objects_are_requested_until_a_member_returns() {
    let mut machines = Machines::cluster(2);
    succeeds(machines.push(0, "default", "some.conf", "x\n"));
    machines.read(1, "default/boot/some.conf");
    machines.stop(0);
    machines.stop(1);
    let state = machines.all[1].root().join("var/ecconfigd");
    fs::remove_dir_all(state.join("repo/default")).unwrap();
    machines.start(1);
    let member = machines.all[1].running();
    member.wait_for_log("cannot repair the repository of subcluster default");
    member.wait_for_log("or start the other members");
    machines.start(0);
    eventually("the repository is repaired", || {
        machines.curl(1, "/config/default/boot/some.conf?consistent").send().status == 200
    });
    assert_eq!(machines.read(1, "default/boot/some.conf"), "x\n");
    machines.all[1].running().wait_for_log("has been repaired with objects from m0");
    machines.assert_same("default");
}

#[test]
fn member_is_not_removed_if_commits_would_depend_on_a_stuck_one() {
    let machines = Machines::cluster(3);
    let (stuck, _lock) = stuck_follower(&machines);
    eventually("it is stuck", || {
        machines.curl(stuck, "/readyz").send().text().starts_with("stuck")
    });
    let leader = machines.leader();
    let remove = |number: usize| {
        machines.ecconfigd(leader, &["members", "remove", &machines.all[number].name])
    };
    let output = fails(remove(3 - leader - stuck));
    assert!(output.contains("able to write"), "{output}");
    succeeds(remove(stuck));
}
