//! `eccfg commit`.

use std::fs::{self, Permissions};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{PermissionsExt, symlink};

use crate::fixture::machine::Machine;
use crate::fixture::{Server, succeeds};

#[test]
fn commit_reports_waves_and_freezes_that_the_node_has_not_pulled() {
    for (rollout, options, expected) in [
        ("waves = ( \"50%\" )", "", "will roll out in waves. To follow it, run `eccfg rollout "),
        ("freeze = yes", "", "Rollouts of default are frozen."),
        ("freeze = yes", "--now", "on their next pull"),
    ] {
        let server = Server::start();
        let machine = Machine::of(&server);
        let settings = format!("rollout {{ {rollout} }}\n");
        server.git().clone_of("global").push_file("ecconfigd.conf", settings);
        machine.write("default/common.conf", machine.read("default/common.conf") + "# changed\n");
        let printed = machine.ok(&format!("commit -m Change {options}"));
        let (_, next_step) = printed.split_once("Committed revision 2.\n").unwrap();
        assert!(next_step.contains(expected), "{rollout} {options}: {printed}");
        if options != "--now" {
            assert!(
                printed.ends_with("its mail server when the rollout reaches it.\n"),
                "{printed}"
            );
            assert_eq!(machine.reloads(), 0);
            machine.ok("pull");
            let is_reached = rollout != "freeze = yes";
            assert_eq!(machine.reloads(), usize::from(is_reached), "{rollout} {options}");
        }
    }
}

#[test]
fn commit_that_starts_a_freeze_is_not_reported_as_frozen() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("global/ecconfigd.conf", "rollout { freeze = yes }\n");
    let printed = succeeds(machine.run("commit --add-all -m Freeze"));
    assert!(printed.contains("on their next pull (see `eccfg nodes`).\n"), "{printed}");
}

#[test]
fn change_that_cannot_be_scheduled_is_an_error() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.ok("freeze --at +60m holiday");
    let printed = machine.fails(1, "unfreeze --at +120m");
    assert!(printed.contains("nothing was scheduled"), "{printed}");
}

#[test]
fn commit_in_a_git_clone_leaves_the_edits_of_the_node_alone() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("default/common.conf", "# changed\n");
    let clone = server.git().clone_of("default");
    let mut commit = machine.eccfg(&["commit", "-m", "Change"]);
    let output = commit.current_dir(&clone.path).output().unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert!(machine.ok("status").contains("common.conf"));
}

#[test]
fn commit_does_not_mention_a_mail_server_that_the_node_lacks() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("default/common.conf", "# changed\n");
    let mut commit = machine.eccfg(&["commit", "-m", "Change"]);
    let printed = succeeds(commit.env_remove("ECCFG_RELOAD").output().unwrap());
    assert!(!printed.contains("mail server"), "{printed}");
}

#[test]
fn quiet_commit_prints_nothing() {
    let server = Server::start_without_validation();
    let machine = Machine::of(&server);
    machine.write("default/ecelerity.conf", "changed\n");
    assert_eq!(machine.ok("commit --quiet -m Why"), "");
    assert_eq!(server.revision("default"), 2);
}

#[test]
fn empty_message_aborts_the_commit() {
    let server = Server::start_without_validation();
    let machine = Machine::of(&server);
    machine.write("default/ecelerity.conf", "changed\n");
    for line in ["commit -m ''", "commit -m ' '"] {
        let printed = machine.fails(2, line);
        assert!(printed.contains("provide one with --message TEXT"), "{printed}");
    }
    assert_eq!(server.revision("default"), 1);
    let (code, shown) = machine.interact("commit", &[("Commit message: ", "")]);
    assert_eq!((code, server.revision("default")), (Some(2), 1), "{shown}");
}

#[test]
fn message_defaults_to_the_file_names_without_a_terminal() {
    let server = Server::start();
    let machine = Machine::of(&server);
    for path in ["a.conf", "b.conf", "c.conf", "d.conf"] {
        machine.write(path, "new\n");
    }
    machine.ok("commit --add-all");
    let subject = machine.git(".", &["log", "-1", "--format=%s"]);
    assert_eq!(subject, "Change a.conf, b.conf, c.conf and 1 more\n");
}

