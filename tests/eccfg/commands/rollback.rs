//! `eccfg rollback` and `eccfg revert-revision`.

use serde_json::json;

use crate::fixture::machine::Machine;
use crate::fixture::{Server, fails, succeeds};

const QUESTION: &str = "Undo these changes? (y/n) ";

#[test]
fn rollback_shows_its_plan_and_needs_confirmation() {
    let server = Server::start_without_validation();
    let machine = Machine::of(&server);
    machine.commit_file("default/new.conf", "1\n");
    machine.write("default/new.conf", "2\n");
    machine.remove("default/common.conf");
    machine.ok("commit --delete-all -m 'Subject line\n\nand more'");
    let printed = machine.fails(1, "rollback 1");
    let shown: Vec<&str> = printed.lines().collect();
    assert_eq!(shown[0], "Revisions of default to undo:");
    assert!(shown[1].starts_with("    r3 | admin | 2"), "{printed}");
    assert!(
        shown[1].ends_with(" | Subject line") && shown[2].contains("    r2 | admin | "),
        "{printed}"
    );
    assert!(
        printed.contains("\n    A    default/common.conf\n    D    default/new.conf\n"),
        "{printed}"
    );
    assert!(printed.contains("\n-2\n"), "the diff comes before the question: {printed}");
    assert!(printed.contains("without a terminal\nnote: nothing was changed\nhint: to proceed without confirmation, add `--yes`"), "{printed}");
    let (code, shown) = machine.interact("rollback 1", &[(QUESTION, "n")]);
    assert!(code == Some(1) && shown.contains("nothing was changed"), "{shown}");
    assert_eq!(server.revision("default"), 3);
    let (code, shown) = machine.interact("rollback 1", &[(QUESTION, "y")]);
    assert_eq!((code, server.revision("default")), (Some(0), 4), "{shown}");
    machine.assert_clean();
}

#[test]
fn global_can_be_rolled_back() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("global/all.conf", "1\n");
    machine.commit_file("global/all.conf", "2\n");
    let stdout = machine.ok("rollback --global --yes 2");
    assert!(stdout.contains("    M    global/all.conf\n"), "{stdout}");
    assert!(stdout.contains("Committed revision 4 of global.\n"), "{stdout}");
    assert_eq!(machine.read("global/all.conf"), "1\n");
    machine.assert_clean();
}

#[test]
fn unpulled_revisions_are_undone_only_after_a_prompt() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let clone = server.git().clone_of("default");
    clone.push_file("new.conf", "1\n");
    clone.push_file("new.conf", "2\n");
    let printed = machine.fails(1, "rollback --yes 2");
    assert!(printed.contains("| not pulled yet\n") && printed.contains("eccfg pull"), "{printed}");
    assert_eq!(server.revision("default"), 3);
    let (code, shown) = machine.interact("rollback 2", &[(QUESTION, "y")]);
    assert_eq!((code, machine.read("new.conf")), (Some(0), "1\n".into()), "{shown}");
    let printed = machine.fails(1, "rollback 99");
    assert!(
        printed
            .contains("revision 99 not found\nnote: the latest revision known to this node is 4"),
        "{printed}"
    );
    assert_eq!(server.revision("default"), 4);
}

#[test]
fn commit_made_during_the_prompt_is_not_undone() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("new.conf", "1\n");
    let clone = server.git().clone_of("default");
    let commit = |_: &str| _ = clone.push_file("theirs.conf", "theirs\n");
    let (code, shown) = machine.interact_while("rollback 1", &[(QUESTION, "y")], commit);
    assert_eq!(code, Some(1), "{shown}");
    assert!(shown.contains("default has just received a new revision"), "{shown}");
    machine.ok("pull");
    assert_eq!((server.revision("default"), machine.read("theirs.conf")), (3, "theirs\n".into()));
}

#[test]
fn local_changes_are_kept_and_conflicts_abort_before_the_commit() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("default/new.conf", "1\n");
    machine.commit_file("default/new.conf", "2\n");
    machine.write("default/common.conf", "mine\n");
    machine.ok("rollback --yes 2");
    assert_eq!(machine.ok("status"), "M    default/common.conf\n");
    machine.write("default/new.conf", "mine\n");
    for line in ["rollback --yes 3", "rollback 3", "revert-revision --yes 4"] {
        let printed = machine.fails(1, line);
        assert!(printed.contains("C    default/new.conf"), "{printed}");
        assert!(
            printed.contains("conflicts with local changes\nnote: nothing was committed"),
            "{printed}"
        );
    }
    assert_eq!(server.revision("default"), 4);
    assert_eq!(machine.read("default/new.conf"), "mine\n");
}

#[test]
fn revert_revision_fails_if_later_revisions_conflict() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("a.conf", "1\n");
    machine.commit_file("a.conf", "2\n");
    machine.commit_file("a.conf", "3\n");
    let printed = machine.fails(1, "revert-revision --yes 3");
    assert!(printed.starts_with("C    a.conf\n"), "{printed}");
    assert!(printed.contains("later revisions changed the same lines"), "{printed}");
    assert!(printed.contains("run `eccfg revert-revision --manual 3`"), "{printed}");
    assert_eq!((server.revision("default"), machine.read("a.conf")), (4, "3\n".into()));
}

