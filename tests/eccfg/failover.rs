//! Failover when the first server responds but cannot serve the request.

use crate::fake_server::{Fake, json, text};
use crate::fixture::{Server, eventually};
use crate::machine::Machine;

/// The responses of a witness, and of a server with unreadable repositories.
fn sick_answers() -> [Vec<u8>; 2] {
    let only_votes = text("503 Service Unavailable", "this server is a witness");
    let head =
        |name| format!(r#"{{"name":"{name}","revision":null,"error":"{name} cannot be read"}}"#);
    [only_votes, json(&format!("[{},{}]", head("default"), head("global")))]
}

/// A machine that tries `sick` first.
fn machine(server: &Server, sick: &Fake) -> Machine {
    let machine = Machine::of(server);
    machine.store_password(server);
    machine.ok(&format!("trust --fingerprint {} {}", sick.certificate, sick.address));
    let boot = format!("cluster_name=default\nrepo={},{}\n", sick.address, server.address);
    machine.write_etc("cluster.boot", &boot);
    machine
}

#[test]
fn pull_fails_over() {
    let server = Server::start();
    for (number, answer) in sick_answers().into_iter().enumerate() {
        let sick = Fake::answering(answer);
        let machine = machine(&server, &sick);
        server.git().clone_of("default").push_file("new.conf", format!("{number}\n"));
        machine.ok("pull --auto");
        assert_eq!(machine.read("new.conf"), format!("{number}\n"));
        assert!(!sick.requests().is_empty());
    }
}

#[test]
fn commits_and_cluster_queries_fail_over() {
    let server = Server::start();
    let [only_votes, _] = sick_answers();
    let sick = Fake::answering(only_votes);
    let machine = machine(&server, &sick);
    machine.commit_file("new.conf", "new\n");
    machine.ok("rollback --yes 1");
    machine.ok("put running -u admin --running-command 'echo x'");
    assert!(machine.ok("nodes").contains("default"));
    assert_eq!(machine.ok("subcluster clusters"), "default global\n");
}

#[test]
fn watch_fails_over() {
    let server = Server::start();
    let [only_votes, _] = sick_answers();
    let sick = Fake::answering(only_votes);
    let machine = machine(&server, &sick);
    machine.while_watching(|| {
        server.wait_for_log("waits for news");
        server.git().clone_of("default").push_file("new.conf", "new\n");
        eventually("the change arrives", || machine.has("new.conf"));
    });
}

#[test]
fn errors_from_all_servers_are_reported() {
    let server = Server::start();
    let [only_votes, unreadable] = sick_answers();
    let (one, two) = (Fake::answering(only_votes), Fake::answering(unreadable));
    let machine = machine(&server, &one);
    machine.ok(&format!("trust --fingerprint {} {}", two.certificate, two.address));
    let boot = format!("cluster_name=default\nrepo={},{}\n", one.address, two.address);
    machine.write_etc("cluster.boot", &boot);
    let printed = machine.fails(4, "pull");
    assert!(printed.contains("the request failed on every configuration server"), "{printed}");
    assert!(printed.contains("this server is a witness"), "{printed}");
    assert!(printed.contains("default cannot be read"), "{printed}");
}
