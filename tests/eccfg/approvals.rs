//! Changes to protected files go live only when other administrators have approved them.

use serde_json::json;

use crate::fixture::{Server, checked_json, fails, succeeds};
use crate::machine::Machine;

const SECOND: &str = "-u second -p secret";
const THIRD: &str = "-u third.one -p secret";

/// A server with these rules and two more administrators, and a node.
fn site(rules: &str) -> (Server, Machine) {
    let server = Server::start();
    for name in ["second", "third.one"] {
        let create = ["passwd", "--create", "--force", "--role", "administrator", name];
        succeeds(server.ecconfigd(&create, "secret\n"));
    }
    let server = server.restart();
    server.git().clone_of("global").push_file("ecconfigd.conf", format!("{rules}\n"));
    let node = Machine::of(&server);
    (server, node)
}

/// Runs a command that creates proposals, and returns their names.
#[track_caller]
fn propose(node: &Machine, command: &str) -> Vec<String> {
    let printed = node.fails(11, command);
    printed.split("eccfg approve ").skip(1).map(|rest| rest[..7].to_owned()).collect()
}

#[test]
fn commit_becomes_a_proposal_that_only_another_administrator_can_approve() {
    let (server, node) = site("approval { paths = ( \"relay/*\" ) }");
    node.commit_file("free.txt", "free\n");
    node.write("relay/a.txt", "new \x1b[2J\n");
    let name = &propose(&node, "commit --add-all -m 'New relay'")[0];
    assert!(node.ok("proposals").contains("admin  0 of 1    1      New relay"));
    let listed = checked_json("eccfg proposals", &node.ok("proposals --format json"));
    assert!(node.fails(1, &format!("approve {name}")).contains("admin is an author"));
    let by_node = server.curl_as("ecuser", &format!("/subclusters/default/proposals/{name}"));
    assert_eq!(by_node.json("POST", json!({ "commit": listed[0]["commit"] })).status, 403);
    let approve = format!("{SECOND} approve {name}");
    let (code, shown) = node.interact(&approve, &[("Approve this proposal? (y/n) ", "n")]);
    assert!(code == Some(1) && shown.contains("+new ") && !shown.contains("\x1b[2J"), "{shown}");
    assert_eq!(server.revision("default"), 2);

    assert!(node.ok(&approve).ends_with("Committed revision 3 of default.\n"));
    assert_eq!(server.bare("default", &["branch"]), "* boot\n");
    server.wait_for_log(&format!("admin created proposal {name} for default"));
    server.wait_for_log(&format!("approved proposal {name} for default"));
    node.ok("pull");
    node.assert_clean();
    assert!(node.ok("log -l 1").contains("admin (via second)"));
}

#[test]
fn approve_reports_a_freeze() {
    let (_server, node) = site("approval { required = 1 }\nrollout \"default\" { freeze = yes }");
    node.write("a.txt", "new\n");
    let name = &propose(&node, "commit --add-all -m New")[0];
    let printed = node.ok(&format!("{SECOND} approve {name}"));
    assert!(printed.contains("of default.\nRollouts of default are frozen."), "{printed}");
}

#[test]
fn new_proposal_shows_how_many_approvals_it_requires() {
    let (_server, node) = site("approval { required = 2 }");
    node.write("a.txt", "new\n");
    let printed = node.fails(11, "commit --add-all -m New");
    assert!(printed.contains(" for default (0 of 2 approvals). "), "{printed}");
}

#[test]
fn git_gets_a_working_hint_and_approvals_apply_to_one_commit() {
    let (server, node) = site("approval { required = 2 }");
    let clone = server.git().clone_of("default");
    clone.write("a.txt", "one\n");
    let first = clone.commit("One");
    let printed = fails(clone.git(&["push"]));
    let hinted = printed.split("to propose them, run `git ").nth(1).unwrap().split('`').next();
    succeeds(clone.git(&hinted.unwrap().split(' ').collect::<Vec<_>>()));
    let name = &first[..7];
    for _ in 0..2 {
        assert!(
            node.ok(&format!("{THIRD} approve {name}"))
                .contains("1 of 2 (third.one).\nTo deploy it")
        );
    }
    clone.write("a.txt", "two\n");
    clone.commit("Two");
    succeeds(clone.git(&["push", "origin", &format!("HEAD:proposals/{name}")]));
    let forged = format!("HEAD:refs/heads/approvals/{name}/approved-by/second");
    assert!(fails(clone.git(&["push", "origin", &forged])).contains("is reserved for the server"));
    assert!(node.fails(1, &format!("{SECOND} approve {name} --commit {first}")).contains("again"));
    let late = server.curl_anonymous(&format!("/subclusters/default/proposals/{name}"));
    let late = late.args(["--user", "second:secret"]).json("POST", json!({ "commit": first }));
    assert!(late.text().contains("has changed since you reviewed it"), "{late:?}");
    assert!(
        node.ok(&format!("{SECOND} approve {name}")).contains("1 of 2 (second).\nTo deploy it")
    );
    assert!(node.ok(&format!("{THIRD} approve {name}")).contains("Committed revision 2 "));
    server.fsck("default");
}

