//! Changes to protected files go live only when other administrators have approved them.

use serde_json::{Value, json};

use crate::fixture::approvals::{SECOND, propose, site};
use crate::fixture::{Clone, Server, checked_json, fails, succeeds};

const THIRD: &str = "-u third.one -p secret";

#[test]
fn proposal_shows_its_effective_changes_after_the_patch() {
    let (server, node) = site("approval { paths = ( \"global/*\" ) }");
    node.write("default/ecelerity.conf", "Max_Retries = 4\ninclude \"limits.conf\"\n");
    assert!(node.warns("commit --yes -m Include").contains("[missing-include]"));
    node.write("global/limits.conf", "Max_Retries = 5\n");
    let name = &propose(&node, "commit --add-all -m Retries")[0];
    // The summary is relative to the live configuration, which has changed in the meantime.
    let main = "Max_Retries = 3\ninclude \"limits.conf\"\n";
    server.git().clone_of("default").push_file("default/ecelerity.conf", main);
    let shown = node.ok(&format!("proposals {name}"));
    let expected = "+Max_Retries = 5\n\nEffective changes include:\n  default: max_retries: 3 -> 5";
    assert!(shown.contains(expected), "{shown}");
}

#[test]
fn approve_reports_a_freeze() {
    let (_server, node) = site("approval { required = 1 }\nrollout \"default\" { freeze = yes }");
    node.write("a.txt", "new\n");
    let name = &propose(&node, "commit --add-all -m New")[0];
    let printed = node.ok(&node.reviewed(&format!("{SECOND} approve {name}")));
    assert!(printed.contains("of default.\nRollouts of default are frozen."), "{printed}");
}

/// Only an urgent change goes out during this freeze.
const FROZEN: &str = "approval { paths = ( \"a.txt\" ) }\nrollout { freeze = yes bake = 0 }";

#[test]
fn proposed_undo_stays_urgent_after_a_later_change_only_with_now() {
    for (option, is_overtaken, is_urgent) in
        [("", false, true), ("", true, false), ("--now", true, true)]
    {
        let (_server, node) = site(FROZEN);
        node.write("global/earlier.txt", "before the change\n");
        node.ok("commit --add-all --now -m Earlier");
        node.ok("pull");
        node.ok("rollout wait");
        node.write("a.txt", "new\n");
        let name = &propose(&node, "commit --add-all --now -m New")[0];
        node.ok(&node.reviewed(&format!("{SECOND} approve {name}")));
        node.ok("pull");
        node.ok("rollout wait");
        let name = &propose(&node, &format!("undo --yes {option}"))[0];
        if is_overtaken {
            node.write("global/b.txt", "needs a.txt\n");
            node.ok("commit --add-all --now -m Later");
            node.ok("pull");
            node.ok("rollout wait");
        }
        let shown = node.ok(&format!("proposals {name} --format json"));
        assert_eq!(shown.contains("\"now\""), is_urgent, "{shown}");
        let printed = node.ok(&node.reviewed(&format!("{SECOND} approve {name}")));
        assert_eq!(!printed.contains("are frozen"), is_urgent, "{printed}");
    }
}

#[test]
fn proposed_undo_is_not_urgent_once_its_change_is_stable_with_another() {
    let (_server, node) = site(FROZEN);
    node.write("b.txt", "needs a.txt\n");
    node.ok("commit --add-all -m Other");
    node.write("a.txt", "new\n");
    let name = &propose(&node, "commit --add-all -m New")[0];
    node.ok(&node.reviewed(&format!("{SECOND} approve {name}")));
    let name = &propose(&node, "undo --yes")[0];
    node.promote();
    node.ok("pull");
    node.ok("rollout wait");
    let printed = node.ok(&node.reviewed(&format!("{SECOND} approve {name}")));
    assert!(printed.contains("are frozen"), "{printed}");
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
            node.ok(&node.reviewed(&format!("{THIRD} approve {name}")))
                .contains("1 of 2 (third.one).\nTo deploy it")
        );
    }
    clone.write("a.txt", "two\n");
    clone.commit("Two");
    succeeds(clone.git(&["push", "origin", &format!("HEAD:proposals/{name}")]));
    let forged = format!("HEAD:refs/heads/cancelled/{name}");
    assert!(fails(clone.git(&["push", "origin", &forged])).contains("is reserved for the server"));
    assert!(node.fails(1, &format!("{SECOND} approve {name} --commit {first}")).contains("again"));
    let late = server.curl_anonymous(&format!("/subclusters/default/proposals/{name}"));
    let late = late.args(["--user", "second:secret"]).json("POST", json!({ "commit": first }));
    assert!(late.text().contains("has changed since you reviewed it"), "{late:?}");
    assert!(
        node.ok(&node.reviewed(&format!("{SECOND} approve {name}")))
            .contains("1 of 2 (second).\nTo deploy it")
    );
    assert!(
        node.ok(&node.reviewed(&format!("{THIRD} approve {name}")))
            .contains("Committed revision 2 ")
    );
    server.fsck("default");
}

