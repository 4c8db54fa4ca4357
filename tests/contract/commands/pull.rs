//! `eccfg pull`.

use std::fs;
use std::os::unix::fs::MetadataExt;

use crate::fixture::Server;
use crate::fixture::conflict::ConflictingPair;
use crate::fixture::machine::Machine;

#[test]
fn lists_changed_files_and_reloads_once() {
    let server = Server::start_without_validation();
    let one = Machine::of(&server);
    let two = Machine::of(&server);
    one.write("default/ecelerity.conf", "changed\n");
    one.write("default/new.conf", "new\n");
    one.remove("default/common.conf");
    one.write("global/all.conf", "all\n");
    one.ok("commit --add-all --delete-all -m Why");
    assert_eq!(
        two.ok("pull"),
        "D    default/common.conf\n\
         U    default/ecelerity.conf\n\
         A    default/new.conf\n\
         A    global/all.conf\n\
         OK: default at revision 2, global at revision 2.\n"
    );
    two.assert_clean();
    assert_eq!((two.reloads(), one.reloads()), (1, 0));
    two.ok("pull");
    assert_eq!(two.reloads(), 1, "the second pull changed nothing");
    one.ok("pull");
    one.ok("pull");
    assert_eq!(one.reloads(), 1, "the committing node loads its commit once");
}

#[test]
fn local_changes_are_merged() {
    let server = Server::start();
    let one = Machine::new(&server);
    let two = Machine::new(&server);
    server.git().clone_of("default").push_file("x.conf", "1\n2\n3\n4\n5\n6\n7\n8\n9\n");
    one.bootstrap("");
    two.bootstrap("");
    one.commit_file("x.conf", "one\n2\n3\n4\n5\n6\n7\n8\n9\n");
    two.write("x.conf", "1\n2\n3\n4\n5\n6\n7\n8\ntwo\n");
    two.write("unknown.conf", "unknown\n");
    two.remove("default/common.conf");
    let printed = two.ok("pull");
    assert!(printed.contains("G    x.conf\n"), "{printed}");
    assert_eq!(two.read("x.conf"), "one\n2\n3\n4\n5\n6\n7\n8\ntwo\n");
    assert_eq!(two.ok("status"), "!    default/common.conf\n?    unknown.conf\nM    x.conf\n");
    assert_eq!(
        two.git(".", &["status", "--porcelain"]),
        " D default/common.conf\n M x.conf\n?? unknown.conf\n"
    );
    assert_eq!(two.reloads(), 1);
}

#[test]
fn conflicts_abort_the_pull_and_are_listed() {
    let pair = ConflictingPair::new();
    let before = fs::metadata(&pair.two.conf).unwrap().ino();
    let printed = pair.two.fails(1, "pull");
    assert!(printed.contains("C    both.conf  (changed both locally and upstream)\n"), "{printed}");
    assert!(
        printed.contains("C    gone.conf  (changed locally, deleted or renamed upstream)\n"),
        "{printed}"
    );
    assert!(
        printed.contains("C    left.conf  (deleted or renamed locally, changed upstream)\n"),
        "{printed}"
    );
    assert!(printed.contains("C    new.conf  (added both locally and upstream)\n"), "{printed}");
    let summary = "error: pull aborted: local edits to both.conf, gone.conf, left.conf and 1 more";
    assert!(printed.contains(summary), "{printed}");
    for option in ["--mine", "--theirs", "--manual"] {
        assert!(printed.contains(&format!("`eccfg pull {option}`")), "{printed}");
    }
    assert_eq!(fs::metadata(&pair.two.conf).unwrap().ino(), before);
    assert_eq!(pair.two.read("both.conf"), "mine\n");
    assert_eq!(pair.two.reloads(), 0);
    pair.two.assert_no_leftovers();
}

#[test]
fn mine_keeps_the_local_side() {
    let pair = ConflictingPair::new();
    let two = &pair.two;
    two.ok("pull --mine");
    assert_eq!(two.read("both.conf"), "mine\n");
    assert_eq!(two.read("gone.conf"), "mine\n");
    assert_eq!(two.read("new.conf"), "mine\n");
    assert!(!two.has("left.conf"));
    let status = two.ok("status");
    assert!(!status.contains("C  ") && status.contains("M    both.conf"), "{status}");
    assert_eq!(two.reloads(), 1, "the mail server has not loaded the merged files before");
}

#[test]
fn theirs_keeps_the_upstream_side() {
    let pair = ConflictingPair::new();
    let two = &pair.two;
    two.ok("pull -theirs");
    assert_eq!(two.read("both.conf"), "theirs\n");
    assert_eq!(two.read("left.conf"), "theirs\n");
    assert_eq!(two.read("new.conf"), "theirs\n");
    assert!(!two.has("gone.conf"));
    two.assert_clean();
    assert_eq!(two.reloads(), 1);
}

#[test]
fn manual_leaves_conflict_markers_and_blocks_commits() {
    let pair = ConflictingPair::new();
    let one = &pair.one;
    let two = &pair.two;
    let printed = two.fails(1, "pull --manual");
    for path in ["both.conf", "gone.conf", "left.conf", "new.conf"] {
        assert_eq!(printed.matches(&format!("C    {path}")).count(), 1, "{path}: {printed}");
    }
    assert!(
        printed.contains("`eccfg resolve`") && printed.contains("was not reloaded"),
        "{printed}"
    );
    assert!(!printed.contains("OK"), "{printed}");
    assert_eq!(
        two.read("both.conf"),
        "<<<<<<< local\nmine\n||||||| base\nold\n=======\ntheirs\n>>>>>>> upstream\n"
    );
    assert_eq!(two.read("gone.conf"), "mine\n");
    assert_eq!(two.read("left.conf"), "theirs\n");
    assert_eq!(two.ok("status"), "C    both.conf\nC    gone.conf\nC    left.conf\nC    new.conf\n");
    assert_eq!(
        two.git(".", &["status", "--porcelain"]),
        "UU both.conf\nUD gone.conf\nDU left.conf\nAA new.conf\n"
    );
    assert_eq!(two.reloads(), 0);
    let printed = two.fails(1, "commit -m No");
    assert!(
        printed.contains("unresolved conflicts in both.conf, gone.conf, left.conf, new.conf"),
        "{printed}"
    );
    one.commit_file("other.conf", "other\n");
    let printed = two.fails(1, "pull");
    assert!(printed.contains("unresolved conflicts in"), "{printed}");
    assert_eq!(two.ok("status").matches("C  ").count(), 4);
}

#[test]
fn unreachable_server_is_reported_and_nothing_changes() {
    let mut server = Server::start();
    let machine = Machine::of(&server);
    server.kill();
    let printed = machine.fails(4, "pull");
    assert!(printed.contains(&machine.server), "{printed}");
    machine.assert_clean();
}
