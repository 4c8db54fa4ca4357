//! Recovering a surviving member as a standalone server, and rejoining it.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::fixture::machines::{Machines, column};
use crate::fixture::scale::timeout;
use crate::fixture::{Options, eventually, fails, succeeds, text};
use crate::joint_push::push_both;

#[test]
fn members_command_shows_the_status_of_each_member() {
    let mut machines = Machines::cluster(3);
    let output = machines.ecconfigd(1, &["members"]);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output));
    assert!(
        column(&text(&output), "BEHIND")
            .iter()
            .map(|cell| cell.parse::<u64>().is_ok())
            .eq([true; 3])
    );
    machines.kill(2);
    let output = machines.ecconfigd(1, &["members"]);
    assert_eq!(output.status.code(), Some(1), "{}", text(&output));
    assert_eq!(column(&text(&output), "STATUS")[2], "unreachable", "{}", text(&output));
}

#[test]
fn survivor_becomes_standalone_with_force_new_cluster() {
    let mut machines = Machines::cluster(3);
    succeeds(machines.push(0, "default", "some.conf", "kept\n"));
    machines.read(0, "default/boot/some.conf");
    let output = fails(machines.ecconfigd(0, &["recover", "--force-new-cluster"]));
    assert!(output.contains("stop it first"), "{output}");
    (0..3).for_each(|number| machines.kill(number));
    assert!(fails(machines.ecconfigd(0, &["recover"])).contains("--force-new-cluster"));
    let output = succeeds(machines.ecconfigd(0, &["recover", "--force-new-cluster"]));
    assert!(output.contains("is now standalone"), "{output}");
    machines.start(0);
    assert_eq!(machines.read(0, "default/boot/some.conf"), "kept\n");
    succeeds(machines.push(0, "default", "some.conf", "standalone\n"));
}

#[test]
fn member_of_the_old_cluster_can_join_the_survivor() {
    let mut machines = Machines::cluster(3);
    (0..3).for_each(|number| machines.kill(number));
    succeeds(machines.ecconfigd(0, &["recover", "--force-new-cluster"]));
    machines.start(0);
    succeeds(machines.push(0, "default", "some.conf", "standalone\n"));
    machines.start(1);
    machines.join(1);
    machines.wait_for_members([0, 1]);
    assert_eq!(machines.read(1, "default/boot/some.conf"), "standalone\n");
}

/// A lost cluster whose survivor has entries in its log that it could not apply: one for `global`, two for
/// `default`, of which the first has a pack in the inbox, and another for `global`. Returns the survivor's number.
fn lose_cluster_with_unapplied_entries(machines: &mut Machines) -> usize {
    let survivor = machines.follower();
    let state = machines.all[survivor].root().join("var/ecconfigd");
    let lock = state.join("repo/global/refs/heads/boot.lock");
    fs::write(&lock, "").unwrap();
    let leader = machines.leader();
    succeeds(machines.push(leader, "global", "notes.txt", "first\n"));
    let large: String = (0..8000_u64)
        .map(|number| format!("{:x}\n", number.wrapping_mul(0x9e37_79b9_7f4a_7c15)))
        .collect();
    succeeds(machines.push(leader, "default", "large.txt", &large));
    succeeds(machines.push(leader, "default", "notes.txt", "acknowledged\n"));
    let clones = ["default", "global"].map(|name| machines.git(leader).clone_of(name));
    push_both(machines, leader, &clones, ["own\n", "shared\n"]);
    succeeds(machines.push(leader, "global", "last.txt", "last\n"));
    eventually("the survivor has the pack", || inbox_file(&state, "pack").is_some());
    // The survivor has the entries once it reports the same log index as the others.
    eventually("the survivor has the log", || {
        let output = text(&machines.ecconfigd(survivor, &["members"]));
        let logs = column(&output, "LOG");
        logs.len() == 3 && logs.iter().all(|log| *log != "-" && *log == logs[0])
    });
    (0..3).for_each(|number| machines.kill(number));
    fs::remove_file(lock).unwrap();
    survivor
}

