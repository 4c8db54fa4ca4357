//! `ecconfigd ping`, which scripts use.

use std::net::TcpListener;

use nix::sys::signal::Signal;

use crate::fixture::{Options, Server, ecconfigd, fails, scratch_dir, succeeds};

#[test]
fn ping_succeeds_for_a_healthy_server() {
    let server = Server::start();
    let address = server.address.to_string();
    let printed = succeeds(server.ecconfigd(&["ping", "--listen", &address], ""));
    assert_eq!(printed, format!("ecconfigd on {address} is ready.\n"));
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
    let printed = fails(output);
    assert!(
        printed.starts_with(&format!("error: cannot reach ecconfigd at {address}: ")),
        "{printed}"
    );
}

#[test]
fn hung_server_is_reported_with_a_hint() {
    let server = Server::start();
    server.signal(Signal::SIGSTOP);
    let address = server.address.to_string();
    let output = server.ecconfigd(&["ping", "--listen", &address], "");
    assert_eq!(output.status.code(), Some(69));
    let printed = fails(output);
    let expected = format!("error: ecconfigd at {address} did not respond within 5 s");
    assert!(printed.starts_with(&expected) && printed.contains("systemctl status"), "{printed}");
}

#[test]
fn ping_explains_how_to_start_a_server_that_never_ran() {
    let dir = scratch_dir();
    let output = ecconfigd().args(["ping", "--root"]).arg(dir.path()).output().unwrap();
    assert_eq!(output.status.code(), Some(69));
    let printed = fails(output);
    assert!(
        printed.contains("has never run") && printed.contains("`systemctl start ecconfigd`"),
        "{printed}"
    );
}

#[test]
fn open_port_without_a_response_is_a_failure() {
    let server = Server::start();
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = silent.local_addr().unwrap().to_string();
    let printed = fails(server.ecconfigd(&["ping", "--listen", &address], ""));
    assert!(printed.contains("did not respond"), "{printed}");
}

#[test]
fn ping_rejects_another_servers_certificate() {
    let ours = Server::start();
    let other = Server::start();
    let address = other.address.to_string();
    let printed = fails(ours.ecconfigd(&["ping", "--listen", &address], ""));
    assert!(printed.contains("certificate"), "{printed}");
}