#[test]
fn untracked_and_missing_files_abort_the_commit_without_a_terminal() {
    let server = Server::start_without_validation();
    let machine = Machine::of(&server);
    machine.write("default/new.conf", "new\n");
    machine.remove("default/common.conf");
    machine.write("default/ecelerity.conf", "include new.conf\n");
    for line in
        ["commit -m Why", "commit --add-all", "commit --delete-all --quiet", "commit default"]
    {
        let printed = machine.fails(8, line);
        assert_eq!(printed.contains("default/new.conf"), !line.contains("--add-all"), "{printed}");
        assert_eq!(printed.contains("common.conf"), !line.contains("--delete-all"), "{printed}");
        assert!(
            printed.contains("--add-all") && printed.contains("eccfg commit FILE"),
            "{printed}"
        );
    }
    assert_eq!(server.revision("default"), 1);
    machine.ok("commit --add-all --delete-all -m Why");
    machine.assert_clean();
}

#[test]
fn editor_backups_are_committed_only_if_named() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let left = [
        "#ecelerity.conf#",
        ".#ecelerity.conf",
        ".ecelerity.conf.swp",
        "4913",
        "a.conf.dpkg-dist",
        "a.conf.orig",
        "a.conf.rej",
        "a.conf.rpmnew",
        "a.conf~",
    ];
    left.iter().for_each(|name| machine.write(&format!("default/{name}"), "left\n"));
    machine.write("global/a.conf~", "left\n");
    machine.assert_clean();
    assert_eq!(machine.ok("commit --add-all default"), "Nothing to commit\n");
    let stdout = machine.ok("status --ignored");
    let lines: Vec<String> = left.iter().map(|name| format!("I    default/{name}\n")).collect();
    assert_eq!(stdout, lines.concat() + "I    global/a.conf~\n");
    assert_eq!(machine.ok("status --ignored global"), "I    global/a.conf~\n");
    let stdout = machine.ok("commit default/a.conf.orig");
    assert!(stdout.starts_with("Adding         default/a.conf.orig\n"), "{stdout}");
    machine.assert_clean();
}

#[test]
fn changes_are_listed_before_the_message_prompt() {
    let server = Server::start_without_validation();
    let machine = Machine::of(&server);
    machine.write("default/ecelerity.conf", "changed\n");
    machine.write("default/new.conf", "new\n");
    let replies = ["status", "ls", "Listen elsewhere"].map(|input| ("Commit message: ", input));
    let (code, shown) = machine.interact("commit --add-all", &replies);
    assert_eq!(code, Some(0), "{shown}");
    let list = "Changes to be committed:\n    M    default/ecelerity.conf\n    A    default/new.conf\nCommit message: ";
    assert!(shown.contains(list), "{shown}");
    assert!(shown.contains("\"status\" looks like a command, not a commit message"), "{shown}");
    assert_eq!(machine.git(".", &["log", "-1", "--format=%s"]), "Listen elsewhere\n");
}

#[test]
fn message_can_be_written_in_an_editor() {
    let server = Server::start_without_validation();
    let mut machine = Machine::of(&server);
    let editor = machine.root.join("editor");
    machine.editor = Some(editor.clone());
    machine.write("default/ecelerity.conf", "changed\n");
    let commit = |script: &str| {
        fs::write(&editor, format!("#!/bin/sh\n{script}\n")).unwrap();
        fs::set_permissions(&editor, Permissions::from_mode(0o755)).unwrap();
        machine.interact("commit", &[])
    };
    for (script, code) in [("exit 3", 1), ("echo '# nothing' >>\"$1\"", 2)] {
        let (exit_code, shown) = commit(script);
        assert_eq!((exit_code, server.revision("default")), (Some(code), 1), "{shown}");
    }
    let (code, shown) = commit("cat \"$1\"; printf 'Why\\n\\nBecause\\n# no\\n' >\"$1\"");
    assert_eq!(code, Some(0), "{shown}");
    assert!(shown.contains("#     M    default/ecelerity.conf\n"), "{shown}");
    assert_eq!(machine.git(".", &["log", "-1", "--format=%B"]), "Why\n\nBecause\n");
}

