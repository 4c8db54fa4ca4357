//! Updates of a large tree where all changes are in one directory.

use std::fs;
use std::os::unix::fs::MetadataExt;

use crate::fixture::machine::{HealthyPeer, Machine};
use crate::fixture::{Clone, Server, succeeds, text};
use crate::tree_check::check_with;
use crate::update_stages::{WatchedProcess, steps_to_kill_at};

const LIVE: &str = "ECCFG_CHECK_LIVE=yes";
const CHANGED: [&str; 2] = ["site/mta/a.conf", "site/mta/inner/b.conf"];
const SAME: &str = "site/mta/same";

fn site(subcluster: &str) -> (Server, Clone, Machine) {
    let server = Server::start();
    let clone = server.git().clone_of(subcluster);
    (0..100).for_each(|number| clone.write(&format!("others/{number}"), "other\n"));
    clone.write(SAME, "same\n");
    publish(&clone, "first");
    let machine = Machine::of(&server);
    (server, clone, machine)
}

fn publish(clone: &Clone, content: &str) {
    clone.write(CHANGED[0], content);
    clone.push_file(CHANGED[1], content);
}

#[track_caller]
fn content(machine: &Machine) -> String {
    let [one, other] = CHANGED.map(|path| machine.read(path));
    assert_eq!(one, other, "the tree mixes revisions");
    one
}

fn inode(machine: &Machine, path: &str) -> u64 {
    fs::metadata(machine.conf.join(path)).unwrap().ino()
}

#[test]
fn update_changes_only_the_affected_files() {
    for (subcluster, root) in [("default", ""), ("global", "global/")] {
        let (_server, clone, machine) = site(subcluster);
        let path = |below: &str| format!("{root}{below}");
        machine.chmod(&path("site/mta"), 0o750);
        machine.chmod(&path(CHANGED[0]), 0o640);
        let kept = || inode(&machine, &path(SAME));
        let before = kept();
        publish(&clone, "second");
        machine.ok("pull");
        assert_eq!(kept(), before);
        machine.assert_clean();
        succeeds(clone.git(&["rm", "-rq", "site/mta/inner"]));
        clone.push_file("site/mta/inner", "a file now\n");
        let printed = machine.ok("pull");
        let expected = format!("A    {root}site/mta/inner\nD    {root}site/mta/inner/b.conf\n");
        assert!(printed.contains(&expected), "{printed}");
        assert_eq!(kept(), before);
        assert_eq!(
            ["site/mta", CHANGED[0]].map(|below| machine.mode(&path(below))),
            [0o750, 0o640]
        );
        machine.assert_clean();
    }
}

#[test]
fn local_changes_inside_and_outside_the_directory_are_kept() {
    let (_server, clone, machine) = site("default");
    for path in ["site/mta/.git", "others/1", SAME] {
        machine.write(path, "mine\n");
        publish(&clone, path);
        machine.ok("pull");
        assert_eq!([content(&machine), machine.read(path)], [path, "mine\n"]);
        machine.remove(path);
    }
    machine.write(CHANGED[0], "mine");
    publish(&clone, "theirs");
    machine.fails(1, "pull");
    assert_eq!(machine.read(CHANGED[0]), "mine");
}

#[test]
fn edits_in_the_outgoing_directory_are_carried_over() {
    for (new, outgoing, code, kept) in
        [("fine", ".conf.new", 0, "fine"), ("broken", "conf", 9, "first")]
    {
        let (_server, clone, machine) = site("default");
        let edit = format!(
            "(cd \"$ECCFG_TREE/../{outgoing}/site/mta\" && echo late | tee new >saved && mv saved same);"
        );
        check_with(&machine, &edit, LIVE);
        publish(&clone, new);
        let output = machine.run("pull");
        assert_eq!(output.status.code(), Some(code), "{}", text(&output));
        assert_eq!(content(&machine), kept);
        assert_eq!([SAME, "site/mta/new"].map(|path| machine.read(path)), ["late\n"; 2]);
        machine.assert_no_leftovers();
    }
}

#[test]
fn pull_killed_at_any_step_leaves_one_revision_and_loses_no_edit() {
    let (server, clone, machine) = site("default");
    let peer = HealthyPeer::of(&server);
    for (verdict, code) in [("unchecked", 0), ("broken", 9)] {
        for step in steps_to_kill_at() {
            let old = content(&machine);
            let new = format!("{verdict} {step}");
            publish(&clone, &new);
            peer.pull();
            let mut pull = WatchedProcess::begin(&machine, &["pull"]);
            let is_finished = !pull.wait_for_changes(step);
            pull.child.kill().unwrap();
            pull.child.wait().unwrap();
            assert!([&old, &new].contains(&&content(&machine)), "{new}");
            machine.write("site/mta/late", &new);
            let output = machine.run("pull --retry");
            assert_eq!(output.status.code(), Some(code), "{new}: {}", text(&output));
            assert_eq!(machine.read("site/mta/late"), new);
            assert_eq!(content(&machine), if code == 0 { new } else { old });
            machine.remove("site/mta/late");
            machine.assert_clean();
            if is_finished {
                break;
            }
        }
        check_with(&machine, "", LIVE);
    }
}

#[test]
fn shell_inside_the_tree_is_warned_that_its_directory_was_replaced() {
    let (_server, clone, machine) = site("default");
    for here in ["site", "site/mta"] {
        publish(&clone, here);
        let output = machine.eccfg(&["pull"]).current_dir(machine.conf.join(here)).output();
        assert!(text(&output.unwrap()).contains("has been invalidated"), "{here}");
    }
}
