//! `eccfg diff`.

use crate::fixture::machine::Machine;
use crate::fixture::{Server, checked_json, succeeds};

#[test]
fn files_in_global_are_shown_with_their_prefix() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("global/all.conf", "one\n");
    machine.write("global/all.conf", "two\n");
    let shown = machine.ok("diff");
    assert!(shown.starts_with("diff --git a/global/all.conf b/global/all.conf\n"), "{shown}");
    assert!(
        shown.ends_with("--- a/global/all.conf\n+++ b/global/all.conf\n@@ -1 +1 @@\n-one\n+two\n"),
        "{shown}"
    );
}

#[test]
fn diff_accepts_git_and_svn_revision_syntax() {
    let server = Server::start();
    let machine = Machine::of(&server);
    for content in ["one\n", "two\n", "three\n"] {
        machine.commit_file("default/new.conf", content);
    }
    machine.commit_file("other.conf", "other\n");
    let git = |from: &str, to: &str| machine.git(".", &["diff", from, to]);
    for (line, expected) in [
        ("diff -r 2:4", git("HEAD~3", "HEAD~1")),
        ("diff -r2:4", git("HEAD~3", "HEAD~1")),
        ("diff --revision r2:r4", git("HEAD~3", "HEAD~1")),
        ("diff 2 4", git("HEAD~3", "HEAD~1")),
        ("diff 2..4", git("HEAD~3", "HEAD~1")),
        ("diff -r 2 -r 4", git("HEAD~3", "HEAD~1")),
        ("diff default 2 4", git("HEAD~3", "HEAD~1")),
        ("diff --name-only 1 4", "A    default/new.conf\n".to_owned()),
        ("diff -r 2:HEAD default", git("HEAD~3", "HEAD~1")),
        ("diff -r PREV:BASE", git("HEAD~1", "HEAD")),
        ("diff HEAD~1", git("HEAD~1", "HEAD")),
        ("diff -c 3", git("HEAD~3", "HEAD~2")),
        ("di -c3", git("HEAD~3", "HEAD~2")),
    ] {
        let output = machine.run(line);
        assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{line}");
    }
    assert!(machine.ok("diff -c 1").contains("+++ b/default/common.conf"));
    assert!(
        machine.ok("diff --stat 2 4").contains("1 file changed, 1 insertion(+), 1 deletion(-)")
    );
    machine.write("default/new.conf", "four\n");
    let shown = machine.ok("diff -r 2 default/new.conf");
    assert!(shown.ends_with("-one\n+four\n"), "{shown}");
    assert!(machine.fails(1, "diff -c x").contains("invalid revision"));
    for line in ["diff -r 99", "diff 2 4 default/nwe.conf"] {
        assert!(machine.fails(1, line).contains(" not found"), "{line}");
    }
    machine.fails(2, "diff -r 1:2 default global");
}

#[test]
fn diff_server_shows_unpulled_changes_without_applying_them() {
    let server = Server::start();
    let one = Machine::of(&server);
    let two = Machine::of(&server);
    one.commit_file("default/new.conf", "new\n");
    one.commit_file("global/all.conf", "all\n");
    two.write("default/common.conf", "local\n");
    assert!(two.ok("diff -r HEAD").contains("-new\n"));
    let shown = two.ok("diff --server");
    assert!(shown.contains("+new\n") && shown.contains("+++ b/global/all.conf\n"), "{shown}");
    assert!(!shown.contains("local"), "{shown}");
    assert_eq!(two.ok("diff -r BASE:HEAD"), shown);
    assert!(!two.ok("diff --server global").contains("new.conf"));
    assert!(!two.has("default/new.conf"));
    two.ok("pull");
    assert_eq!(two.ok("diff --server"), "");
}

#[test]
fn color_is_used_only_on_a_terminal() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("default/common.conf", "changed\n");
    let (_, shown) = machine.interact("diff", &[]);
    assert!(shown.contains("\x1b[32m+changed\x1b[m\n"), "{shown:?}");
    assert!(!machine.ok("diff").contains('\x1b'));
}

