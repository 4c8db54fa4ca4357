//! `eccfg rollback` and `eccfg undo`.

use serde_json::json;

use crate::fixture::Server;
use crate::fixture::machine::Machine;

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
    assert_eq!(shown[..2], ["Revisions:", "    revision 3 of default by admin: Subject line"]);
    assert!(shown[2].starts_with("    revision 2 of default by admin: "), "{printed}");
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
fn missing_revision_is_reported() {
    let server = Server::start();
    let printed = Machine::of(&server).fails(1, "rollback 99");
    assert!(printed.contains("has no revision 99"), "{printed}");
}

#[test]
fn commit_made_during_the_prompt_is_not_undone() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("new.conf", "1\n");
    let clone = server.git().clone_of("default");
    let once = std::sync::Once::new();
    let commit = |_: &str| once.call_once(|| _ = clone.push_file("theirs.conf", "theirs\n"));
    let (code, shown) =
        machine.interact_while("rollback 1", &[(QUESTION, "y"), (QUESTION, "n")], commit);
    assert_eq!(code, Some(1), "{shown}");
    assert!(shown.contains("default has just received a new revision"), "{shown}");
    machine.ok("pull");
    assert_eq!((server.revision("default"), machine.read("theirs.conf")), (3, "theirs\n".into()));
}

#[test]
fn local_changes_are_kept() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("default/new.conf", "1\n");
    machine.commit_file("default/new.conf", "2\n");
    machine.write("default/common.conf", "mine\n");
    machine.ok("rollback --yes 2");
    assert_eq!(machine.ok("status"), "M    default/common.conf\n");
}

#[test]
fn undo_fails_if_later_revisions_conflict() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("a.conf", "1\n");
    machine.commit_file("a.conf", "2\n");
    machine.commit_file("a.conf", "3\n");
    let printed = machine.fails(1, "undo --yes 3");
    let expected = "error: cannot undo: later changes edited the same lines\n  conflict in a.conf\n  changed by revision 4 of";
    assert!(printed.starts_with(expected), "{printed}");
    assert!(printed.contains("run `eccfg undo --subcluster default 4`"), "{printed}");
    assert_eq!((server.revision("default"), machine.read("a.conf")), (4, "3\n".into()));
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
    let stdout = machine.ok("undo --yes --global 3");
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
        ("undo 2".to_owned(), "-committed"),
    ] {
        let stdout = machine.ok(&format!("{command} --dry-run --now"));
        assert!(stdout.contains(&format!("\n{line}\n")), "{command}: {stdout}");
        assert!(stdout.ends_with("Dry run: nothing was committed.\n"), "{command}: {stdout}");
    }
    assert_eq!(server.revision("default"), 2);
    assert_eq!(machine.ok("status"), "?    b.txt\n");
}