/// Pushes the clone's `HEAD` as a proposal.
fn push_proposal(clone: &Clone, name: &str) {
    succeeds(clone.git(&["push", "origin", &format!("HEAD:refs/heads/proposals/{name}")]));
}

/// Sends an approval request, and returns the response.
fn approve_as(server: &Server, account: &str, name: &str, body: Value) -> String {
    let curl = server.curl_anonymous(&format!("/subclusters/default/proposals/{name}"));
    curl.args(["--user", &format!("{account}:secret")]).json("POST", body).text()
}

#[test]
fn approval_is_for_the_patch_that_was_shown() {
    let (server, node) = site("approval { required = 2  paths = ( \"note.txt\" ) }");
    let clone = server.git().clone_of("default");
    clone.push_file("relay.txt", "open\n");
    clone.write("relay.txt", "closed\n");
    let fix = clone.commit("Close the relay");
    clone.write("relay.txt", "open\n");
    clone.write("note.txt", "harmless\n");
    let commit = clone.commit("Add a note");
    push_proposal(&clone, "note");
    let shown = checked_json("eccfg proposals", &node.ok("proposals note --format json"));
    assert!(!node.ok(&node.reviewed(&format!("{SECOND} approve note"))).contains("relay"));

    succeeds(clone.git(&["push", "origin", &format!("{fix}:boot")]));
    let digest = &shown[0]["digest"];
    for (account, body) in [
        ("second", json!({ "commit": commit })),
        ("third.one", json!({ "commit": commit })),
        ("third.one", json!({ "commit": commit, "digest": digest })),
    ] {
        assert!(approve_as(&server, account, "note", body).contains("changed since you reviewed"));
    }
    for option in [format!("--commit {commit}"), format!("--digest {}", digest.as_str().unwrap())] {
        node.fails(1, &format!("{THIRD} approve note {option}"));
    }
    let printed = node.ok(&node.reviewed(&format!("{THIRD} approve note")));
    assert!(
        printed.contains("approval by second has lapsed") && printed.contains("+open"),
        "{printed}"
    );
    assert_eq!(server.revision("default"), 3);
    assert!(
        node.ok(&node.reviewed(&format!("{SECOND} approve note")))
            .contains("Committed revision 4 ")
    );
}

#[test]
fn approval_covers_the_options_of_the_author() {
    let (server, node) = site("approval { }");
    let clone = server.git().clone_of("default");
    clone.write("a.txt", "new\n");
    let commit = clone.commit("Urgent");
    succeeds(clone.git(&["push", "-o", "now", "origin", "HEAD:refs/heads/proposals/urgent"]));
    let unseen = approve_as(&server, "second", "urgent", json!({ "commit": commit }));
    assert!(unseen.contains("changed since you reviewed"), "{unseen}");
    assert!(
        node.ok(&node.reviewed(&format!("{SECOND} approve urgent")))
            .contains("Rollout options: now\n")
    );
    server.wait_for_log("second skipped the waves");
}

