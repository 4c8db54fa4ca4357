//! `eccfg resolve`.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn resolved_file_is_an_ordinary_change() {
    let pair = InConflict::new();
    let node = &pair.node;
    let printed = node.fails(1, "resolve both.conf");
    assert!(printed.contains("still contains conflict markers"), "{printed}");
    assert!(node.ok("status both.conf").starts_with('C'));
    node.write("both.conf", "fixed\n");
    assert_eq!(node.ok("resolve both.conf"), "Resolved conflict in both.conf\n");
    assert_eq!(node.ok("status both.conf"), "M    both.conf\n");
    assert!(node.ok("resolve both.conf").starts_with("No conflicts to resolve."));
    node.write("new.conf", "fixed\n");
    node.ok("resolve");
    assert_eq!(
        node.ok("status"),
        "M    both.conf\nA    gone.conf\nM    left.conf\nM    new.conf\n"
    );
    node.ok("commit -m Fixed");
    node.assert_clean();
    assert_eq!(pair.read_from_server("both.conf"), "fixed\n");
    assert_eq!(pair.read_from_server("gone.conf"), "mine\n");
}

#[test]
fn resolve_defaults_to_all_files() {
    let pair = InConflict::new();
    pair.node.ok("resolve --revert");
    pair.node.assert_clean();
}

#[test]
fn removed_file_resolves_to_a_deletion() {
    let pair = InConflict::new();
    let node = &pair.node;
    for path in ["both.conf", "gone.conf", "left.conf", "new.conf"] {
        node.remove(path);
    }
    node.ok("resolve both.conf gone.conf left.conf new.conf");
    assert_eq!(node.ok("status"), "D    both.conf\nD    left.conf\nD    new.conf\n");
    node.ok("commit -m Gone");
    node.assert_clean();
}

#[test]
fn resolve_revert_discards_the_local_side() {
    let pair = InConflict::new();
    let node = &pair.node;
    node.ok("resolve --revert both.conf gone.conf left.conf new.conf");
    node.assert_clean();
    assert_eq!(node.read("both.conf"), "theirs\n");
    assert!(!node.has("gone.conf"));
    assert_eq!(node.ok("commit"), "Nothing to commit\n");
}

#[test]
fn one_side_can_be_chosen_for_one_file_or_all() {
    for (options, both, has_gone, has_left) in [
        ("--mine", "mine\n", true, false),
        ("--accept mine-full", "mine\n", true, false),
        ("--theirs", "theirs\n", false, true),
        ("--accept=theirs-conflict", "theirs\n", false, true),
    ] {
        let pair = InConflict::new();
        let node = &pair.node;
        // Restore the local deletion that caused the conflict.
        node.remove("left.conf");
        node.ok(&format!("resolve {options} both.conf"));
        assert_eq!(node.read("both.conf"), both, "{options}");
        assert!(node.ok("status").contains("C    new.conf\n"));
        node.ok(&format!("resolve {options} --all"));
        assert_eq!(node.read("new.conf"), both, "{options}");
        assert_eq!(
            (node.has("gone.conf"), node.has("left.conf")),
            (has_gone, has_left),
            "{options}"
        );
        node.ok("commit -m Settled");
        node.assert_clean();
    }
}

#[test]
fn choosing_a_side_keeps_the_cleanly_merged_hunks() {
    let server = Server::start();
    let one = Machine::of(&server);
    let two = Machine::of(&server);
    let lines = |first: &str, last: &str| format!("{first}\n2\n3\n4\n5\n6\n{last}\n");
    one.commit_file("x.conf", lines("1", "7"));
    two.ok("pull");
    one.commit_file("x.conf", lines("theirs", "theirs"));
    two.write("x.conf", lines("mine", "7"));
    let printed = two.fails(1, "pull --manual");
    assert!(printed.contains("eccfg resolve --mine"), "{printed}");
    two.ok("resolve --mine x.conf");
    assert_eq!(two.read("x.conf"), lines("mine", "theirs"));
}

#[test]
fn revert_also_clears_conflicts() {
    let pair = InConflict::new();
    pair.node.ok(&format!("revert '{}'", pair.node.conf.display()));
    pair.node.assert_clean();
    assert_eq!(pair.node.read("new.conf"), "theirs\n");
}

/// A machine with conflicts left by `pull --manual`.
struct InConflict {
    node: Machine,
    server: Server,
}

impl InConflict {
    fn new() -> Self {
        let server = Server::start();
        let clone = server.git().clone_of("default");
        for name in ["both.conf", "gone.conf"] {
            clone.write(name, "old\n");
        }
        clone.push_file("left.conf", "old\n");
        let node = Machine::of(&server);
        clone.write("both.conf", "theirs\n");
        clone.write("left.conf", "theirs\n");
        std::fs::remove_file(clone.path.join("gone.conf")).unwrap();
        clone.push_file("new.conf", "theirs\n");
        for name in ["both.conf", "gone.conf", "new.conf"] {
            node.write(name, "mine\n");
        }
        node.remove("left.conf");
        node.fails(1, "pull --manual");
        // The file was deleted locally. Resolving must keep this new version.
        node.write("left.conf", "fixed\n");
        Self { node, server }
    }

    fn read_from_server(&self, path: &str) -> String {
        self.server.curl(&format!("/config/default/boot/{path}")).send().text()
    }
}
