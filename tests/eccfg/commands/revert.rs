//! `eccfg revert`.

use std::fs;

use crate::fixture::machine::Machine;
use crate::fixture::{Server, text};

#[test]
fn revert_restores_a_directory_and_preserves_modes() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.chmod("default/common.conf", 0o600);
    machine.write("default/common.conf", "changed\n");
    machine.ok("revert default");
    assert_eq!(machine.mode("default/common.conf"), 0o600);
    fs::remove_dir_all(machine.conf.join("default")).unwrap();
    machine.ok("revert default");
    machine.assert_clean();
}

#[test]
fn revert_keeps_uncommitted_files() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("default/unknown.conf", "precious\n");
    machine.write("default/added.conf", "precious\n");
    machine.git(".", &["add", "default/added.conf"]);
    machine.ok("revert default");
    assert_eq!(machine.ok("status"), "?    default/added.conf\n?    default/unknown.conf\n");
    assert_eq!(machine.ok("revert --quiet default"), "");
}

#[test]
fn naming_an_untracked_file_is_an_error() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("default/unknown.conf", "precious\n");
    machine.write("default/common.conf.orig", "precious\n");
    machine.write("default/common.conf", "changed\n");
    for file in ["default/unknown.conf", "default/common.conf.orig"] {
        let printed = machine.fails(1, &format!("revert default/common.conf {file}"));
        assert!(
            printed.contains(&format!("cannot revert {file}: it is not under version control")),
            "{printed}"
        );
    }
    assert_eq!(machine.read("default/common.conf"), "changed\n");
    assert_eq!(machine.ok("revert default/ecelerity.conf"), "Nothing to revert\n");
}

#[test]
fn revision_argument_suggests_revert_revision() {
    let server = Server::start();
    let machine = Machine::of(&server);
    for revision in ["7", "r7"] {
        let printed = machine.fails(1, &format!("revert {revision}"));
        assert!(printed.ends_with(&format!("`eccfg undo {revision}`\n")), "{printed}");
    }
}

#[test]
fn dot_is_accepted_only_inside_the_working_copy() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("default/common.conf", "changed\n");
    machine.write("global/all.conf", "new\n");
    let tree = machine.conf.display().to_string();
    for line in ["revert .", "revert ..", "revert default/..", "status ."] {
        let printed = machine.fails(2, line);
        assert!(printed.contains("is outside the working copy"), "{printed}");
    }
    // As from an unset shell variable.
    machine.fails(2, "revert ''");
    let other = machine.root.join("other/conf");
    machine.ok(&format!("bootstrap --wc '{}' {}", other.display(), machine.server));
    let revert = |directory: &std::path::Path| {
        let output = machine.eccfg(&["revert", "."]).current_dir(directory).output().unwrap();
        (output.status.code(), text(&output))
    };
    for directory in [other.clone(), other.join("default")] {
        let (code, printed) = revert(&directory);
        assert_eq!(code, Some(2), "{printed}");
        assert!(printed.contains(&tree) && printed.contains("add `--wc "), "{printed}");
    }
    assert_eq!(machine.read("default/common.conf"), "changed\n");
    let (code, printed) = revert(&machine.conf.join("default"));
    assert_eq!((code, &*printed), (Some(0), "Reverted default/common.conf\n"));
    machine.write("default/common.conf", "changed\n");
    machine.ok(&format!("revert --wc '{tree}/default' ."));
    assert_eq!(machine.ok("status"), "?    global/all.conf\n");
}

#[test]
fn revert_fails_if_a_file_and_a_directory_have_swapped_types() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.remove("default/common.conf");
    machine.write("default/common.conf/inside", "precious\n");
    let printed = machine.fails(1, "revert default/common.conf");
    assert!(
        printed.contains("default/common.conf is now a directory\nhint: to move it aside"),
        "{printed}"
    );
    machine.assert_no_leftovers();
    machine.remove("default/common.conf/inside");
    machine.ok("revert default/common.conf");
    machine.assert_clean();
    fs::rename(machine.conf.join("default"), machine.root.join("default")).unwrap();
    machine.write("default", "precious\n");
    let printed = machine.fails(1, "revert default/common.conf");
    assert!(
        printed.contains("default is no longer a directory\nhint: to move it aside"),
        "{printed}"
    );
    assert_eq!(machine.read("default"), "precious\n");
}

#[test]
fn leftover_temporary_file_does_not_block_revert() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write_etc(".conf.file", "half\n");
    machine.write("default/common.conf", "changed\n");
    machine.ok("revert default/common.conf");
    machine.assert_clean();
}

#[test]
fn next_pull_unloads_discarded_edits_that_an_update_has_loaded() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("default/common.conf", "# draft\n");
    server.git().clone_of("default").push_file("a.conf", "new\n");
    machine.ok("pull");
    let reloads = machine.reloads();
    machine.ok("pull");
    assert_eq!(machine.reloads(), reloads);

    machine.ok("revert default/common.conf");
    machine.ok("pull");
    assert_eq!(machine.reloads(), reloads + 1);

    machine.write("default/common.conf", "# perhaps loaded by hand\n");
    machine.ok("revert default/common.conf");
    machine.ok("pull");
    assert_eq!(machine.reloads(), reloads + 2);
}