#[test]
fn approval_does_not_return_with_its_account() {
    let (server, node) = site("approval { required = 2 }");
    node.write("a.txt", "new\n");
    let name = &propose(&node, "commit --add-all -m New")[0];
    let demote: [&[&str]; 2] = [
        &["users", "set-role", "second", "reader"],
        &["users", "set-role", "second", "administrator"],
    ];
    let create = ["passwd", "--create", "--force", "--role", "administrator", "second"];
    for commands in [demote, [&["users", "delete", "second"], &create]] {
        assert!(
            node.ok(&node.reviewed(&format!("{SECOND} approve {name}")))
                .contains("1 of 2 (second).\n")
        );
        for command in commands {
            succeeds(server.ecconfigd(command, "secret\n"));
            let listed = checked_json("eccfg proposals", &node.ok("proposals --format json"));
            assert_eq!(listed[0]["approved_by"], json!([]));
            assert_eq!(listed[0]["lapsed"][0]["account"], "second");
        }
    }
}

#[test]
fn own_commits_cannot_be_approved_in_the_proposal_of_another_account() {
    let (server, node) = site("approval { }");
    let clone = server.git().clone_of("default");
    clone.write("a.txt", "unseen\n");
    let unseen = clone.commit("First");
    let as_second = format!("https://second:secret@{}/config/default", server.address);
    succeeds(clone.git(&["push", &as_second, "HEAD:refs/heads/proposals/first"]));
    clone.write("a.txt", "#\0\nseen\n");
    clone.commit("Second");
    push_proposal(&clone, "both");
    node.ok("reject first --reason 'Too early'");
    assert!(node.ok("changes").contains("first: rejected by admin: Too early"));
    assert!(node.fails(1, &format!("{THIRD} approve first")).contains("can no longer be approved"));
    assert!(node.ok("audit").contains("Too early"));
    assert!(
        node.fails(1, &node.reviewed(&format!("{SECOND} approve both")))
            .contains("second is an author")
    );

    let warnings = node.warns(&node.reviewed(&format!("{THIRD} approve --quiet both")));
    assert!(warnings.contains("a.txt contains NUL bytes"), "{warnings}");
    assert_eq!(server.revision("default"), 2);
    assert!(!server.bare("default", &["rev-list", "boot"]).contains(&unseen));
}

#[test]
fn change_to_a_subcluster_and_global_is_one_proposal() {
    let (server, node) = site("approval \"global\" { required = 2 }");
    let propose_both = |content: &str| {
        node.write("a.txt", content);
        node.write("global/b.txt", content);
        let [name] = propose(&node, "commit --add-all -m Both").try_into().unwrap();
        name
    };
    let branches = || ["default", "global"].map(|name| server.bare(name, &["branch"]));
    let rejected = propose_both("rejected\n");
    node.ok(&format!("reject global/{rejected}"));
    let left = format!("* boot\n  cancelled/{rejected}\n");
    assert_eq!(branches(), [left.as_str(); 2]);

    let name = propose_both("new\n");
    let listed = checked_json("eccfg proposals", &node.ok("proposals --format json"));
    assert_eq!((listed.as_array().unwrap().len(), &listed[0]["required"]), (1, &json!(2)));
    let clone = server.git().clone_of("default");
    for source in ["", "+HEAD"] {
        let printed = fails(clone.git(&["push", "origin", &format!("{source}:proposals/{name}")]));
        assert!(printed.contains("one half cannot be updated or deleted"), "{printed}");
    }
    clone.push_file("other.txt", "concurrent\n");
    let printed = node.ok(&node.reviewed(&format!("{SECOND} approve global/{name}")));
    assert!(printed.contains("+++ b/a.txt") && printed.contains("+++ b/global/b.txt"), "{printed}");
    assert_eq!(["default", "global"].map(|name| server.revision(name)), [2, 2]);
    let printed = node.ok(&node.reviewed(&format!("{THIRD} approve {name}")));
    assert!(
        printed.ends_with("revision 3 of default.\nCommitted revision 3 of global.\n"),
        "{printed}"
    );
    assert_eq!(branches(), [left.as_str(); 2]);
}

