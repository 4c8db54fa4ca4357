//! `eccfg pull` with changes on both sides: renamed files, links, modes and other special cases.

use std::fs;

use crate::fixture::machine::Machine;
use crate::fixture::{Clone, Server, succeeds};

const LINES: &str = "1\n2\n3\n4\n5\n6\n7\n8\n9\n";

/// A machine that has this file, and a clone for changing it upstream.
fn setup(path: &str, content: impl AsRef<[u8]>) -> (Server, Machine, Clone) {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    clone.push_file(path, content);
    let machine = Machine::of(&server);
    (server, machine, clone)
}

/// Renames a file in the clone's next commit.
fn rename(clone: &Clone, from: &str, to: &str) {
    succeeds(clone.git(&["mv", from, to]));
}

#[test]
fn mode_and_contents_of_a_binary_file_are_merged() {
    let (_server, machine, clone) = setup("blob", b"\0old");
    machine.chmod("blob", 0o755);
    clone.push_file("blob", b"\0new");
    machine.ok("pull");
    assert_eq!((machine.read("blob").as_str(), machine.mode("blob")), ("\0new", 0o755));
}

#[test]
fn upstream_rename_onto_a_new_local_file_removes_the_old_name() {
    let (_server, machine, clone) = setup("old.conf", LINES);
    machine.write("new.conf", "mine\n");
    rename(&clone, "old.conf", "new.conf");
    clone.push_file("other.conf", "other\n");
    let printed = machine.fails(1, "pull");
    assert!(printed.contains("C    new.conf  (added both locally and upstream)\n"), "{printed}");
    assert!(!printed.contains("old.conf"), "{printed}");
    machine.ok("pull --mine");
    assert_eq!((machine.read("new.conf").as_str(), machine.has("old.conf")), ("mine\n", false));
}

#[test]
fn file_renamed_on_both_sides_gets_both_names_and_all_changes() {
    let (_server, machine, clone) = setup("old.conf", LINES);
    machine.remove("old.conf");
    machine.write("mine.conf", LINES.replace('1', "mine"));
    machine.git(".", &["add", "--all"]);
    rename(&clone, "old.conf", "theirs.conf");
    clone.push_file("theirs.conf", LINES.replace('9', "theirs"));
    machine.fails(1, "pull --manual");
    let merged = LINES.replace('1', "mine").replace('9', "theirs");
    assert_eq!(machine.read("mine.conf"), merged);
    assert_eq!(machine.read("theirs.conf"), merged);
    assert_eq!(
        machine.git(".", &["status", "--porcelain"]),
        "AU mine.conf\nDD old.conf\nUA theirs.conf\n"
    );
}

#[test]
fn local_rename_and_upstream_deletion_conflict_under_the_new_name() {
    let (_server, machine, clone) = setup("old.conf", LINES);
    fs::rename(machine.conf.join("old.conf"), machine.conf.join("new.conf")).unwrap();
    machine.git(".", &["add", "--all"]);
    fs::remove_file(clone.path.join("old.conf")).unwrap();
    clone.push_file("other.conf", "other\n");
    let printed = machine.fails(1, "pull --manual");
    assert!(
        printed.contains("C    new.conf  (changed locally, deleted or renamed upstream)\n"),
        "{printed}"
    );
    assert_eq!(machine.git(".", &["status", "--porcelain"]), "UD new.conf\n");
    machine.ok("resolve new.conf");
}

#[test]
fn empty_file_replaced_by_a_symlink_is_not_treated_as_a_rename() {
    let (_server, machine, clone) = setup("empty", "");
    clone.write("another", "");
    fs::remove_file(clone.path.join("empty")).unwrap();
    std::os::unix::fs::symlink("another", clone.path.join("empty")).unwrap();
    clone.push_file("other.conf", "other\n");
    machine.ok("pull");
    machine.assert_clean();
    assert!(machine.has("empty"));
}

#[test]
fn changes_to_adjacent_lines_are_merged() {
    for option in ["", "--theirs"] {
        let (_server, machine, clone) = setup("a", LINES);
        machine.write("a", LINES.replace('4', "mine"));
        clone.push_file("a", LINES.replace('5', "theirs"));
        machine.ok(&format!("pull {option}"));
        assert_eq!(machine.read("a"), LINES.replace("4\n5", "mine\ntheirs"));
    }
}
