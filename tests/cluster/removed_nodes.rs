//! `DELETE /nodes/NAME`.

use crate::fixture::machines::Machines;
use crate::fixture::{Report, eventually};

#[test]
fn node_is_removed_from_all_members() {
    let machines = Machines::cluster(2);
    let known = |number| machines.curl(number, "/nodes").send().text().contains("\"mta1\"");
    for number in 0..2 {
        let report = machines.curl(number, Report::POLL);
        assert_eq!(report.json("POST", Report::of("mta1")).status, 200);
        assert!(known(number));
    }
    let reply = machines.curl(0, "/nodes/mta1").args(["--request", "DELETE"]).send();
    assert_eq!(reply.text().trim(), "{\"known\":true,\"missed\":[]}");
    assert!(!known(0));
    eventually("the other member has removed the node too", || !known(1));
}

#[test]
fn removed_node_does_not_return_after_a_crash() {
    let mut machines = Machines::standalone(1);
    let report = machines.curl(0, Report::POLL);
    assert_eq!(report.json("POST", Report::of("mta1")).status, 200);
    machines.stop(0);
    machines.start(0);
    let reply = machines.curl(0, "/nodes/mta1").args(["--request", "DELETE"]).send();
    assert_eq!(reply.text().trim(), "{\"known\":true,\"missed\":[]}");
    machines.kill(0);
    machines.start(0);
    assert_eq!(machines.curl(0, "/nodes").send().text().trim(), "[]");
}
