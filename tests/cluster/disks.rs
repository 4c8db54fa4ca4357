//! Acknowledged changes are in the logs of a quorum, even if they have not reached a member's repository.

use std::collections::BTreeSet;
use std::fs::{self, OpenOptions};
use std::path::{Path, PathBuf};

use nix::sys::signal::Signal;

use crate::fixture::machines::Machines;
use crate::fixture::{eventually, succeeds};

#[test]
fn member_with_a_locked_repository_serves_the_previous_revision_until_it_is_unlocked() {
    let machines = Machines::cluster(3);
    let stuck = machines.follower();
    succeeds(machines.push(stuck, "default", "some.conf", "previous\n"));
    let lock = repository(&machines, stuck).join("refs/heads/boot.lock");
    fs::write(&lock, "").unwrap();
    succeeds(machines.push(machines.leader(), "default", "some.conf", "committed\n"));
    let member = machines.all[stuck].running();
    member.wait_for_log("cannot apply a committed change");
    let shown = || machines.curl(stuck, "/config/default/boot/some.conf").send();
    assert_eq!(shown().text(), "previous\n");
    // The reload compares the repository with the log, and must not take it for damaged.
    member.signal(Signal::SIGHUP);
    member.wait_for_log("reloaded the certificate and the repositories");
    assert_eq!(shown().text(), "previous\n");

    fs::remove_file(lock).unwrap();
    assert_eq!(machines.read(stuck, "default/boot/some.conf"), "committed\n");
    machines.assert_same("default");
}

/// The newest pack's files exist but their content was lost, and the reference has not moved.
#[test]
fn member_replays_the_last_commit_after_a_power_failure() {
    let mut machines = Machines::cluster(3);
    let member = machines.follower();
    succeeds(machines.push(member, "default", "some.conf", "before\n"));
    machines.read(member, "default/boot/some.conf");
    let before = packs(&machines, member);
    let boot = machines.all[member].running().bare("default", &["rev-parse", "boot"]);
    succeeds(machines.push(member, "default", "some.conf", "after\n"));
    machines.read(member, "default/boot/some.conf");
    machines.kill(member);

    let torn: Vec<PathBuf> = packs(&machines, member).difference(&before).cloned().collect();
    assert_eq!(torn.len(), 2, "{torn:?}");
    torn.iter().for_each(|file| tear(file));
    let reference = repository(&machines, member).join("refs/heads/boot");
    fs::write(reference, boot).unwrap();
    machines.start(member);
    eventually("the commit is replayed", || {
        let reply = machines.curl(member, "/config/default/boot/some.conf").send();
        reply.status == 200 && reply.text() == "after\n"
    });
    machines.assert_same("default");
}

#[test]
fn backlog_survives_the_loss_of_its_packs() {
    let mut machines = Machines::cluster(3);
    let member = machines.follower();
    let leader = machines.leader();
    let clone = machines.git(leader).clone_of("default");
    let lock = repository(&machines, member).join("refs/heads/boot.lock");
    fs::write(&lock, "").unwrap();
    clone.push_file("first", "blocks the later commits");
    machines.all[member].running().wait_for_log("cannot apply a committed change");
    let before = packs(&machines, member);
    for number in 0..8 {
        clone.push_file("number", (number % 3).to_string());
    }
    fs::remove_file(lock).unwrap();
    assert_eq!(machines.read(member, "default/boot/number"), "1");
    machines.assert_same("default");
    machines.kill(member);

    let new: Vec<PathBuf> = packs(&machines, member).difference(&before).cloned().collect();
    assert!(!new.is_empty());
    new.iter().for_each(|file| tear(file));
    machines.start(member);
    eventually("the commits are restored", || {
        machines.curl(member, "/config/default/boot/number?consistent").send().text() == "1"
    });
    machines.assert_same("default");
}

#[test]
fn large_pack_damaged_before_it_is_applied_is_fetched_again() {
    let mut machines = Machines::cluster(3);
    let member = machines.follower();
    let leader = machines.leader();
    let clone = machines.git(leader).clone_of("default");
    fs::write(repository(&machines, member).join("refs/heads/boot.lock"), "").unwrap();
    let mut noise = vec![0; 40_000];
    getrandom::fill(&mut noise).unwrap();
    clone.push_file("large", noise);
    machines.all[member].running().wait_for_log("cannot apply a committed change");
    machines.kill(member);
    let inbox = fs::read_dir(repository(&machines, member).with_file_name(".inbox")).unwrap();
    let torn: Vec<PathBuf> = inbox.map(|file| file.unwrap().path()).collect();
    assert!(!torn.is_empty());
    torn.iter().for_each(|file| tear(file));
    machines.start(member);
    eventually("the member has the file", || {
        machines.curl(member, "/config/default/boot/large?consistent").send().status == 200
    });
    machines.assert_same("default");
}

#[test]
fn member_catches_up_after_the_others_have_purged_a_large_pack() {
    let mut machines = Machines::cluster(3);
    machines.stop(2);
    let clone = machines.git(0).clone_of("default");
    let mut noise = vec![0; 40_000];
    getrandom::fill(&mut noise).unwrap();
    clone.push_file("large", &noise);
    clone.push_file("later", "caught up");
    // The undeletion creates a repository from a large pack.
    assert_eq!(machines.curl(0, "/subclusters/west").method("PUT").status, 201);
    machines.git(0).clone_of("west").push_file("large", noise);
    assert_eq!(machines.curl(0, "/subclusters/west").method("DELETE").status, 200);
    assert_eq!(machines.curl(0, "/subclusters/west/undelete").method("PUT").status, 201);
    for member in [0, 1] {
        machines.catch_up(member);
        for file in fs::read_dir(repository(&machines, member).with_file_name(".inbox")).unwrap() {
            fs::remove_file(file.unwrap().path()).unwrap();
        }
    }
    machines.start(2);
    machines.assert_same("default");
    machines.catch_up(2);
    machines.assert_same("west");
}

fn repository(machines: &Machines, member: usize) -> PathBuf {
    machines.all[member].root().join("var/ecconfigd/repo/default")
}

fn packs(machines: &Machines, member: usize) -> BTreeSet<PathBuf> {
    let files = fs::read_dir(repository(machines, member).join("objects/pack")).unwrap();
    files.map(|file| file.unwrap().path()).collect()
}

/// Simulates a torn write: the file keeps its length but loses its content.
fn tear(file: &Path) {
    let length = fs::metadata(file).unwrap().len();
    fs::set_permissions(file, std::os::unix::fs::PermissionsExt::from_mode(0o640)).unwrap();
    let file = OpenOptions::new().write(true).truncate(true).open(file).unwrap();
    file.set_len(length).unwrap();
}
