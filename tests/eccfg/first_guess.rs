//! Everyday tasks, typed the way a Subversion or git user would first guess. Each guess must either work or name the
//! right command.

use crate::fixture::machine::Machine;
use crate::fixture::{Server, scratch_dir, text};

/// A machine with three revisions after the first, each changing a different line in `a.conf`.
struct Site {
    server: Server,
    one: Machine,
}

const BEFORE: &str = "a\nb\nc\nd\ne\nf\ng\n";

impl Site {
    fn new() -> Self {
        let server = Server::start();
        let one = Machine::of(&server);
        one.commit_file("a.conf", BEFORE);
        one.commit_file("a.conf", BEFORE.replace('a', "A"));
        one.commit_file("a.conf", BEFORE.replace('a', "A").replace('g', "G"));
        Self { server, one }
    }

    fn other(&self) -> Machine {
        Machine::of(&self.server)
    }
}

/// Each command line must succeed and print `expected`.
#[track_caller]
fn each_prints(machine: &Machine, lines: &[&str], expected: &str) {
    for line in lines {
        let output = machine.run(line);
        let printed = text(&output);
        assert!(output.status.success() && printed.contains(expected), "{line}: {printed}");
    }
}

#[test]
fn create_copy_and_list_subclusters() {
    let site = Site::new();
    each_prints(&site.one, &["subcluster create west"], "west");
    each_prints(&site.one, &["subcluster copy --with-history default east"], "east");
    each_prints(&site.one, &["subcluster clusters", "subcluster list", "subcluster ls"], "west");
}

#[test]
fn commit_two_changed_files_separately() {
    let site = Site::new();
    for (number, line) in ["commit a.conf -m One", "ci -m One a.conf"].iter().enumerate() {
        site.one.write("a.conf", format!("{number}\n"));
        site.one.write("default/common.conf", format!("# {number}\n"));
        each_prints(&site.one, &[line], "Committed revision");
        each_prints(&site.one, &["st", "stat", "status"], "M    default/common.conf");
        each_prints(&site.one, &["commit -m Other"], "Committed revision");
        assert_eq!(site.one.ok("status"), "");
    }
}

#[test]
fn resolve_a_conflict_with_either_side() {
    let site = Site::new();
    let two = site.other();
    for (end, expected) in [
        ("resolve --mine a.conf", "two\n"),
        ("resolve --theirs a.conf", "one\n"),
        ("resolve --accept mine-full a.conf", "two\n"),
        ("resolve --accept=theirs-full a.conf", "one\n"),
    ] {
        site.one.run("pull");
        site.one.write("a.conf", format!("{end}\n"));
        site.one.ok("commit -m First");
        two.ok("pull --theirs");
        site.one.write("a.conf", "one\n");
        site.one.ok("commit -m One");
        two.write("a.conf", "two\n");
        assert!(two.fails(1, "up").contains("C    a.conf"));
        two.fails(1, "pull --manual");
        each_prints(&two, &["status"], "C    a.conf");
        each_prints(&two, &[end], "");
        assert_eq!(two.read("a.conf"), expected, "{end}");
        two.run("commit -m Two");
    }
}

#[test]
fn compare_and_inspect_revisions() {
    let site = Site::new();
    let two = site.other();
    site.one.commit_file("new.conf", "new\n");
    let lines =
        ["diff -r 2:3", "diff -r2:3", "diff 2 3", "diff 2..3", "diff -c 3", "di -r 2:3 a.conf"];
    each_prints(&site.one, &lines, "+A");
    each_prints(&two, &["diff --server", "diff -r BASE:HEAD --server"][..1], "+new");
    each_prints(&two, &["pull --dry-run"], "new.conf");
    each_prints(&site.one, &["cat -r 2 a.conf", "cat a.conf -r 2"], "a\nb\n");
    each_prints(&site.one, &["ls", "list", "ls -r 2"], "a.conf");
    each_prints(&site.one, &["log -l 1", "log -1", "log -n 1", "log -r 5"], "r5 ");
    each_prints(&site.one, &["log a.conf", "log -r 3:4", "log --author admin"], "r4 ");
    each_prints(
        &site.one,
        &["blame a.conf", "annotate a.conf", "ann a.conf", "praise a.conf"],
        "4",
    );
}

#[test]
fn undo_the_latest_or_an_earlier_revision() {
    for (lines, expected) in [
        (&["rollback --yes 3", "revert-revision --yes 4"][..], BEFORE.replace('a', "A")),
        (&["rollback --yes 2", "rollback --yes -r 2"], BEFORE.to_owned()),
        (&["revert-revision --yes 3", "undo --yes r3"], BEFORE.replace('g', "G")),
    ] {
        for line in lines {
            let site = Site::new();
            each_prints(&site.one, &[line], "Committed revision 5");
            assert_eq!(site.one.read("a.conf"), expected, "{line}");
        }
    }
}

#[test]
fn missing_revision_argument_explains_how_to_find_one() {
    let site = Site::new();
    let printed = site.one.fails(2, "rollback");
    assert!(printed.contains("to list the revisions, run `eccfg log`"), "{printed}");
}

