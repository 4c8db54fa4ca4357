//! A member whose log is damaged while it is down rejoins without losing acknowledged changes.

use std::fs::{self, OpenOptions};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::fixture::machines::Machines;
use crate::fixture::scale::timeout;
use crate::fixture::{Options, eventually, fails, succeeds};

const PAGE: usize = 4096;

fn file(machines: &Machines, number: usize, name: &str) -> PathBuf {
    machines.all[number].root().join("var/ecconfigd/cluster").join(name)
}

/// Modifies a file in place.
fn change(path: &Path, change: impl Fn(&mut Vec<u8>)) {
    let mut content = fs::read(path).unwrap();
    change(&mut content);
    fs::write(path, content).unwrap();
}

fn zero_the_first_page(log: &Path) {
    change(log, |content| content[..PAGE].fill(0));
}

#[track_caller]
fn assert_all_have(machines: &Machines, content: &str) {
    for number in 0..machines.all.len() {
        eventually("every member has the acknowledged change", || {
            let path = "/config/default/boot/some.conf?consistent";
            let reply = machines.curl(number, path).send();
            reply.status == 200 && reply.text() == content
        });
    }
    machines.assert_same("default");
}

#[test]
fn bit_flip_in_a_followers_last_write_loses_nothing() {
    // Disable checkpoints, or one could follow the entry and be the last write instead.
    let mut machines = Machines::cluster_with(3, || Options {
        environment: vec![timeout("CHECKPOINT_DELAY", Duration::from_secs(3600))],
        ..Options::default()
    });
    let leader = machines.leader();
    let other = (leader + 1) % 3;
    let third = (leader + 2) % 3;
    succeeds(machines.push(leader, "default", "some.conf", "before\n"));
    machines.kill(third);
    let log = file(&machines, other, "log");
    let before = fs::read(&log).unwrap();
    let clone = machines.git(leader).clone_of("default");
    clone.write("some.conf", "acknowledged\n");
    let commit = clone.commit("Acknowledged");
    // After a push to `boot`, the last write would be the planner's.
    succeeds(clone.git(&["push", "origin", "HEAD:refs/heads/topic"]));
    let entry = |content: &[u8]| find(content, &before, commit.trim().as_bytes());
    // The follower responds as soon as the entry is in its WAL.
    eventually("the database has the entry", || entry(&fs::read(&log).unwrap()).is_some());
    machines.kill(other);
    machines.kill(leader);
    change(&log, |content| {
        let at = entry(content).unwrap();
        content[at] ^= 1;
    });
    machines.start(other);
    machines.all[other].running().wait_for_log("writes from the write-ahead log");
    machines.start(third);
    machines.catch_up(other);
    let after = machines.git(other).clone_of("default");
    succeeds(after.git(&["push", "origin", "origin/topic:boot"]));
    machines.start(leader);
    assert_all_have(&machines, "acknowledged\n");
}

/// The offset of an occurrence of `wanted` that is in `content` but not in `before`.
fn find(content: &[u8], before: &[u8], wanted: &[u8]) -> Option<usize> {
    let mut found = content.windows(wanted.len()).enumerate().filter(|(_, text)| *text == wanted);
    found.find(|(at, text)| before.get(*at..*at + text.len()) != Some(*text)).map(|(at, _)| at)
}

#[test]
fn member_with_a_damaged_log_catches_up_and_keeps_its_identity() {
    let mut machines = Machines::cluster(3);
    succeeds(machines.push(0, "default", "some.conf", "acknowledged\n"));
    let damages: [&dyn Fn(&Path); 4] = [
        &zero_the_first_page,
        &|log| fs::write(log, "").unwrap(),
        &|log| fs::remove_file(log).unwrap(),
        &|log| change(log, |content| content.truncate(content.len() / 2)),
    ];
    let member = machines.follower();
    for (number, damage) in damages.into_iter().enumerate() {
        machines.kill(member);
        damage(&file(&machines, member, "log"));
        machines.start(member);
        eventually("the member has caught up", || {
            machines.all[member].log().matches("this server can vote again").count() == number + 1
        });
        machines.wait_for_members(0..3);
        succeeds(machines.push(member, "default", "other.conf", &format!("{number}\n")));
    }
    assert_all_have(&machines, "acknowledged\n");
}