#[test]
fn commit_prompts_for_each_file_and_once_per_new_directory() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("n1/a.conf", "a\n");
    machine.write("n1/b/c.conf", "c\n");
    machine.write("other.conf", "no\n");
    machine.remove("default/ecelerity-cluster.conf");
    let replies = [
        ("Delete default/ecelerity-cluster.conf? (y/n) ", "y"),
        ("Add n1? (y/n) ", "y"),
        ("Add other.conf? (y/n) ", "n"),
        ("Commit message: ", "A reason"),
    ];
    let (code, shown) = machine.interact("commit", &replies);
    assert_eq!(code, Some(0), "{shown}");
    assert_eq!(shown.matches("(y/n)").count(), 3, "{shown}");
    assert_eq!(machine.ok("status"), "?    other.conf\n");
    assert_eq!(machine.git(".", &["log", "-1", "--format=%s"]), "A reason\n");
    assert!(machine.git(".", &["ls-files"]).contains("n1/b/c.conf"));
}

#[test]
fn identical_concurrent_change_is_not_a_conflict() {
    let server = Server::start_without_validation();
    let one = Machine::of(&server);
    let two = Machine::of(&server);
    one.commit_file("default/common.conf", "same\n");
    two.write("default/common.conf", "same\n");
    let stdout = two.ok("commit -m Two");
    assert!(stdout.contains("the server already has these changes"), "{stdout}");
    two.assert_clean();
    assert_eq!(server.revision("default"), 2);
    two.ok("pull");
    two.assert_clean();
}

#[test]
fn contents_are_preserved_byte_for_byte() {
    let server = Server::start();
    let one = Machine::of(&server);
    let two = Machine::of(&server);
    one.write("bytes/crlf.conf", "a\r\nb\r\n");
    one.write("bytes/empty.conf", "");
    one.write("bytes/binary", [0, 159, 146, 150, 13, 10, 0]);
    one.write("bytes/no newline", "x");
    one.write("bytes/$Id$ é.conf", "$Id$\n");
    one.write("bytes/run.sh", "#!/bin/sh\n");
    one.chmod("bytes/run.sh", 0o755);
    symlink("../default/nowhere", one.conf.join("bytes/link")).unwrap();
    one.ok("commit --add-all -m Bytes");
    one.assert_clean();
    two.ok("pull");
    two.assert_clean();
    for name in ["crlf.conf", "empty.conf", "binary", "no newline", "$Id$ é.conf", "run.sh"] {
        let read =
            |machine: &Machine| std::fs::read(machine.conf.join("bytes").join(name)).unwrap();
        assert_eq!(read(&one), read(&two), "{name}");
    }
    assert_eq!(two.mode("bytes/run.sh") & 0o111, 0o111);
    let link = std::fs::read_link(two.conf.join("bytes/link")).unwrap();
    assert_eq!(link.to_str(), Some("../default/nowhere"));
}

#[test]
fn executable_bit_is_versioned() {
    let server = Server::start();
    let one = Machine::of(&server);
    let two = Machine::of(&server);
    one.commit_file("run.sh", "#!/bin/sh\n");
    two.ok("pull");
    two.chmod("run.sh", 0o600);
    assert_eq!(two.ok("status"), "", "read permissions are not versioned");
    one.chmod("run.sh", 0o755);
    assert_eq!(one.ok("status"), "M    run.sh\n");
    one.ok("commit -m Run");
    one.assert_clean();
    two.ok("pull");
    assert_eq!(two.mode("run.sh"), 0o700, "execute permission follows read permission");
}

#[test]
fn path_can_change_between_file_directory_and_symlink() {
    let server = Server::start();
    let one = Machine::of(&server);
    let two = Machine::of(&server);
    one.commit_file("thing", "file\n");
    two.ok("pull");
    one.remove("thing");
    one.write("thing/inside", "inside\n");
    assert_eq!(one.ok("status"), "!    thing\n?    thing/inside\n");
    one.ok("commit --add-all --delete-all -m Directory");
    one.assert_clean();
    two.ok("pull");
    two.assert_clean();
    assert_eq!(two.read("thing/inside"), "inside\n");
    std::fs::remove_dir_all(one.conf.join("thing")).unwrap();
    one.write("thing", "file again\n");
    one.ok("commit --add-all --delete-all -m File");
    one.assert_clean();
    two.ok("pull");
    two.assert_clean();
    assert_eq!(two.read("thing"), "file again\n");
    one.remove("thing");
    symlink("default", one.conf.join("thing")).unwrap();
    assert_eq!(one.ok("status"), "M    thing\n");
    one.ok("commit -m Link");
    one.assert_clean();
    two.ok("pull");
    two.assert_clean();
    assert!(two.conf.join("thing").is_symlink());
}

