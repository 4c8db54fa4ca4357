//! `eccfg nodes` shows the local changes of a node.

use std::fs::File;
use std::time::{Duration, SystemTime};

use crate::fixture::Server;
use crate::machine::Machine;

#[test]
fn what_was_edited_on_a_node_is_shown_until_it_is_committed_or_undone() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write_etc("cluster.boot", "cluster_name=default\nnode_name=mta1\n");
    machine.commit_file("a.conf", "a\n");
    machine.ok("pull");
    assert!(!machine.ok("nodes default").contains("edited"));
    machine.write("a.conf", "b\n");
    machine.write("new.conf", "new\n");
    // As if five minutes had passed.
    let last_look = machine.root.join("opt/msys/ecelerity/etc/.eccfg/conf/edited");
    let last_look = File::options().write(true).open(last_look).unwrap();
    last_look.set_modified(SystemTime::now() - Duration::from_secs(300)).unwrap();
    machine.ok("pull");
    let told = machine.ok("nodes default");
    assert!(told.ends_with("  edited there: a.conf\n"), "{told}");
    machine.ok("revert a.conf");
    machine.ok("pull");
    assert!(!machine.ok("nodes default").contains("edited"));
}