#[test]
fn approval_preserves_concurrent_commits() {
    let (server, node) = site("");
    let names = ["a.txt", "b.txt"].map(|file| {
        node.write(file, "proposed\n");
        propose(&node, &format!("commit --propose --add-all -m New {file}")).remove(0)
    });
    server.git().clone_of("default").push_file("b.txt", "other\n");
    node.ok(&node.reviewed(&format!("{SECOND} approve {}", names[0])));
    let printed = node.fails(1, &node.reviewed(&format!("{SECOND} approve {}", names[1])));
    assert!(printed.contains("b.txt has changed since"), "{printed}");
    let clone = server.git().clone_of("default");
    assert_eq!([clone.read("a.txt"), clone.read("b.txt")], ["proposed\n", "other\n"]);
    node.ok(&format!("reject default/{}", names[1]));
    assert_eq!(server.bare("default", &["branch"]), format!("* boot\n  cancelled/{}\n", names[1]));
    succeeds(clone.git(&["push", "origin", &format!(":refs/heads/cancelled/{}", names[1])]));
    assert_eq!(server.bare("default", &["branch"]), "* boot\n");
    node.fails(1, &format!("changes {}", names[1]));
}

#[test]
fn approval_cannot_be_bypassed() {
    let (server, node) = site("approval \"west\" { }");
    node.ok("subcluster copy --with-history default west");
    node.commit_file("a.txt", "a\n");
    node.fails(11, "subcluster copy --yes default west");
    assert_eq!(server.curl("/config/west/boot/a.txt").send().status, 404);
    assert!(
        node.fails(1, "subcluster delete --yes west").contains("cannot delete subcluster west")
    );
    propose(&node, "rollback --global --yes 1");
    node.write("global/ecconfigd.conf", "");
    node.write("a.txt", "the other half\n");
    assert_eq!(propose(&node, "commit --now --force-invalid urgent -m Off").len(), 1);
    assert_eq!(["default", "global", "west"].map(|name| server.revision(name)), [2, 2, 1]);

    let clone = server.git().clone_of("west");
    clone.write("undone.txt", "no node may be held at this\n");
    clone.commit("There");
    succeeds(clone.git(&["revert", "--no-edit", "HEAD"]));
    assert!(fails(clone.git(&["push"])).contains("changes to undone.txt require approval"));
    let root = succeeds(clone.git(&["commit-tree", "-m", "Root", "HEAD^{tree}"]));
    let swapped =
        ["commit-tree", "-p", root.trim(), "-p", "origin/boot", "-m", "Swap", "HEAD^{tree}"];
    let swapped = format!("{}:boot", succeeds(clone.git(&swapped)).trim());
    assert!(fails(clone.git(&["push", "origin", &swapped])).contains("would renumber"));
    std::fs::write(server.repository("global").join("refs/heads/boot"), "damaged").unwrap();
    let server = server.restart();
    clone.write("b.txt", "b\n");
    clone.commit("While the rules cannot be read");
    fails(clone.git(&["push", &server.git().url("west"), "boot"]));
    assert_eq!(server.revision("west"), 1);
}

#[test]
fn protected_name_gets_no_files_from_an_exempt_subcluster_or_from_before_a_deletion() {
    let (server, node) = site("");
    node.commit_file("a.txt", "unseen\n");
    node.ok("subcluster copy --with-history default east");
    node.ok("subcluster delete --yes east");
    let rules = "approval { }\napproval \"default\" { required = 0 }\n";
    server.git().clone_of("global").push_file("ecconfigd.conf", rules);
    let printed = node.fails(1, "subcluster copy --with-history default west");
    assert!(printed.contains("changes to a.txt require approval there"), "{printed}");
    for command in ["subcluster undelete east", "subcluster create east"] {
        assert!(node.fails(1, command).contains("recreate deleted subcluster east"), "{command}");
    }
    node.ok("subcluster create west");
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

#[test]
fn removing_the_other_administrators_needs_no_approval_and_waives_none() {
    let (server, node) = site("approval { }");
    for name in ["second", "third.one"] {
        succeeds(node.run(&format!("account remove --yes {name}")));
    }
    node.write("a.txt", "new\n");
    node.fails(11, "commit --add-all -m Alone");
    assert_eq!(server.revision("default"), 1);
}
