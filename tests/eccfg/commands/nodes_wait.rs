//! `eccfg nodes wait`.

use std::process::Stdio;

use crate::fixture::machine::Machine;
use crate::fixture::{Server, eventually, text};

#[test]
fn returns_when_the_last_node_runs_the_revision() {
    let server = Server::start();
    let one = Machine::named(&server, "mta1");
    let two = Machine::named(&server, "mta2");
    one.ok("pull");
    two.ok("pull");
    one.commit_file("new.conf", "new\n");
    one.ok("pull");
    let printed = one.fails(1, "nodes wait --timeout 0");
    assert!(
        printed.contains("timed out waiting for 1 of 2 nodes to run revision 2 with global"),
        "{printed}"
    );
    assert!(printed.contains("mta2") && !printed.contains("mta1"), "{printed}");
    let mut waiting = one.eccfg(&["nodes", "wait", "2"]);
    let waiting = waiting.stdout(Stdio::piped()).spawn().unwrap();
    two.ok("pull");
    let waited = waiting.wait_with_output().unwrap();
    assert!(waited.status.success(), "{}", text(&waited));
    assert_eq!(one.ok("nodes wait 1"), "All 2 nodes of default are running revision 1.\n");
    assert_eq!(one.ok("nodes wait HEAD global"), "All 2 nodes of global are running revision 1.\n");

    server.git().clone_of("global").push_file("shared.conf", "new\n");
    let printed = one.fails(1, "nodes wait --timeout 0");
    assert!(printed.contains("2 of 2 nodes to run revision 2 with global revision 2"), "{printed}");
}

#[test]
fn fails_immediately_when_a_node_rejects_the_revision() {
    let server = Server::start();
    let one = Machine::named(&server, "mta1");
    let two = Machine::named(&server, "mta2");
    one.ok("pull");
    let clone = server.git().clone_of("default");
    clone.push_file("new.conf", "new\n");
    one.ok("pull");
    let mut pull = two.eccfg(&["pull"]);
    pull.env("ECCFG_CHECK", "echo no such option; false");
    assert_eq!(pull.output().unwrap().status.code(), Some(9));
    let printed = one.fails(1, "nodes wait 2");
    assert!(printed.contains("revision 2 failed on 1 of 2 nodes"), "{printed}");
    assert!(printed.contains("`eccfg nodes mta2`"), "{printed}");
    // A newer revision may succeed, so the command waits again.
    clone.push_file("new.conf", "newer\n");
    one.ok("pull");
    assert!(one.fails(1, "nodes wait 2 --timeout 0").contains("nodes to run revision 2"));
    two.ok("pull");
    one.ok("nodes wait 2");
}

#[test]
fn fails_immediately_when_a_node_has_reverted() {
    let server = Server::start();
    let one = Machine::named(&server, "mta1");
    let two = Machine::named(&server, "mta2");
    one.ok("pull");
    two.ok("pull");
    one.commit_file("new.conf", "new\n");
    one.ok("pull");
    let mut pull = two.eccfg(&["pull"]);
    let reload = format!("test ! -e '{}'", two.conf.join("new.conf").display());
    assert_eq!(pull.env("ECCFG_RELOAD", reload).output().unwrap().status.code(), Some(9));
    let printed = one.fails(1, "nodes wait");
    assert!(printed.contains("failed on 1 of 2 nodes"), "{printed}");
    one.ok("undo --yes 2");
    let printed = one.fails(1, "nodes wait 2");
    assert!(printed.contains("revision 2 of default was undone"), "{printed}");
}

#[test]
fn invalid_arguments_fail_immediately() {
    let server = Server::start();
    let one = Machine::named(&server, "mta1");
    one.ok("pull");
    assert!(
        one.fails(1, "nodes wait 7")
            .contains("revision 7 of default does not exist (the latest is 1)")
    );
    assert!(one.fails(2, "nodes wait boot").contains("invalid revision \"boot\""));
    assert!(one.fails(1, "nodes wait 1 west").contains("subcluster \"west\" does not exist"));
}

#[test]
fn node_counts_as_running_a_revision_only_while_its_mail_server_is_healthy() {
    let server = Server::start();
    let node = Machine::named(&server, "mta1");
    let settings = "nodes { confirm = 1 }\nrollout { bake = 0 }\n";
    server.git().clone_of("global").push_file("ecconfigd.conf", settings);
    server.git().clone_of("default").push_file("a.conf", "a\n");
    // The second pull learns that the revision is stable, after which a node no longer reverts it.
    node.ok("pull");
    node.ok("rollout wait");
    node.ok("pull");
    let reloads = node.reloads();
    for _ in 0..2 {
        eventually("the node is unhealthy", || {
            assert!(node.pull_while_down("true").status.success());
            text(&node.run("nodes")).contains("unhealthy")
        });
        for command in ["nodes", "nodes --failed"] {
            let printed = node.fails(1, command);
            assert!(printed.contains("  unhealthy\n") && !printed.contains("  ok\n"), "{printed}");
        }
        for command in ["nodes wait --timeout 0", "nodes wait HEAD global --timeout 0"] {
            let printed = node.fails(1, command);
            assert!(printed.contains("`eccfg nodes mta1`"), "{printed}");
        }
        node.ok("pull");
        assert_eq!(node.node_states("nodes default"), ["ok"]);
        node.ok("nodes wait --timeout 0");
    }
    assert_eq!(node.reloads(), reloads, "these files were already reloaded");
}