fn inbox_file(state: &Path, extension: &str) -> Option<PathBuf> {
    let mut files =
        fs::read_dir(state.join("repo/.inbox")).unwrap().map(|entry| entry.unwrap().path());
    files.find(|path| path.extension().is_some_and(|found| found == extension))
}

#[test]
fn recovery_applies_all_entries_that_are_only_in_the_log_or_none() {
    let mut machines = Machines::cluster(3);
    let survivor = lose_cluster_with_unapplied_entries(&mut machines);
    let state = machines.all[survivor].root().join("var/ecconfigd");

    // The entry for `global` can now be applied, but those for `default` cannot.
    let head_of_global = || fs::read(state.join("repo/global/refs/heads/boot")).unwrap();
    let before = head_of_global();
    let packs = state.join("repo/default/objects/pack");
    let moved = state.join("packs");
    fs::rename(&packs, &moved).unwrap();
    fs::write(&packs, "").unwrap();
    let output = fails(machines.ecconfigd(survivor, &["recover", "--force-new-cluster"]));
    assert!(output.contains("cannot apply entry "), "{output}");
    assert!(output.contains("nothing was changed"), "{output}");
    assert_eq!(head_of_global(), before);
    assert!(!state.join("cluster.before-recovery-1").exists());
    fs::remove_file(&packs).unwrap();
    fs::rename(&moved, &packs).unwrap();

    // A corrupt pack is neither published nor dropped, and a lost index is rebuilt.
    let pack = inbox_file(&state, "pack").unwrap();
    let intact = fs::read(&pack).unwrap();
    let replace_pack = |content: &[u8]| {
        fs::remove_file(&pack).unwrap();
        fs::write(&pack, content).unwrap();
    };
    replace_pack(&intact[..intact.len() - 1]);
    let output = fails(machines.ecconfigd(survivor, &["recover", "--force-new-cluster"]));
    assert!(output.contains(".pack has a wrong checksum"), "{output}");
    replace_pack(&intact);
    fs::remove_file(inbox_file(&state, "idx").unwrap()).unwrap();

    succeeds(machines.ecconfigd(survivor, &["recover", "--force-new-cluster"]));
    machines.start(survivor);
    assert_eq!(machines.read(survivor, "default/boot/notes.txt"), "acknowledged\n");
    assert!(machines.read(survivor, "default/boot/large.txt").starts_with("0\n"));
    assert_eq!(machines.read(survivor, "global/boot/notes.txt"), "first\n");
}

#[test]
fn recovery_without_one_repository_names_it_and_keeps_the_others() {
    let mut machines = Machines::cluster(3);
    let survivor = lose_cluster_with_unapplied_entries(&mut machines);
    let state = machines.all[survivor].root().join("var/ecconfigd");
    fs::remove_dir_all(state.join("repo/default")).unwrap();
    fs::remove_dir_all(state.join("repo/.inbox")).unwrap();
    let output = machines.ecconfigd(survivor, &["recover", "--force-new-cluster"]);
    assert!(text(&output).contains("default: LOST"), "{}", text(&output));
    succeeds(output);
    machines.start(survivor);
    assert_eq!(machines.read(survivor, "global/boot/notes.txt"), "first\n");
    assert_eq!(machines.read(survivor, "global/boot/last.txt"), "last\n");
}

#[test]
fn loss_and_return_of_a_member_are_logged() {
    let mut machines = Machines::cluster_with(2, || Options {
        environment: vec![timeout("ABSENCE_INTERVAL", Duration::from_millis(200))],
        ..Options::default()
    });
    machines.kill(1);
    machines.all[0].running().wait_for_log("Member m1 does not respond");
    assert!(fails(machines.push(0, "default", "a.conf", "a\n")).contains("ecconfigd recover"));
    machines.start(1);
    machines.all[0].running().wait_for_log("Member m1 responds again");
}
