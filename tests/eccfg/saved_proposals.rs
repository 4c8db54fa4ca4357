//! A proposal is not live on its author's node, and can be restored there.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::PathBuf;

use crate::fixture::Server;
use crate::fixture::machine::Machine;

/// Proposes all local changes, and returns the name from the hint.
#[track_caller]
fn propose(node: &Machine) -> String {
    let printed = node.fails(11, "commit --propose --add-all --delete-all -m Proposed");
    printed.split("eccfg changes restore ").nth(1).unwrap()[..7].to_owned()
}

fn copy(node: &Machine, name: &str) -> PathBuf {
    node.etc(&format!(".eccfg/conf/proposals/{name}"))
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
    node.write("replaced/private", "private\n");
    node.chmod("replaced/private", 0o600);
    symlink("edited", node.etc("conf/link")).unwrap();
    node.write("global/half", "global\n");
    let after = node.files();

    let name = &propose(&node);
    node.assert_clean();
    assert_eq!(node.files(), before);
    assert_eq!(fs::metadata(copy(&node, name)).unwrap().permissions().mode() & 0o777, 0o700);
    node.ok(&format!("reject {name}"));
    assert!(node.ok("proposals saved").contains(name));

    node.commit_file("edited", "edited\n2\nnewer\n4\n5\n");
    node.write("edited", "edited\n2\nnewer\n4\nlocal\n");
    node.ok(&format!("proposals restore {name}"));
    assert_eq!(node.files(), after);
    assert_eq!(node.read("edited"), "proposed\n2\nnewer\n4\nlocal\n");
    assert_eq!([node.mode("script"), node.mode("replaced/private")], [0o755, 0o600]);
    assert!(node.etc("conf/link").is_symlink());
    assert!(node.ok(&format!("proposals restore {name}")).contains("Nothing to restore"));
    // Without --add-all, this needs the files to be scheduled.
    node.ok("commit -m Restored");
    node.assert_clean();
}

#[test]
fn interrupted_proposal_is_reverted_before_an_update_except_for_later_edits() {
    let server = Server::start();
    let node = Machine::of(&server);
    node.commit_file("a", "old\n");
    let write_both = || ["a", "b"].map(|file| node.write(file, "proposed\n"));
    write_both();
    let name = &propose(&node);
    // The state after a kill while the proposal is being sent.
    write_both();
    fs::rename(copy(&node, name), copy(&node, &format!("{name}.pending"))).unwrap();
    node.write("b", "later\n");
    let printed = node.warns("pull");
    assert!(printed.contains(&format!("eccfg changes restore {name}")), "{printed}");
    assert!(printed.contains("were not reverted\n  b\n"), "{printed}");
    assert_eq!([node.read("a"), node.read("b")], ["old\n", "later\n"]);

    let restore = format!("proposals restore {name}");
    assert!(node.fails(1, &restore).contains("untracked file b would be overwritten"));
    node.remove("b");
    node.write("a", "conflicting\n");
    assert!(
        node.warns("commit -m Conflicting").contains(&format!("proposal {name} is out of date"))
    );
    assert!(node.fails(1, &restore).contains("restore --manual"));
    node.assert_clean();
    node.fails(1, &format!("{restore} --manual"));
    node.ok("resolve --theirs");
    assert_eq!([node.read("a"), node.read("b")], ["proposed\n"; 2]);
    node.ok("commit -m Resolved");
    assert!(node.ok("proposals saved").contains("No proposals"), "its changes are committed");
}

#[test]
fn changes_stay_if_the_server_rejects_the_proposal() {
    let server = Server::start();
    let rules = "writers \"west/*\" { accounts = ( postmaster ) }\n";
    server.git().clone_of("global").push_file("ecconfigd.conf", rules);
    let node = Machine::of(&server);
    node.write("west/a", "a\n");
    node.fails(1, "commit --propose --add-all -m A");
    assert!(node.ok("proposals saved").contains("No proposals"));
    assert_eq!(node.read("west/a"), "a\n");
}
