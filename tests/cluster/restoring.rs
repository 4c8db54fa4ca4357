//! Restoring a member's backup, as a member or as a new cluster.

use std::fs;
use std::path::PathBuf;

use crate::fixture::machines::Machines;
use crate::fixture::{eventually, fails, succeeds};

fn state(machines: &Machines, number: usize) -> PathBuf {
    machines.all[number].root().join("var/ecconfigd")
}

fn backup(machines: &Machines, number: usize) -> String {
    let file = machines.all[number].root().join("backup.tar").to_str().unwrap().to_owned();
    succeeds(machines.ecconfigd(number, &["backup", &file]));
    file
}

/// Kills a member and deletes its state directory.
fn lose_disk(machines: &mut Machines, number: usize) {
    machines.kill(number);
    fs::remove_dir_all(state(machines, number)).unwrap();
    fs::remove_dir_all(state(machines, number).with_file_name("lib/ecconfigd-host")).unwrap();
}

#[test]
fn restored_member_rejoins_and_catches_up() {
    let mut machines = Machines::cluster(3);
    succeeds(machines.push(0, "default", "some.conf", "before\n"));
    let lost = machines.follower();
    let other = (lost + 1) % 3;
    machines.read(lost, "default/boot/some.conf");
    let file = backup(&machines, lost);
    succeeds(machines.push(other, "default", "some.conf", "after\n"));
    lose_disk(&mut machines, lost);
    let output = fails(machines.ecconfigd(lost, &["restore", &file]));
    assert!(output.contains("if other members are still running, add `--member`"), "{output}");
    let output =
        fails(machines.ecconfigd(lost, &["restore", "--member", "--force-new-cluster", &file]));
    assert!(output.contains("cannot be used with"), "{output}");
    succeeds(machines.ecconfigd(lost, &["restore", "--member", &file]));
    machines.start(lost);
    // Wait until the others have replaced the member's old log ID with the new one.
    machines.all[lost].server.as_mut().unwrap().wait_for(" 3 members");
    eventually("the member has caught up", || {
        let reply = machines.curl(lost, "/config/default/boot/some.conf?consistent").send();
        reply.status == 200 && reply.text() == "after\n"
    });
    // The member is a voter again, so the cluster tolerates another failure.
    machines.kill(other);
    eventually("two members acknowledge a commit", || {
        machines.push(lost, "default", "other.conf", "by two\n").status.success()
    });
    machines.start(other);
    eventually("the restarted member has caught up", || {
        let reply = machines.curl(other, "/config/default/boot/other.conf?consistent").send();
        reply.status == 200
    });
    machines.assert_same("default");
}

/// The member's old log ID has cast votes that the restored member knows nothing about.
#[test]
fn restored_member_gets_a_new_log() {
    let mut machines = Machines::cluster(3);
    let lost = machines.follower();
    let file = backup(&machines, lost);
    let listing = std::process::Command::new("tar").arg("-tf").arg(&file).output();
    let listing = succeeds(listing.unwrap());
    assert!(listing.contains("ecconfigd/cluster/introduction\n"), "{listing}");
    assert!(!listing.contains("cluster/log"), "{listing}");
    lose_disk(&mut machines, lost);
    succeeds(machines.ecconfigd(lost, &["restore", "--member", &file]));
    assert!(!state(&machines, lost).join("cluster/log").exists());
    assert!(!state(&machines, lost).join("repo").exists());
}

#[test]
fn backup_of_one_member_cannot_be_restored_as_another() {
    let mut machines = Machines::cluster(3);
    let file = backup(&machines, 1);
    lose_disk(&mut machines, 2);
    let output = fails(machines.ecconfigd(2, &["restore", "--member", &file]));
    assert!(output.contains("this backup is from m1, but this server is m2"), "{output}");
    let names = fs::read_dir(state(&machines, 2)).unwrap().map(|entry| entry.unwrap().file_name());
    assert_eq!(names.collect::<Vec<_>>(), ["lock"]);
}

#[test]
fn lost_cluster_is_rebuilt_from_a_backup() {
    let mut machines = Machines::cluster(3);
    succeeds(machines.push(0, "default", "some.conf", "kept\n"));
    machines.read(1, "default/boot/some.conf");
    let file = backup(&machines, 1);
    (0..3).for_each(|number| lose_disk(&mut machines, number));
    succeeds(machines.ecconfigd(0, &["restore", "--force-new-cluster", &file]));
    (0..3).for_each(|number| machines.start(number));
    assert_eq!(machines.read(0, "default/boot/some.conf"), "kept\n");
    succeeds(machines.push(0, "default", "some.conf", "standalone\n"));
    machines.join(1);
    machines.join(2);
    machines.wait_for_members(0..3);
    for number in 0..3 {
        assert_eq!(machines.read(number, "default/boot/some.conf"), "standalone\n");
    }
    succeeds(machines.push(2, "default", "some.conf", "together\n"));
    machines.assert_same("default");
}

/// The copy was made file by file while changes were being committed.
#[test]
fn torn_copy_of_a_member_is_repaired_from_the_others() {
    let mut machines = Machines::cluster(3);
    let torn = machines.follower();
    let other = (torn + 1) % 3;
    succeeds(machines.push(other, "default", "some.conf", "before\n"));
    machines.read(torn, "default/boot/some.conf");
    let packs = state(&machines, torn).join("repo/default/objects/pack");
    let names = || fs::read_dir(&packs).unwrap().map(|entry| entry.unwrap().path());
    let before: Vec<PathBuf> = names().collect();
    succeeds(machines.push(other, "default", "some.conf", "after\n"));
    machines.read(torn, "default/boot/some.conf");
    machines.stop(torn);
    let later: Vec<PathBuf> = names().filter(|path| !before.contains(path)).collect();
    assert!(!later.is_empty());
    later.iter().for_each(|path| fs::remove_file(path).unwrap());
    machines.start(torn);
    machines.all[torn].running().wait_for_log("has been repaired");
    eventually("the member has caught up", || {
        let reply = machines.curl(torn, "/config/default/boot/some.conf").send();
        reply.status == 200 && reply.text() == "after\n"
    });
    machines.assert_same("default");
    let log = machines.all[torn].log();
    assert!(!log.contains("ERROR"), "{log}");
}