#[test]
fn manual_revert_revision_leaves_conflict_markers() {
    let server = Server::start_without_validation();
    let machine = Machine::of(&server);
    machine.commit_file("a.conf", "1\n");
    machine.commit_file("gone.conf", "back again\n");
    machine.write("a.conf", "2\n");
    machine.write("added.conf", "added\n");
    machine.remove("gone.conf");
    machine.ok("commit --add-all --delete-all -m Wrong");
    machine.commit_file("a.conf", "3\n");
    machine.write("default/common.conf", "mine\n");
    let printed = machine.fails(1, "revert-revision --manual 4");
    assert!(printed.contains("C    a.conf\n") && printed.contains("eccfg resolve"), "{printed}");
    assert!(machine.read("a.conf").contains("\n=======\n1\n>>>>>>> upstream\n"));
    let status = "C    a.conf\nD    added.conf\nM    default/common.conf\nA    gone.conf\n";
    assert_eq!((server.revision("default"), machine.ok("status")), (5, status.into()));
    machine.write("a.conf", "1 and 3\n");
    machine.ok("resolve a.conf");
    machine.ok("commit -m 'Undo it'");
    machine.assert_clean();
    assert_eq!(machine.read("gone.conf"), "back again\n");
    server.git().clone_of("default").push_file("a.conf", "4\n");
    let printed = machine.fails(1, "revert-revision --manual 6");
    assert!(printed.contains("to update the working copy, run `eccfg pull`"), "{printed}");
}

#[test]
fn failed_pull_after_a_rollback_reports_that_the_commit_succeeded() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("default/new.conf", "1\n");
    let conf = machine.conf.clone();
    let edit = |_: &str| std::fs::write(conf.join("default/new.conf"), "mine\n").unwrap();
    let (code, shown) = machine.interact_while("rollback --quiet 1", &[(QUESTION, "y")], edit);
    assert_eq!(code, Some(1), "{shown}");
    assert!(
        shown.contains("will reach the other nodes, but this node could not pull it"),
        "{shown}"
    );
    assert_eq!(
        (server.revision("default"), machine.read("default/new.conf")),
        (3, "mine\n".into())
    );
}

/// Commits `value` to a file of the subcluster and to one of `global`, as one change.
fn commit_both(machine: &Machine, value: &str) {
    machine.write("own.txt", value);
    machine.write("global/shared.txt", value);
    machine.ok("commit --add-all -m Both");
}

#[test]
fn joint_change_is_undone_as_a_whole_by_eccfg_and_the_api() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let both = || [machine.read("own.txt"), machine.read("global/shared.txt")];
    commit_both(&machine, "1\n");
    commit_both(&machine, "2\n");
    let stdout = machine.ok("revert-revision --yes --global 3");
    assert!(
        stdout.contains("Committed revision 4.\nCommitted revision 4 of global.\n"),
        "{stdout}"
    );
    assert_eq!(both(), ["1\n", "1\n"]);

    machine.commit_file("global/ecconfigd.conf", "nodes { confirm = 1 }\n");
    let request = json!({ "expected_revision": 4, "message": "Back", "undo": { "after": 3 } });
    let commit = |request: &serde_json::Value| {
        server.curl("/subclusters/default/commits").json("POST", request.to_string())
    };
    let response: serde_json::Value = serde_json::from_str(&commit(&request).text()).unwrap();
    assert_eq!([&response["revision"], &response["global_revision"]], [5, 6], "{response}");
    assert_eq!(commit(&request).status, 409, "a repeated request undoes nothing else");
    machine.ok("pull");
    assert_eq!(both(), ["2\n", "2\n"]);

    let stdout = machine.warns("rollback --yes --global 2");
    assert!(stdout.contains("the settings in global/ecconfigd.conf stay as they are"), "{stdout}");
    assert_eq!(both(), ["1\n", "1\n"]);
    assert!(machine.has("global/ecconfigd.conf"));
}

#[test]
fn push_cannot_claim_an_undo_that_leaves_the_other_half() {
    let server = Server::start();
    commit_both(&Machine::of(&server), "1\n");
    let clone = server.git().clone_of("default");
    succeeds(clone.git(&["revert", "--no-edit", "HEAD"]));
    let printed = fails(clone.git(&["push", "-o", "undo=default:revision=2"]));
    assert!(printed.contains("does not undo the changes that it names"), "{printed}");
    assert_eq!(server.revision("default"), 2);
}

#[test]
fn dry_run_of_each_committing_command_shows_the_diff_and_changes_nothing() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("one/a.txt", "committed\n");
    machine.write("b.txt", "local\n");
    let source = machine.conf.join("b.txt");
    for (command, line) in [
        ("commit --add-all".to_owned(), "+local"),
        (format!("put {} c.txt", source.display()), "+local"),
        ("clone one two".to_owned(), "+committed"),
        ("overlay one two".to_owned(), "+committed"),
        ("rollback 1".to_owned(), "-committed"),
        ("revert-revision 2".to_owned(), "-committed"),
    ] {
        let stdout = machine.ok(&format!("{command} --dry-run --now"));
        assert!(stdout.contains(&format!("\n{line}\n")), "{command}: {stdout}");
        assert!(stdout.ends_with("Dry run: nothing was committed.\n"), "{command}: {stdout}");
    }
    assert_eq!(server.revision("default"), 2);
    assert_eq!(machine.ok("status"), "?    b.txt\n");
}
