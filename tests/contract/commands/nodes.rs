//! `eccfg nodes`.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

const HEADING: [&str; 6] = ["NODE", "SUBCLUSTER", "REVISION", "GLOBAL", "SEEN", "STATE"];

#[test]
fn up_to_date_nodes_get_one_row_each_and_exit_status_0() {
    let server = Server::start();
    // No node loads the untouched templates.
    server.git().clone_of("default").push_file("new.conf", "new\n");
    let one = Machine::named(&server, "mta1");
    let two = Machine::named(&server, "mta2");
    one.fails(1, "nodes");
    assert_eq!(one.node_states("nodes"), ["pending"; 2], "the bootstrap sends a report");
    one.ok("pull");
    two.ok("pull");
    let printed = one.ok("nodes");
    let lines: Vec<Vec<&str>> =
        printed.lines().map(|line| line.split_whitespace().collect()).collect();
    assert_eq!(lines[0], HEADING);
    assert_eq!(lines[1][..4], ["mta1", "default", "2", "1"]);
    assert_eq!(lines[2][..4], ["mta2", "default", "2", "1"]);
    assert!(printed.ends_with("  ok\n\n2 nodes: 2 ok\n"), "{printed}");
    assert_eq!(one.node_states("nodes"), ["ok", "ok"]);
    assert_eq!(one.node_states("nodes global"), ["ok", "ok"]);
}

#[test]
fn exit_status_is_1_until_a_lagging_node_has_pulled() {
    let server = Server::start();
    let one = Machine::named(&server, "mta1");
    let two = Machine::named(&server, "mta2");
    one.ok("pull");
    two.ok("pull");
    one.commit_file("new.conf", "new\n");
    one.ok("pull");
    let printed = one.fails(1, "nodes default");
    assert!(printed.contains("1 of 2 nodes is not running the latest revision"), "{printed}");
    let row = printed.lines().find(|line| line.starts_with("mta2")).unwrap();
    assert_eq!(row.split_whitespace().collect::<Vec<_>>()[2..5], ["1", "of", "2"]);
    assert!(row.ends_with("behind"), "{row}");
    two.ok("pull");
    // The pull itself reports its result to the server.
    one.ok("nodes");
}
