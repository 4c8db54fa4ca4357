//! Traffic counters, from the node's command to `eccfg nodes`.

use std::fs;

use crate::fixture::machine::Machine;
use crate::fixture::{Server, checked_json, eventually, succeeds};

#[test]
fn failed_reading_is_shown_and_does_not_affect_an_update() {
    let server = Server::start();
    let machine = Machine::named(&server, "mta1");
    machine.write_etc("environment", "ECCFG_METRICS='echo received 0; echo no log >&2; exit 3'\n");
    server.git().clone_of("default").push_file("notes.txt", "new\n");
    succeeds(machine.eccfg(&["pull", "--auto"]).output().unwrap());
    assert_eq!(machine.read("notes.txt"), "new\n");
    let shown = machine.ok("nodes mta1");
    let expected = "Traffic:      unknown\n\
                    Counters:     error: ECCFG_METRICS exited with status 3: no log\n";
    assert!(shown.contains(expected) && shown.contains("State:        ok"), "{shown}");
}

#[test]
fn watch_reports_traffic_during_a_rollout_without_more_health_checks() {
    let server = Server::start();
    let settings = "rollout { waves = ( \"100%\" ) bake = 30 gates = report }\n";
    server.git().clone_of("global").push_file("ecconfigd.conf", settings);
    let machine = Machine::named(&server, "mta1");
    let [calls, checks] = ["calls", "checks"].map(|name| machine.root.join(name));
    let environment = format!(
        "ECCFG_METRICS='echo >>{0}; echo received $(wc -l <{0})'\nECCFG_HEALTH='echo >>{1}'\n",
        calls.display(),
        checks.display()
    );
    machine.write_etc("environment", &environment);
    succeeds(machine.eccfg(&["pull", "--auto"]).output().unwrap());
    server.git().clone_of("default").push_file("notes.txt", "new\n");
    machine.while_watching(|| {
        eventually("the bake begins", || machine.ok("rollout").contains("baking"));
        let before = fs::read(&checks).unwrap();
        eventually("an interval after the reload is reported", || {
            let nodes = checked_json("eccfg nodes", &machine.ok("nodes --format json"));
            let traffic = &nodes[0]["traffic"];
            let from = traffic["intervals"][0]["from"].as_u64();
            from.is_some() && from <= traffic["loaded"].as_u64()
        });
        assert_eq!(fs::read(&checks).unwrap(), before);
        let shown = machine.ok("nodes mta1");
        assert!(shown.contains("Rejected:     unknown") && !shown.contains("Received:     0"));
    });
}
