//! The sd_notify(3) messages that the unit files rely on.

use std::fs;
use std::net::TcpStream;
use std::time::Duration;

use nix::sys::signal::Signal;

use crate::fixture::{Options, Server, eventually};

/// The watchdog timeout. The server resets the watchdog twice per period.
const WATCHDOG: Duration = Duration::from_millis(400);

#[test]
fn watchdog_is_not_reset_unless_enabled() {
    let server = Server::start();
    assert_eq!(server.next_notification(WATCHDOG * 2), None);
}

#[test]
fn watchdog_is_reset_repeatedly() {
    let mut server = Server::with(watched());
    for _ in 0..5 {
        assert_eq!(server.wait_for("WATCHDOG=1").trim(), "WATCHDOG=1");
    }
}

#[test]
fn hung_server_does_not_reset_the_watchdog() {
    let mut server = Server::with(watched());
    server.wait_for("WATCHDOG=1");
    server.signal(Signal::SIGSTOP);
    // Discard the messages sent before the server was stopped.
    while server.next_notification(WATCHDOG / 8).is_some() {}
    assert_eq!(server.next_notification(WATCHDOG * 3), None);
    server.signal(Signal::SIGCONT);
    server.wait_for("WATCHDOG=1");
}

#[test]
fn missing_repositories_stop_watchdog_resets_and_are_logged() {
    let mut server = Server::with(watched());
    let here = server.state("repo");
    let away = server.state("away");
    fs::rename(&here, &away).unwrap();
    server.wait_for_log("not resetting the watchdog");
    while server.next_notification(WATCHDOG / 8).is_some() {}
    assert_eq!(server.next_notification(WATCHDOG * 3), None);
    fs::rename(&away, &here).unwrap();
    server.wait_for("WATCHDOG=1");
}

#[test]
fn watchdog_is_reset_while_draining() {
    let mut server = Server::with(watched());
    let address = server.address;
    // This connection sends nothing, so the server waits for its handshake for a while.
    let _silent = TcpStream::connect(address).unwrap();
    server.wait_for("WATCHDOG=1");
    server.signal(Signal::SIGTERM);
    server.wait_for("STOPPING=1");
    eventually("connections are refused", || TcpStream::connect(address).is_err());
    for _ in 0..3 {
        server.wait_for("WATCHDOG=1");
    }
}

#[test]
fn unresponsive_systemd_blocks_neither_requests_nor_exit() {
    let mut server = Server::start();
    server.fill_notify_socket();
    let clone = server.git().clone_of("default");
    for number in 0..3 {
        // A status line follows each of these messages.
        clone.push_file("default/a.conf", format!("# {number}\n"));
        server.signal(Signal::SIGHUP);
        assert_eq!(server.curl("/config/default/boot/").send().status, 200);
    }
    assert!(server.stop().success());
}

fn watched() -> Options {
    let environment = vec![("WATCHDOG_USEC".into(), WATCHDOG.as_micros().to_string())];
    Options { environment, ..Options::default() }
}

#[test]
fn status_line_shows_new_revisions() {
    let mut server = Server::start();
    server.git().clone_of("default").push_file("default/a.conf", "a\n");
    let printed = server.wait_for("default at 2");
    assert!(printed.contains("global at 1"), "{printed}");
}