#[test]
fn reverting_a_change_covers_its_part_in_global() {
    let site = Site::new();
    site.one.write("a.conf", "changed\n");
    site.one.write("global/all.conf", "new\n");
    site.one.ok("commit --add-all -m Both");
    let printed = site.one.ok("revert-revision --yes HEAD");
    assert!(printed.contains("    revision 2 of global by admin: Both\n"), "{printed}");
    assert!(!site.one.has("global/all.conf"));
}

#[test]
fn restore_deleted_files_and_older_versions() {
    let site = Site::new();
    for line in ["restore a.conf", "restore -r 4 a.conf", "restore a.conf -r 4"] {
        site.one.ok("delete a.conf");
        site.one.ok("commit -m Gone");
        each_prints(&site.one, &[line], "a.conf");
        site.one.ok("commit --add-all -m Back");
        assert!(site.one.read("a.conf").starts_with("A\n"));
    }
    each_prints(&site.one, &["restore -r 2 a.conf"], "a.conf");
    assert_eq!(site.one.read("a.conf"), BEFORE);
    each_prints(&site.one, &["revert a.conf"], "");
    assert!(site.one.read("a.conf").starts_with("A\n"));
}

#[test]
fn renamed_and_deleted_files_keep_their_history() {
    let site = Site::new();
    std::fs::rename(site.one.conf.join("a.conf"), site.one.conf.join("b.conf")).unwrap();
    site.one.ok("commit --add-all --delete-all -m Rename");
    each_prints(&site.one, &["log b.conf"], "r2 ");
    each_prints(&site.one, &["log a.conf"], "r3 ");
}

#[test]
fn commit_explains_how_the_change_takes_effect_on_this_node() {
    let site = Site::new();
    site.one.write("a.conf", "changed\n");
    let (_, screen) = site.one.interact("commit -m Why", &[]);
    assert!(screen.contains("will reload its mail server on its next pull"), "{screen}");

    let boot = std::fs::read_to_string(site.one.etc("cluster.boot")).unwrap();
    site.one.write_etc("cluster.boot", &format!("{boot}reload_config_on_update=false\n"));
    site.one.write("a.conf", "changed again\n");
    let printed = site.one.ok("commit -m Why");
    assert!(printed.contains("To reload it, run `echo reload"), "{printed}");
}

#[test]
fn wrong_password_and_unreachable_server_have_distinct_errors() {
    let site = Site::new();
    assert!(
        site.one
            .fails(3, "nodes -u admin -p wrong")
            .contains("wrong username or password for admin")
    );
    let Site { server, one } = site;
    drop(server);
    assert!(one.fails(4, "pull").contains("run `systemctl status ecconfigd` on 127.0.0.1"));
}

/// Inside the working copy, paths are relative to the current directory, even for deleted files.
#[test]
fn deleted_file_is_found_relative_to_the_current_directory() {
    let site = Site::new();
    let here = site.one.conf.join("default");
    let run_here = |line: &str| {
        let arguments = shlex::split(line).unwrap();
        let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
        site.one.eccfg(&arguments).current_dir(&here).output().unwrap()
    };
    for line in ["revert common.conf", "restore common.conf", "revert default/common.conf"] {
        std::fs::remove_file(here.join("common.conf")).unwrap();
        let (_, screen) = site.one.interact("up", &[]);
        assert!(screen.contains("missing from the working copy: default/common.conf"), "{screen}");
        assert!(text(&run_here("log common.conf")).contains("r1 "));
        let printed = text(&run_here(line));
        assert!(here.join("common.conf").exists(), "{line}: {printed}");
    }
}

#[test]
fn same_name_outside_the_working_copy_is_ambiguous() {
    let site = Site::new();
    let elsewhere = scratch_dir();
    std::fs::write(elsewhere.path().join("a.conf"), "").unwrap();
    site.one.write("a.conf", "changed\n");
    for line in [["revert", "a.conf"], ["delete", "a.conf"]] {
        let output = site.one.eccfg(&line).current_dir(elsewhere.path()).output().unwrap();
        assert_eq!(output.status.code(), Some(2));
        let printed = text(&output);
        assert!(
            printed.contains(&format!(
                "use its full path: {}",
                site.one.conf.join("a.conf").display()
            )),
            "{printed}"
        );
        assert_eq!(site.one.read("a.conf"), "changed\n");
    }
}

#[test]
fn move_and_restore_neither_add_nor_lose_uncommitted_files() {
    let site = Site::new();
    site.one.commit_file("app/t.conf", "t\n");
    site.one.write("app/private.key", "key\n");
    site.one.ok("mv app moved");
    assert!(site.one.ok("status").contains("?    moved/private.key"));
    site.one.ok("mv moved/t.conf moved/t.conf~");
    assert!(site.one.ok("status").contains("A    moved/t.conf~"));
    site.one.write("default/common.conf", "# edited\n");
    site.one.ok("delete default/eccluster.conf");
    site.one.ok("restore default");
    assert_eq!(site.one.read("default/common.conf"), "# edited\n");
    assert!(site.one.has("default/eccluster.conf"));
    assert!(site.one.fails(1, "mv global other").contains("is a separate repository"));
}