#[test]
fn member_that_lost_its_log_and_wal_rejoins_as_a_new_member() {
    let mut machines = Machines::cluster(3);
    succeeds(machines.push(0, "default", "some.conf", "acknowledged\n"));
    let member = machines.follower();
    machines.kill(member);
    ["log", "journal-1", "journal-2"]
        .iter()
        .for_each(|name| zero_the_first_page(&file(&machines, member, name)));
    ["journal-1", "journal-2"]
        .iter()
        .for_each(|name| change(&file(&machines, member, name), |content| content.fill(7)));
    machines.start(member);
    machines.all[member].running().wait_for_log("and was moved to");
    machines.wait_for_members(0..3);
    assert_all_have(&machines, "acknowledged\n");
    succeeds(machines.push(member, "default", "other.conf", "after\n"));
}

#[test]
fn damaged_log_is_restored_in_a_cluster_of_two() {
    for is_leader in [false, true] {
        let mut machines = Machines::cluster(2);
        succeeds(machines.push(0, "default", "some.conf", "acknowledged\n"));
        let member = if is_leader { machines.leader() } else { machines.follower() };
        machines.kill(member);
        zero_the_first_page(&file(&machines, member, "log"));
        machines.start(member);
        machines.all[member].running().wait_for_log("this server can vote again");
        assert_all_have(&machines, "acknowledged\n");
    }
}

#[test]
fn member_that_lost_its_log_does_not_vote_for_an_outdated_candidate() {
    let mut machines = Machines::cluster(3);
    let leader = machines.leader();
    let other = (leader + 1) % 3;
    let third = (leader + 2) % 3;
    machines.kill(third);
    succeeds(machines.push(leader, "default", "some.conf", "acknowledged\n"));
    machines.kill(other);
    machines.kill(leader);
    zero_the_first_page(&file(&machines, other, "log"));
    machines.start(other);
    machines.start(third);
    // Neither running member has the acknowledged change.
    let output = fails(machines.push(third, "default", "some.conf", "something else\n"));
    assert!(output.contains("no quorum"), "{output}");
    machines.start(leader);
    assert_all_have(&machines, "acknowledged\n");
    // An empty log lists no members, which is no evidence of a removal.
    for machine in &machines.all {
        assert!(!machine.log().contains("this server was removed"), "{}", machine.name);
    }
}

#[test]
fn only_copy_of_a_damaged_log_is_preserved_and_the_error_gives_advice() {
    let mut machines = Machines::standalone(2);
    machines.list(&[0, 1]);
    succeeds(machines.push(0, "default", "some.conf", "acknowledged\n"));
    succeeds(machines.try_join(1));
    machines.stop(0);
    let log = file(&machines, 0, "log");
    zero_the_first_page(&log);
    let damaged = fs::read(&log).unwrap();
    let output = fails(machines.ecconfigd(0, &[]));
    assert!(output.contains("log is damaged") && output.contains("ecconfigd recover"), "{output}");
    assert_eq!(fs::read(&log).unwrap(), damaged);
    let output = succeeds(machines.ecconfigd(0, &["recover", "--force-new-cluster"]));
    assert!(output.contains("The log is missing or damaged"), "{output}");
    machines.start(0);
    assert_eq!(machines.read(0, "default/boot/some.conf"), "acknowledged\n");
    succeeds(machines.push(0, "default", "some.conf", "after\n"));
}

#[test]
fn damaged_wal_is_recreated() {
    let mut machines = Machines::cluster(3);
    let member = machines.follower();
    machines.kill(member);
    let wal = file(&machines, member, "journal-1");
    OpenOptions::new().write(true).open(wal).unwrap().set_len(700).unwrap();
    machines.start(member);
    machines.all[member]
        .running()
        .wait_for_log("recreating it (the replication log itself is intact)");
    succeeds(machines.push(member, "default", "some.conf", "after\n"));
    assert_all_have(&machines, "after\n");
}

/// Otherwise the server would start standalone, and any changes it acknowledged would be lost when it rejoined.
#[test]
fn member_that_lost_its_cluster_directory_remains_a_member() {
    let mut machines = Machines::cluster(3);
    let number = machines.follower();
    machines.stop(number);
    let state = machines.all[number].root().join("var/ecconfigd");
    fs::remove_dir_all(state.join("cluster")).unwrap();
    machines.start(number);
    machines.all[number]
        .running()
        .wait_for_log("until it has resynchronized from the other members");
    eventually("the member serves requests", || {
        machines.curl(number, "/config/default/boot/").send().status == 200
    });
    let output = fails(machines.push(number, "default", "some.conf", "too early\n"));
    assert!(output.contains("is not accepting changes yet"), "{output}");
    succeeds(machines.push(machines.leader(), "default", "some.conf", "since\n"));
    eventually("the member has the new commit", || {
        machines.curl(number, "/config/default/boot/some.conf").send().text() == "since\n"
    });
    machines.assert_same("default");
}
