//! Concurrent commands, on one node and on many.

use std::fs::File;
use std::io::Read;
use std::process::Stdio;

use nix::fcntl::{Flock, FlockArg};

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn second_command_reports_that_it_is_waiting() {
    let server = Server::start();
    let machine = Machine::of(&server);
    server.git().clone_of("default").push_file("new.conf", "new\n");
    let held = lock_working_copy(&machine);
    let mut second = machine.eccfg(&["pull"]).stdout(Stdio::piped()).spawn().unwrap();
    let mut printed = [0; 8];
    second.stdout.as_mut().unwrap().read_exact(&mut printed).unwrap();
    assert_eq!(&printed, b"Waiting ");
    assert!(!machine.has("new.conf"));
    drop(held);
    assert!(second.wait().unwrap().success());
    assert_eq!(machine.read("new.conf"), "new\n");
}

#[test]
fn automatic_pull_is_skipped_while_the_working_copy_is_locked() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.store_password(&server);
    server.git().clone_of("default").push_file("new.conf", "new\n");
    let held = lock_working_copy(&machine);
    let stdout = machine.ok("pull --auto");
    assert!(stdout.contains("Skipped: another eccfg process is running."), "{stdout}");
    assert_eq!(machine.ok("pull --auto --quiet"), "");
    drop(held);
    machine.ok("pull --auto");
    assert!(machine.has("new.conf"));
}

#[test]
fn read_only_commands_do_not_wait_for_the_lock() {
    let server = Server::start();
    server.git().clone_of("global").push_file("ecconfigd.conf", "rollout { bake = 0 }\n");
    server.git().clone_of("default").push_file("a.conf", "1\n");
    let machine = Machine::of(&server);
    machine.ok("pull");
    let _held = lock_working_copy(&machine);
    for line in ["status", "diff", "log", "info", "cat default/common.conf", "pull"] {
        machine.ok(line);
    }
}

#[test]
fn concurrent_commits_from_many_nodes_lose_nothing() {
    const NODES: usize = 4;
    let server = Server::start();
    let nodes: Vec<Machine> = (0..NODES).map(|_| Machine::of(&server)).collect();
    for round in 0..3 {
        for (number, node) in nodes.iter().enumerate() {
            node.write(&format!("n{number}/{round}.conf"), format!("{number} {round}\n"));
        }
        let children: Vec<_> = nodes
            .iter()
            .map(|node| node.eccfg(&["commit", "-q", "--add-all", "-m", "Why"]).spawn().unwrap())
            .collect();
        for mut child in children {
            assert!(child.wait().unwrap().success());
        }
    }
    assert_eq!(server.revision("default"), 1 + NODES * 3);
    for node in &nodes {
        node.ok("pull");
        node.assert_clean();
        assert_eq!(node.files(), nodes[0].files());
    }
    server.fsck("default");
}

fn lock_working_copy(machine: &Machine) -> Flock<File> {
    let file = File::options().append(true).open(machine.etc(".eccfg/conf/lock")).unwrap();
    Flock::lock(file, FlockArg::LockExclusive).unwrap()
}
