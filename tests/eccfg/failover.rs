//! Failover when the first server responds but cannot serve the request.

use crate::fake_server::{FakeServer, json, text};
use crate::fixture::machine::Machine;
use crate::fixture::{Server, eventually};

/// The responses of a witness, and of a server with unreadable repositories.
fn failure_responses() -> [Vec<u8>; 2] {
    let witness = text("503 Service Unavailable", "this server is a witness");
    let head =
        |name| format!(r#"{{"name":"{name}","revision":null,"error":"{name} cannot be read"}}"#);
    [witness, json(&format!("[{},{}]", head("default"), head("global")))]
}

/// A machine that tries `unhealthy` first.
fn machine(server: &Server, unhealthy: &FakeServer) -> Machine {
    let machine = Machine::of(server);
    machine.store_password(server);
    machine.ok(&format!("trust --fingerprint {} {}", unhealthy.certificate, unhealthy.address));
    let boot = format!("cluster_name=default\nrepo={},{}\n", unhealthy.address, server.address);
    machine.write_etc("cluster.boot", &boot);
    machine
}

#[test]
fn pull_fails_over() {
    let server = Server::start();
    for (number, response) in failure_responses().into_iter().enumerate() {
        let unhealthy = FakeServer::responding_with(response);
        let machine = machine(&server, &unhealthy);
        server.git().clone_of("default").push_file("new.conf", format!("{number}\n"));
        machine.ok("pull --auto");
        assert_eq!(machine.read("new.conf"), format!("{number}\n"));
        assert!(!unhealthy.requests().is_empty());
    }
}

#[test]
fn commits_and_cluster_queries_fail_over() {
    let server = Server::start();
    let [witness, _] = failure_responses();
    let unhealthy = FakeServer::responding_with(witness);
    let machine = machine(&server, &unhealthy);
    machine.commit_file("new.conf", "new\n");
    machine.ok("rollback --yes 1");
    machine.ok("put running -u admin --running-command 'echo x'");
    assert!(machine.ok("nodes").contains("default"));
    assert_eq!(machine.ok("subcluster clusters"), "default global\n");
}

#[test]
fn watch_fails_over() {
    let server = Server::start();
    let [witness, _] = failure_responses();
    let unhealthy = FakeServer::responding_with(witness);
    let machine = machine(&server, &unhealthy);
    machine.while_watching(|| {
        server.wait_for_log("waiting for a change");
        server.git().clone_of("default").push_file("new.conf", "new\n");
        eventually("the change arrives", || machine.has("new.conf"));
    });
}

#[test]
fn errors_from_all_servers_are_reported() {
    let server = Server::start();
    let [witness, unreadable] = failure_responses();
    let one = FakeServer::responding_with(witness);
    let two = FakeServer::responding_with(unreadable);
    let machine = machine(&server, &one);
    machine.ok(&format!("trust --fingerprint {} {}", two.certificate, two.address));
    let boot = format!("cluster_name=default\nrepo={},{}\n", one.address, two.address);
    machine.write_etc("cluster.boot", &boot);
    let printed = machine.fails(4, "pull");
    assert!(printed.contains("the request failed on every configuration server"), "{printed}");
    assert!(printed.contains("this server is a witness"), "{printed}");
    assert!(printed.contains("default cannot be read"), "{printed}");
}
