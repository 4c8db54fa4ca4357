//! Members that are started from old copies of their disks.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::fixture::machines::{Machines, column};
use crate::fixture::{Options, eventually, fails, succeeds, text};

fn state(machines: &Machines, number: usize) -> PathBuf {
    machines.all[number].root().join("var/ecconfigd")
}

/// Copies the state directory of a stopped member.
fn copy(machines: &Machines, number: usize) -> PathBuf {
    let from = state(machines, number);
    let to = state(machines, number).with_extension("copy");
    succeeds(Command::new("cp").arg("-a").args([&from, &to]).output().unwrap());
    to
}

fn restore(machines: &Machines, number: usize, copy: &PathBuf) {
    fs::remove_dir_all(state(machines, number)).unwrap();
    fs::rename(copy, state(machines, number)).unwrap();
}

/// Like [`restore`], but the log keeps its inode, as when a virtual machine is reverted to a snapshot.
fn revert(machines: &Machines, number: usize, copy: &PathBuf) {
    let [current, old] = [&state(machines, number), copy].map(|dir| dir.join("cluster/log"));
    fs::write(&current, fs::read(&old).unwrap()).unwrap();
    fs::rename(current, old).unwrap();
    restore(machines, number, copy);
}

#[test]
fn member_whose_commits_a_reverted_majority_has_lost_sets_them_aside() {
    let mut machines = Machines::cluster(3);
    (0..3).for_each(|number| machines.stop(number));
    let copies = [0, 1].map(|number| copy(&machines, number));
    (0..3).for_each(|number| machines.start(number));
    let push = |machines: &Machines, content| {
        eventually("the commit is accepted", || {
            machines.push(0, "default", "some.conf", content).status.success()
        });
    };
    push(&machines, "lost\n");
    assert_eq!(machines.read(2, "default/boot/some.conf"), "lost\n");
    (0..3).for_each(|number| machines.stop(number));
    for number in [0, 1] {
        revert(&machines, number, &copies[number]);
        machines.start(number);
    }
    push(&machines, "kept\n");

    machines.start(2);
    eventually("the member exits", || !machines.all[2].server.as_mut().unwrap().is_running());
    machines.kill(2);
    machines.start(2);
    machines.wait_for_members(0..3);
    machines.assert_same("default");
    assert_eq!(machines.read(2, "default/boot/some.conf"), "kept\n");
    eventually("there is an alert", || {
        machines.curl(2, "/readyz").send().text().contains("set aside")
    });
    let log = machines.all[2].log();
    let bundle = log.split("git clone --branch boot ").nth(1).unwrap().split('`').next().unwrap();
    let clone = machines.git(0).clone_of("default");
    succeeds(clone.git(&["fetch", bundle, "boot"]));
    assert_eq!(succeeds(clone.git(&["show", "FETCH_HEAD:some.conf"])), "lost\n");
}

#[test]
fn restored_copy_cannot_cause_the_loss_of_acknowledged_changes() {
    let mut machines = Machines::cluster(3);
    let leader = machines.leader();
    let other = (leader + 1) % 3;
    let third = (leader + 2) % 3;
    machines.kill(leader);
    let backup = copy(&machines, leader);
    machines.start(leader);
    machines.wait_for_members(0..3);
    machines.kill(third);
    eventually("two members acknowledge a commit", || {
        machines.push(other, "default", "some.conf", "acknowledged\n").status.success()
    });
    machines.read(leader, "default/boot/some.conf");
    machines.kill(leader);
    machines.kill(other);
    restore(&machines, leader, &backup);
    machines.start(leader);
    machines.start(third);
    let output = fails(machines.push(third, "default", "some.conf", "something else\n"));
    assert!(output.contains("no quorum"), "{output}");
    assert!(machines.all[leader].log().contains("is a copy and may be out of date"));
    machines.start(other);
    for number in 0..3 {
        eventually("every member has the acknowledged change", || {
            let path = "/config/default/boot/some.conf?consistent";
            let reply = machines.curl(number, path).send();
            reply.status == 200 && reply.text() == "acknowledged\n"
        });
    }
    machines.all[leader].running().wait_for_log("this server can vote again");
    machines.assert_same("default");
}

#[test]
fn cluster_resumes_after_all_members_move_to_new_disks() {
    let mut machines = Machines::cluster_with(3, || Options {
        environment: vec![("ECCONFIGD_TEST_CHECKPOINT_DELAY_MS".into(), "60000".into())],
        ..Options::default()
    });
    succeeds(machines.push(0, "default", "some.conf", "moved\n"));
    for number in 0..3 {
        machines.kill(number);
        let moved = copy(&machines, number);
        restore(&machines, number, &moved);
    }
    (0..3).for_each(|number| machines.start(number));
    eventually("commits are accepted again", || {
        machines.push(1, "default", "other.conf", "after\n").status.success()
    });
    assert_eq!(machines.read(2, "default/boot/some.conf"), "moved\n");
    assert!(machines.all.iter().all(|machine| !machine.log().contains("REMOVED")));
}

#[test]
fn clone_of_a_member_does_not_hide_the_original() {
    let mut machines = Machines::cluster(3);
    machines.add("m2");
    machines.stop(3);
    machines.stop(2);
    restore(&machines, 3, &copy(&machines, 2));
    machines.start(3);
    let members = |machines: &Machines| text(&machines.ecconfigd(0, &["members"]));
    eventually("the clone has the member's place", || {
        let printed = members(&machines);
        column(&printed, "STATUS") == ["ok"; 3]
            && printed.contains("m2: no response at its listed address")
    });
    machines.start(2);
    eventually("the original's problem is shown", || {
        let printed = members(&machines);
        column(&printed, "STATUS")[2] != "ok" && !printed.contains("no response")
    });
}