#[test]
fn non_utf8_file_name_is_rejected() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let name = std::ffi::OsStr::from_bytes(b"bad-\xff.conf");
    std::fs::write(machine.conf.join(name), "x\n").unwrap();
    assert_eq!(machine.ok("status"), "?    bad-\u{fffd}.conf\n");
    let printed = machine.fails(1, "commit --add-all -m Bad");
    assert!(printed.contains("bad-\u{fffd}.conf") && printed.contains("UTF-8"), "{printed}");
    server.git().clone_of("default").push_file("new.conf", "new\n");
    machine.ok("pull");
    assert!(machine.conf.join(name).exists());
}

#[test]
fn ignored_files_are_not_listed_or_committed() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write(".gitignore", "*.swp\n/private/\n");
    machine.write("default/.x.swp", "swap\n");
    machine.write("private/key", "key\n");
    assert_eq!(machine.ok("status"), "?    .gitignore\n");
    machine.ok("commit --add-all -m Ignore");
    machine.assert_clean();
    server.git().clone_of("default").push_file("new.conf", "new\n");
    machine.ok("pull");
    assert_eq!(
        (machine.read("default/.x.swp"), machine.read("private/key")),
        ("swap\n".into(), "key\n".into())
    );
    machine.assert_clean();
}

#[test]
fn service_account_and_wrong_password_cannot_commit() {
    let server = Server::start_without_validation();
    let machine = Machine::of(&server);
    machine.write("default/ecelerity.conf", "changed\n");
    let password = server.password("ecuser");
    let printed = machine.fails(1, &format!("-u ecuser -p {password} commit -m Why"));
    assert!(printed.contains("this account can only push to the running branch"), "{printed}");
    assert_eq!(machine.ok("status"), "M    default/ecelerity.conf\n");
    let printed = machine.fails(3, "-p wrong commit -m Why");
    assert!(printed.contains("admin"), "{printed}");
}

#[test]
fn changes_staged_with_git_are_committed() {
    let server = Server::start_without_validation();
    let machine = Machine::of(&server);
    machine.write("default/new.conf", "new\n");
    machine.write("default/common.conf", "changed\n");
    machine.git(".", &["add", "default/new.conf", "default/common.conf"]);
    machine.git(".", &["rm", "--quiet", "default/eccluster.conf"]);
    assert_eq!(
        machine.ok("status"),
        "M    default/common.conf\nD    default/eccluster.conf\nA    default/new.conf\n"
    );
    machine.ok("commit -m Staged");
    machine.assert_clean();
}

#[test]
fn commit_made_with_git_remains_a_local_change() {
    let server = Server::start_without_validation();
    let one = Machine::of(&server);
    let two = Machine::of(&server);
    two.write("default/common.conf", "changed\n");
    two.git(".", &["commit", "--quiet", "--all", "-m", "Manual commit"]);
    two.git(".", &["switch", "--quiet", "-c", "topic"]);
    assert_eq!(two.ok("status"), "M    default/common.conf\n");
    one.commit_file("new.conf", "new\n");
    two.ok("pull");
    assert_eq!(two.read("default/common.conf"), "changed\n");
    assert_eq!(two.ok("status"), "M    default/common.conf\n");
    two.ok("commit -m 'Commit with eccfg'");
    two.assert_clean();
    one.ok("pull");
    assert_eq!(one.read("default/common.conf"), "changed\n");
}

#[test]
fn conflict_in_global_also_aborts_the_subcluster_commit() {
    let server = Server::start_without_validation();
    let one = Machine::of(&server);
    let two = Machine::of(&server);
    one.commit_file("global/all.conf", "one\n");
    two.write("default/common.conf", "two\n");
    two.write("global/all.conf", "two\n");
    let printed = two.fails(1, "commit --add-all -m Both");
    assert!(printed.contains("commit aborted") && printed.contains("global/all.conf"), "{printed}");
    assert_eq!(two.ok("status"), "M    default/common.conf\n?    global/all.conf\n");
    assert_eq!(server.revision("default"), 1);
}
