//! Manual changes to a member's repository that bypass the cluster.

use nix::sys::signal::Signal;

use crate::fixture::machines::Machines;
use crate::fixture::{eventually, succeeds};

#[test]
fn reload_reverts_a_manual_change() {
    let machines = Machines::cluster(3);
    succeeds(machines.push(0, "default", "some.conf", "x\n"));
    machines.read(2, "default/boot/some.conf");
    let member = machines.all[2].running();
    member.bare("default", &["update-ref", "refs/heads/boot", "boot~1"]);
    member.bare("default", &["update-ref", "refs/heads/mine", "boot"]);
    member.signal(Signal::SIGHUP);
    member
        .wait_for_log("repository of subcluster default was changed or replaced outside ecconfigd");
    eventually("the change is reverted", || machines.read(2, "default/boot/some.conf") == "x\n");
    machines.assert_same("default");
}

#[test]
fn commit_is_applied_over_a_manual_change() {
    let machines = Machines::cluster(3);
    succeeds(machines.push(0, "default", "some.conf", "x\n"));
    machines.read(2, "default/boot/some.conf");
    machines.all[2].running().bare("default", &["update-ref", "refs/heads/boot", "boot~1"]);
    succeeds(machines.push(0, "default", "some.conf", "y\n"));
    assert_eq!(machines.read(2, "default/boot/some.conf"), "y\n");
    machines.assert_same("default");
}