#[test]
fn approval_preserves_concurrent_commits() {
    let (server, node) = site("");
    let names = ["a.txt", "b.txt"].map(|file| {
        node.write(file, "proposed\n");
        propose(&node, &format!("commit --propose --add-all -m New {file}")).remove(0)
    });
    server.git().clone_of("default").push_file("b.txt", "other\n");
    node.ok(&format!("{SECOND} approve {}", names[0]));
    let printed = node.fails(1, &format!("{SECOND} approve {}", names[1]));
    assert!(printed.contains("b.txt has changed since"), "{printed}");
    let clone = server.git().clone_of("default");
    assert_eq!([clone.read("a.txt"), clone.read("b.txt")], ["proposed\n", "other\n"]);
    node.ok(&format!("reject default/{}", names[1]));
    assert_eq!(server.bare("default", &["branch"]), "* boot\n");
}

#[test]
fn approval_cannot_be_bypassed() {
    let (server, node) = site("approval \"west\" { }");
    node.ok("subcluster copy --with-history default west");
    node.commit_file("a.txt", "a\n");
    assert!(node.fails(1, "subcluster copy --yes default west").contains("require approval"));
    assert!(
        node.fails(1, "subcluster delete --yes west").contains("cannot delete subcluster west")
    );
    propose(&node, "rollback --global --yes 1");
    node.write("global/ecconfigd.conf", "");
    node.write("a.txt", "the other half\n");
    assert_eq!(propose(&node, "commit --now --force-invalid urgent -m Off").len(), 2);
    assert_eq!(["default", "global", "west"].map(|name| server.revision(name)), [2, 2, 1]);

    let clone = server.git().clone_of("west");
    clone.write("undone.txt", "no node may be held at this\n");
    clone.commit("There");
    succeeds(clone.git(&["revert", "--no-edit", "HEAD"]));
    assert!(fails(clone.git(&["push"])).contains("changes to undone.txt require approval"));
    std::fs::write(server.repository("global").join("refs/heads/boot"), "damaged").unwrap();
    let server = server.restart();
    clone.write("b.txt", "b\n");
    clone.commit("While the rules cannot be read");
    fails(clone.git(&["push", &server.git().url("west"), "boot"]));
    assert_eq!(server.revision("west"), 1);
}

#[test]
fn proposal_is_validated_when_it_is_pushed() {
    let (server, _node) = site("approval { }");
    let clone = server.git().clone_of("default");
    clone.write("default/a.conf", "Listener {\n");
    clone.commit("Broken");
    let printed = fails(clone.git(&["push", "origin", "HEAD:refs/heads/proposals/broken"]));
    assert!(printed.contains("error[unclosed-bracket]"), "{printed}");
}

#[test]
fn only_its_writers_can_change_a_directory() {
    let rules =
        "writers \"*\" { accounts = ( admin ) }\nwriters \"west/*\" { accounts = ( second ) }";
    let (server, node) = site(rules);
    node.write("west/a.txt", "a\n");
    for option in ["", "--propose"] {
        let printed = node.fails(1, &format!("commit --add-all -m A {option}"));
        assert!(printed.contains("admin is not allowed to change west/a.txt"), "{printed}");
    }
    node.write("global/b.txt", "b\n");
    node.fails(1, &format!("{SECOND} commit --add-all -m Both"));
    assert_eq!(server.revision("default"), 1, "neither commit is live");
    node.ok(&format!("{SECOND} commit --add-all -m A west"));
}
