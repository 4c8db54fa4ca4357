//! Kills eccfg during a live check. The next command reverts the update or repeats it.

use std::fs;

use crate::fixture::machine::{HealthyPeer, Machine};
use crate::fixture::{Server, text};
use crate::tree_check::check_with;
use crate::update_stages::{WatchedProcess, steps_to_kill_at};

const LIVE: &str = "ECCFG_CHECK_LIVE=yes";

#[test]
fn interrupted_live_check_is_reverted_without_a_server() {
    let edit = "cd \"$ECCFG_TREE\"; cp mine new; echo late >>new; mv new mine; kill -9 $PPID;";
    // A modified file is swapped by itself, and a new one with the whole tree.
    for path in ["default/common.conf", "default/new.conf"] {
        let mut server = Server::start_without_validation();
        let machine = Machine::of(&server);
        let before = machine.has(path).then(|| machine.read(path));
        machine.write("mine", "mine\n");
        check_with(&machine, edit, LIVE);
        server.git().clone_of("default").push_file(path, "broken\n");
        assert!(!machine.run("pull").status.success());
        assert_eq!(machine.read(path), "broken\n", "eccfg was killed during the trial");
        assert!(server.stop().success());
        machine.fails(4, "pull");
        assert_eq!(machine.has(path).then(|| machine.read(path)), before);
        assert_eq!(machine.read("mine"), "mine\nlate\n");
        machine.assert_no_leftovers();
    }
}

#[test]
fn pull_killed_at_any_step_of_a_live_check_stays_consistent() {
    kill_at_each_step(&["global/c.conf", "default/a.conf", "default/b.conf"]);
}

#[test]
fn single_file_pull_killed_at_any_step_of_a_live_check_stays_consistent() {
    kill_at_each_step(&["default/a.conf"]);
}

/// Kills pulls of new revisions that change these files, each at a later step than the last.
fn kill_at_each_step(paths: &[&str]) {
    let server = Server::start();
    let [default, global] = ["default", "global"].map(|name| server.git().clone_of(name));
    let publish = |content: &str| {
        for path in paths {
            match path.strip_prefix("global/") {
                Some(path) => global.push_file(path, content),
                None => default.push_file(path, content),
            };
        }
    };
    publish("0");
    let machine = Machine::of(&server);
    let peer = HealthyPeer::of(&server);
    check_with(&machine, "", LIVE);
    let mut kills = 0;
    for verdict in ["fine", "broken"] {
        for step in steps_to_kill_at() {
            let old = content(&machine, paths);
            let new = format!("{verdict} {step}");
            publish(&new);
            peer.pull();
            machine.write("default/mine", &new);
            let mut pull = WatchedProcess::begin(&machine, &["pull"]);
            let has_exited = !pull.wait_for_changes(step);
            pull.child.kill().unwrap();
            let killed = text(&pull.child.wait_with_output().unwrap());
            let found = content(&machine, paths);
            assert!([&old, &new].contains(&&found), "{new}: {found}");
            // An editor replaces a file in whichever tree is live.
            fs::write(machine.root.join("late"), &new).unwrap();
            fs::rename(machine.root.join("late"), machine.conf.join("default/late")).unwrap();
            // Without a retry, the node would stop trying after three rejected releases.
            let output = machine.run("pull --retry");
            let (code, expected) = if verdict == "fine" { (0, &new) } else { (9, &old) };
            assert_eq!(output.status.code(), Some(code), "{new}: {killed}, then {}", text(&output));
            assert_eq!(content(&machine, paths), *expected, "{new}");
            let edits = ["default/mine", "default/late"].map(|path| machine.read(path));
            assert_eq!(edits, [&new[..], &new[..]]);
            machine.assert_no_leftovers();
            if has_exited {
                break;
            }
            kills += 1;
        }
    }
    assert!(kills > 10, "{kills}");
}

/// The content that all of these files share.
#[track_caller]
fn content(machine: &Machine, paths: &[&str]) -> String {
    let mut contents: Vec<String> = paths.iter().map(|path| machine.read(path)).collect();
    contents.dedup();
    assert_eq!(contents.len(), 1, "the tree mixes revisions: {contents:?}");
    contents.remove(0)
}
