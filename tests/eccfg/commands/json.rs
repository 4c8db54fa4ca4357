//! `--format json`.

use crate::fixture::machine::Machine;
use crate::fixture::{Server, checked_json};

#[test]
fn json_output_matches_the_schemas() {
    let server = Server::start();
    let machine = Machine::new(&server);
    machine.write_etc("cluster.boot", "cluster_name=default\nnode_name=mta1\n");
    machine.bootstrap("");
    machine.commit_file("old.conf", "1\n2\n3\n");
    std::fs::rename(machine.conf.join("old.conf"), machine.conf.join("new.conf")).unwrap();
    machine.ok("commit --add-all --delete-all -m Renamed");
    machine.ok("pull");
    machine.write("new.conf", "changed\n");
    machine.write("unknown.conf", "new\n");
    let changes = checked_json("eccfg status", &machine.ok("status --format json"));
    assert_eq!(changes[0]["path"], "new.conf");
    assert_eq!(changes[1]["status"], "unknown");
    let outside = machine.root.join("outside.conf");
    std::fs::write(&outside, "Port 25\n").unwrap();
    let report = machine.run(&format!("check --format json '{}'", outside.display()));
    let report = checked_json("eccfg check", &String::from_utf8(report.stdout).unwrap());
    assert_eq!(report["diagnostics"][0]["code"], "missing-equals");
    let revisions = checked_json("eccfg log", &machine.ok("log --json"));
    assert_eq!(revisions[0]["revision"], 3);
    assert_eq!(revisions[0]["changes"][0]["from"], "old.conf");
    let nodes = checked_json("eccfg nodes", &machine.ok("nodes --format=json default"));
    assert_eq!(nodes[0]["node"], "mta1");
    let rollout = machine.ok("rollout status --format=json");
    assert_eq!(checked_json("eccfg rollout status", &rollout)["state"], "running");
    assert_eq!(
        checked_json("eccfg rollout status", &machine.ok("rollout --format json"))["state"],
        "running"
    );
}
