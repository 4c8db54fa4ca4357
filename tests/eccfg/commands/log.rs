//! `eccfg log`.

use crate::fixture::log::revisions;
use crate::fixture::machine::{ECCFG, Machine};
use crate::fixture::{Server, on_terminal, succeeds};

#[test]
fn log_accepts_git_and_svn_ranges_and_filters() {
    let server = Server::start();
    let machine = Machine::of(&server);
    for number in 2..=5 {
        machine.commit_file("new.conf", format!("{number}\n"));
    }
    for (line, expected) in [
        ("log -r 2:4", &["r2", "r3", "r4"][..]),
        ("log -r 4:2", &["r4", "r3", "r2"]),
        ("log -r 3", &["r3"]),
        ("log -c 3", &["r3"]),
        ("log 2..4", &["r4", "r3"]),
        ("log 2", &["r2", "r1"]),
        ("log -r HEAD", &["r5"]),
        ("log -l 2", &["r5", "r4"]),
        ("log --limit 1 -v", &["r5"]),
        ("log -2", &["r5", "r4"]),
        ("log -r 1:HEAD -l 2", &["r1", "r2"]),
        ("log --since 'yesterday' -1", &["r5"]),
        ("log -r '{now}:4'", &["r5", "r4"]),
        ("log -r {2001-01-01}:2", &["r1", "r2"]),
        ("log --author ADMIN -n 1", &["r5"]),
        ("log --grep CHANGE -n 1", &["r5"]),
    ] {
        assert_eq!(revisions(&machine, line), expected, "{line}");
    }
    assert!(machine.fails(1, "log -r {2001-01-01}").contains("there was no revision at"));
    assert!(machine.fails(2, "log --since 2999-01-01").contains("is in the future"));
    for line in
        ["log --until 2001-01-01", "log --author auditor", "log -r 9", "log --until 2.years"]
    {
        let printed = machine.fails(1, line);
        let expected = if line.contains("-r ") { " not found" } else { "no matching revisions" };
        assert!(printed.contains(expected), "{line}: {printed}");
    }
    let lines = machine.ok("log --oneline -2");
    assert_eq!(lines.lines().count(), 2, "{lines}");
    assert!(lines.starts_with("r5 ") && lines.contains(" admin: Change new.conf\nr4 "), "{lines}");
    assert!(machine.ok("log --oneline -v -1").ends_with("   M new.conf\n"));
    assert!(machine.ok("log -p -r 4").contains("\n-3\n+4\n"));
    assert!(machine.ok("log --stat -r 4").contains("1 file changed"));
    let shown = machine.run("show 4");
    assert!(String::from_utf8_lossy(&shown.stdout).contains("\n-3\n+4\n"));
}

#[test]
fn log_follows_renames_and_deletions() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let lines = "1\n2\n3\n4\n5\n6\n7\n8\n";
    machine.commit_file("old.conf", lines);
    machine.commit_file("other.conf", "other\n");
    std::fs::rename(machine.conf.join("old.conf"), machine.conf.join("new.conf")).unwrap();
    machine.ok("commit --add-all --delete-all -m Renamed");
    machine.commit_file("new.conf", format!("{lines}9\n"));
    assert_eq!(revisions(&machine, "log new.conf"), ["r5", "r4", "r2"]);
    assert_eq!(revisions(&machine, "log --follow new.conf"), ["r5", "r4", "r2"]);
    assert_eq!(revisions(&machine, "log -r 1:3 new.conf"), ["r2"]);
    let renamed = machine.ok("log -r 4");
    assert!(renamed.contains("   A new.conf (from old.conf)\n   D old.conf\n"), "{renamed}");
    assert!(machine.ok("log -p -r 2 new.conf").contains("+++ b/old.conf\n"));
    machine.remove("new.conf");
    machine.ok("commit --delete-all -m Gone");
    assert_eq!(revisions(&machine, "log new.conf"), ["r6", "r5", "r4", "r2"]);
}

#[test]
fn log_notes_newer_revisions_on_the_server() {
    let mut server = Server::start();
    let one = Machine::of(&server);
    let two = Machine::of(&server);
    one.commit_file("new.conf", "1\n");
    one.commit_file("new.conf", "2\n");
    let printed = two.warns("log");
    assert!(
        printed.contains("up to revision 1, and the server has 2 newer revisions"),
        "{printed}"
    );
    two.ok("pull");
    two.ok("log");
    server.kill();
    two.ok("log");
}

#[test]
fn log_uses_the_pager_on_a_terminal() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let root = machine.root.display();
    let shown = |pager: &str| {
        let script =
            format!("PAGER='{pager}' NO_COLOR=1 {ECCFG} --root '{root}' log; echo after $?");
        let output = on_terminal(&script).env_remove("ECCFG_PASSWORD").output().unwrap();
        succeeds(output).replace("\r\n", "\n")
    };
    let paged = shown("sed s/^/page:/");
    assert!(paged.contains("page:r1 | ") && paged.ends_with("\nafter 0\n"), "{paged}");
    assert!(shown("no-such-pager").contains("\nr1 | "));
    assert!(shown("").starts_with("-----"));
    assert!(shown("head -n 1").ends_with("-\nafter 0\n"), "the log stops when the pager exits");
}

#[test]
fn commit_encoding_header_is_honored() {
    let server = Server::start();
    let clone = server.git().option("i18n.commitEncoding=ISO-8859-1").clone_of("default");
    let message = clone.path.join(".git/message");
    std::fs::write(&message, b"Gr\xf6\xdfe").unwrap();
    let commit = ["commit", "--allow-empty", "--file", message.to_str().unwrap()];
    succeeds(clone.git(&commit));
    succeeds(clone.git(&["push", "--quiet"]));
    let log = Machine::of(&server).ok("log -n 1");
    assert!(log.contains("\nGr\u{f6}\u{df}e\n"), "{log}");
}

#[test]
fn control_characters_in_messages_are_replaced() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("notes.txt", "1\n");
    let output =
        machine.eccfg(&["commit", "--add-all", "-m", "red \x1b[31m\r alert"]).output().unwrap();
    assert!(output.status.success());
    assert!(!machine.ok("log").contains(['\x1b', '\r']));
}
