//! `eccfg nodes times`.

use crate::fixture::{Server, checked_json};
use crate::machine::Machine;

#[test]
fn lists_delivery_times_of_recent_revisions() {
    let server = Server::start();
    let machine = Machine::new(&server);
    machine.bootstrap("--node-name mta1");
    machine.ok("pull");
    assert!(machine.ok("nodes times").contains("No revisions of default since"));
    server.git().clone_of("default").push_file("new.conf", "new\n");
    machine.ok("pull");
    let printed = machine.ok("nodes times");
    let lines: Vec<Vec<&str>> =
        printed.lines().map(|line| line.split_whitespace().collect()).collect();
    assert_eq!(lines[0], ["REVISION", "NODES", "MEDIAN", "P95", "MAX", "SLOWEST"]);
    assert_eq!((lines[1][0], lines[1][1], lines[1].last()), ("2", "1", Some(&"mta1")), "{printed}");
    let printed = machine.ok("nodes times default --format json");
    assert_eq!(checked_json("eccfg nodes times", &printed)[0]["slowest"], "mta1");
}