#[test]
fn escapes_in_files_reach_a_pipe_but_no_terminal() {
    let server = Server::start();
    let hostile = "# \x1b[8ma\x1b]0;b\x07\rc\u{9b}2J\u{202e}\n";
    server.git().clone_of("default").push_file("a.txt", hostile);
    let machine = Machine::of(&server);
    for line in ["diff -c 2", "log -n 1 --patch", "blame a.txt", "cat a.txt"] {
        let (_, shown) = machine.interact(line, &[]);
        let escaped = r"# \x1b[8ma\x1b]0;b\x07\x0dc\u009b2J\u202e";
        assert!(shown.contains(escaped), "{line}: {shown:?}");
        assert!(machine.ok(line).contains(hostile), "{line}");
    }
}

#[test]
fn read_only_commands_write_no_objects() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("default/common.conf", "changed\n");
    let count = || machine.git(".", &["count-objects", "-v"]);
    let before = count();
    for line in [
        "diff",
        "diff -r 1",
        "blame default/common.conf",
        "status",
        "log",
        "info",
        "cat default/common.conf",
    ] {
        assert!(!machine.ok(line).is_empty());
        assert_eq!(count(), before, "{line}");
    }
}

#[test]
fn effective_diff_compares_two_nodes() {
    let server = Server::start_without_validation();
    let machine = Machine::named(&server, "mta1");
    Machine::named(&server, "plain.example.com").ok("pull");
    machine.write("default/ecelerity.conf", "Max_Retries = 4\n");
    machine.write("mta1/ecelerity.conf", "Max_Retries = 11\n");
    machine.write("mta1/policy.lua", "-- mta1\n");
    succeeds(machine.run("commit --add-all -m Retries"));
    succeeds(machine.run("subcluster create west"));
    let west = Machine::new(&server);
    west.bootstrap("--clustername west --node-name west1");
    west.commit_file("default/ecelerity.conf", "Max_Retries = 9\n");
    west.ok("pull");
    machine.ok("pull");
    machine.write("mta2/ecelerity.conf", "Max_Retries = 77\n");
    machine.write("lua/shared.lua", "-- shared\n");

    for (names, expected) in [
        ("mta1 mta2", "max_retries: 11 -> 77\n"),
        ("mta1 mta2", "not compared: mta1/policy.lua\n"),
        ("plain.example.com MTA1", "max_retries: 4 -> 11\n"),
        ("mta1 west1", "max_retries: 11 -> 9\n"),
        ("mta1:2 plain:2", "max_retries: 11 -> 4\n"),
        ("./mta1 ./default", "No effective changes.\n"),
    ] {
        let shown = succeeds(machine.run(&format!("diff --effective {names}")));
        assert!(shown.contains(expected), "{names}: {shown}");
    }
    checked_json(
        "eccfg diff --effective",
        &succeeds(machine.run("diff --effective mta1 mta2 --json")),
    );
    for (code, line, expected) in [
        (1, "diff --effective mta1 mta9", "node \"mta9\" not found"),
        (1, "diff --effective mta1 lua", "./lua"),
        (1, "diff --effective --node mta9", "known nodes: mta1, mta2"),
        (1, "eval --node west1 max_retries", "west1 belongs to subcluster west"),
        (1, "diff lua", "not under version control"),
        (2, "diff --effective mta1 mta2 -r 1", "mta1:REVISION"),
        (2, "diff --effective mta1 mta2 --node mta1", "cannot use --node"),
        (2, "diff --effective mta1 mta2 plain", "further arguments"),
        (1, "diff --effective mta1 default", "not a subcluster"),
        (2, "diff --effective mta1 mta2 --subcluster west", "--subcluster"),
        (2, "diff -c 2 1", "cannot use --change"),
    ] {
        let printed = machine.fails(code, line);
        assert!(printed.contains(expected), "{line}: {printed}");
    }

    Machine::named(&server, "mta2").ok("pull");
    machine.ok("add mta2");
    let noted = machine.run("diff mta1 mta2").stderr;
    assert!(String::from_utf8_lossy(&noted).contains("`eccfg diff --effective mta1 mta2`"));
}
