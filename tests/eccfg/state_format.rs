//! A node whose state is in another format can be reset, and keeps its local edits.

use std::fs;

use crate::fixture::Server;
use crate::fixture::machine::Machine;

const STATE: &str = ".eccfg/conf/state.json";

/// A node with a changed and a new file, whose state has this format.
fn node_with_edits(server: &Server, format: u32) -> Machine {
    server.git().clone_of("default").push_file("a.conf", "# one\n\n\n\n# two\n");
    // No rollout waits for this node, so each change is stable.
    let machine = Machine::new(server);
    machine.write_etc("cluster.boot", "cluster_name=default\nnode_name=mta1\nautoupdate=false\n");
    machine.bootstrap("");
    machine.write("a.conf", "# mine\n\n\n\n# two\n");
    machine.write("new.conf", "# new\n");
    machine.write_etc(STATE, &format!(r#"{{"format": {format}, "memory": "other"}}"#));
    machine
}

#[test]
fn hint_resets_the_state_and_keeps_the_local_edits() {
    for (format, expected) in [(0, "format 0,"), (99, "format 99,")] {
        let server = Server::start();
        let machine = node_with_edits(&server, format);
        server.git().clone_of("default").push_file("a.conf", "# one\n\n\n\n# theirs\n");
        let state = fs::read(machine.etc(STATE)).unwrap();
        for command in ["pull", "status", "commit -m Edit"] {
            let printed = machine.fails(1, command);
            assert!(printed.contains(expected), "{command}: {printed}");
            assert!(
                printed.contains(&format!("`rm {}`", machine.etc(STATE).display())),
                "{printed}"
            );
        }
        assert_eq!(fs::read(machine.etc(STATE)).unwrap(), state);

        fs::remove_file(machine.etc(STATE)).unwrap();
        machine.ok("pull");
        assert_eq!(machine.read("a.conf"), "# mine\n\n\n\n# theirs\n");
        assert_eq!(machine.ok("status"), "M    a.conf\n?    new.conf\n");
    }
}
