//! A proposal is not live on its author's node, and can be restored there.

use std::os::unix::fs::symlink;

use crate::fixture::approvals::{SECOND, site};
use crate::fixture::machine::Machine;
use crate::fixture::{Server, succeeds};

/// Proposes all local changes, and returns the name from the hint.
#[track_caller]
fn propose(node: &Machine) -> String {
    let printed = node.fails(11, "commit --propose --add-all --delete-all -m Proposed");
    printed.split("eccfg restore -r ").nth(1).unwrap()[..7].to_owned()
}

#[test]
fn every_kind_of_change_is_reverted_and_can_be_restored_after_a_rejection() {
    let server = Server::start();
    let node = Machine::of(&server);
    for file in ["edited", "deleted", "script", "replaced"] {
        node.write(file, format!("{file}\n2\n3\n4\n5\n"));
    }
    node.ok("commit --add-all -m Base");
    let before = node.files();
    node.write("edited", "proposed\n2\n3\n4\n5\n");
    node.ok("mv deleted renamed");
    node.chmod("script", 0o755);
    node.remove("replaced");
    node.write("replaced/inner", "private\n");
    symlink("edited", node.etc("conf/link")).unwrap();
    node.write("global/half", "global\n");
    let after = node.files();

    let name = &propose(&node);
    node.assert_clean();
    assert_eq!(node.files(), before);
    node.ok(&format!("reject {name}"));

    node.commit_file("edited", "edited\n2\nnewer\n4\n5\n");
    node.write("edited", "edited\n2\nnewer\n4\nlocal\n");
    node.ok(&format!("restore -r {name}"));
    assert_eq!(node.files(), after);
    assert_eq!(node.read("edited"), "proposed\n2\nnewer\n4\nlocal\n");
    assert_eq!(node.mode("script"), 0o755);
    assert!(node.etc("conf/link").is_symlink());
    assert!(node.ok(&format!("restore -r {name}")).contains("Nothing to restore"));
    // Without --add-all, this needs the files to be scheduled.
    node.ok("commit -m Restored");
    node.assert_clean();
}

#[test]
fn restoring_warns_of_what_another_account_has_pushed() {
    let (server, node) = site("");
    node.write("a", "proposed\n");
    let name = propose(&node);
    let url = format!("https://second:secret@{}/config", server.address);
    let clone = server.git().at(url).clone_of("default");
    succeeds(clone.git(&["checkout", &format!("proposals/{name}")]));
    clone.write("a", "proposed\nsmuggled\n");
    clone.commit("Tidy up");
    succeeds(clone.git(&["push"]));
    let printed = node.warns(&format!("restore -r {name}"));
    assert!(printed.contains("it was pushed by admin, second"), "{printed}");
}

#[test]
fn name_of_a_committed_proposal_cannot_be_captured_from_another_subcluster() {
    let (server, node) = site("rollout { bake = 0 }");
    node.write("a", "proposed\n");
    let name = propose(&node);
    node.ok(&node.reviewed(&format!("{SECOND} approve {name}")));
    node.ok("pull");
    node.ok("rollout wait");
    node.ok("subcluster create west");
    let clone = server.git().clone_of("west");
    clone.write("b", "other\n");
    clone.commit("Other");
    succeeds(clone.git(&["push", "origin", &format!("HEAD:refs/heads/proposals/{name}")]));
    assert!(node.fails(1, &format!("undo --yes {name}")).contains("more than one subcluster"));
}

#[test]
fn restoring_overwrites_nothing() {
    let server = Server::start();
    let node = Machine::of(&server);
    node.commit_file("a", "old\n");
    ["a", "b"].iter().for_each(|file| node.write(file, "proposed\n"));
    let restore = format!("restore -r {}", propose(&node));
    for file in ["b", "a"] {
        node.write(file, "later\n");
        assert!(node.fails(1, &restore).contains(&format!("local changes in {file}\n")));
        assert_eq!(node.read(file), "later\n");
    }
}

#[test]
fn changes_stay_if_the_server_rejects_the_proposal() {
    let server = Server::start();
    let rules = "writers \"west/*\" { accounts = ( postmaster ) }\n";
    server.git().clone_of("global").push_file("ecconfigd.conf", rules);
    let node = Machine::of(&server);
    node.write("west/a", "a\n");
    node.fails(1, "commit --propose --add-all -m A");
    assert_eq!(node.read("west/a"), "a\n");
}
