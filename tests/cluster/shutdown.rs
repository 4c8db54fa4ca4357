//! Graceful shutdown of members.

use std::thread;
use std::time::Duration;

use nix::sys::signal::Signal;

use crate::fixture::machines::Machines;
use crate::fixture::scale::timeout;
use crate::fixture::{Options, fails, succeeds};

#[test]
fn leader_transfers_leadership_before_it_exits() {
    let mut machines = Machines::cluster(3);
    let leader = machines.leader();
    machines.stop(leader);
    assert!(machines.all[leader].log().contains("transferred leadership to "));
    let next = machines.leader();
    assert_ne!(next, leader);
    succeeds(machines.push(next, "default", "some.conf", "x\n"));
    machines.start(leader);
    assert_eq!(machines.read(leader, "default/boot/some.conf"), "x\n");
}

#[test]
fn rolling_restart_loses_no_commit() {
    let mut machines = Machines::cluster(3);
    for number in 0..3 {
        machines.stop(number);
        let other = (number + 1) % 3;
        succeeds(machines.push(other, "default", &format!("{number}.conf"), "x\n"));
        machines.start(number);
    }
    for number in 0..3 {
        assert_eq!(machines.read(number, &format!("default/boot/{number}.conf")), "x\n");
    }
    machines.assert_same("default");
}

#[test]
fn shutdown_does_not_wait_long_for_unresponsive_members() {
    // The push must arrive while the leader still holds its lease, or it never enters the log.
    let mut machines = Machines::cluster_with(3, || Options {
        environment: vec![timeout("LEADER_LEASE", Duration::from_secs(4))],
        ..Options::default()
    });
    let leader = machines.leader();
    let clone = machines.git(leader).clone_of("default");
    clone.write("some.conf", "x\n");
    clone.commit("Commit without a quorum");
    let silent: Vec<usize> = (0..3).filter(|number| *number != leader).collect();
    silent.iter().for_each(|number| machines.all[*number].running().signal(Signal::SIGSTOP));
    let commit = clone.rev("HEAD");
    let pushing = thread::spawn(move || clone.git(&["push"]));
    machines.all[leader].running().wait_for_entry(&commit);
    machines.stop(leader);
    let output = fails(pushing.join().unwrap());
    silent.iter().for_each(|number| machines.all[*number].running().signal(Signal::SIGCONT));
    assert!(output.contains("this server is shutting down"), "{output}");
}
