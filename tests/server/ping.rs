//! `ecconfigd ping`, which scripts use.

use std::net::TcpListener;

use nix::sys::signal::Signal;

use crate::fixture::{Options, Server, ecconfigd, fails, succeeds};

#[test]
fn ping_succeeds_for_a_healthy_server() {
    let server = Server::start();
    let address = server.address.to_string();
    let said = succeeds(server.ecconfigd(&["ping", "--listen", &address], ""));
    assert_eq!(said, format!("ecconfigd on {address} is ready.\n"));
    assert_eq!(succeeds(server.ecconfigd(&["ping", "-q", "--listen", &address], "")), "");
}

#[test]
fn ping_finds_a_server_on_another_port() {
    let server = Server::start();
    succeeds(server.ecconfigd(&["ping"], ""));
    let arguments = vec!["--listen".into(), "0.0.0.0:0".into()];
    let server = Server::with(Options { arguments, ..Options::default() });
    succeeds(server.ecconfigd(&["ping"], ""));
}

#[test]
fn stopped_server_is_reported_with_its_address() {
    let mut server = Server::start();
    let address = server.address.to_string();
    server.stop();
    let output = server.ecconfigd(&["ping", "--listen", &address], "");
    assert_eq!(output.status.code(), Some(69));
    let said = fails(output);
    assert!(said.starts_with(&format!("error: cannot reach ecconfigd at {address}: ")), "{said}");
}

#[test]
fn hung_server_is_reported_with_a_hint() {
    let server = Server::start();
    server.signal(Signal::SIGSTOP);
    let address = server.address.to_string();
    let output = server.ecconfigd(&["ping", "--listen", &address], "");
    assert_eq!(output.status.code(), Some(69));
    let said = fails(output);
    let told = format!("error: ecconfigd at {address} did not respond within 5 s");
    assert!(said.starts_with(&told) && said.contains("systemctl status"), "{said}");
}

#[test]
fn ping_explains_how_to_start_a_server_that_never_ran() {
    let dir = tempfile::tempdir().unwrap();
    let output = ecconfigd().args(["ping", "--root"]).arg(dir.path()).output().unwrap();
    assert_eq!(output.status.code(), Some(69));
    let said = fails(output);
    assert!(
        said.contains("has never run") && said.contains("`systemctl start ecconfigd`"),
        "{said}"
    );
}

#[test]
fn open_port_without_a_response_is_a_failure() {
    let server = Server::start();
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent.local_addr().unwrap().to_string();
    let said = fails(server.ecconfigd(&["ping", "--listen", &address], ""));
    assert!(said.contains("did not respond"), "{said}");
}

#[test]
fn ping_rejects_another_servers_certificate() {
    let (ours, other) = (Server::start(), Server::start());
    let address = other.address.to_string();
    let said = fails(ours.ecconfigd(&["ping", "--listen", &address], ""));
    assert!(said.contains("certificate"), "{said}");
}
