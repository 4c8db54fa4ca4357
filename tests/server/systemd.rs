//! The sd_notify(3) messages that the unit files rely on.

use std::fs;
use std::net::{TcpListener, TcpStream};
use std::os::unix::net::UnixDatagram;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::fixture::{Options, Server, ecconfigd, eventually, scratch_dir};

/// The watchdog timeout. The server resets the watchdog twice per period.
const WATCHDOG: Duration = Duration::from_millis(400);

#[test]
fn first_notification_is_ready_and_the_port_is_open() {
    let dir = scratch_dir();
    let socket = dir.path().join("notify");
    let root = dir.path().join("root");
    let notify = UnixDatagram::bind(&socket).unwrap();
    let mut command = ecconfigd();
    command.args(["--listen", "127.0.0.1:0", "--root"]).arg(&root).env("NOTIFY_SOCKET", &socket);
    let mut child = command.spawn().unwrap();
    let mut message = [0; 1 << 10];
    let length = notify.recv(&mut message).unwrap();
    let message = String::from_utf8_lossy(&message[..length]);
    assert!(message.lines().any(|line| line == "READY=1"), "{message}");
    let status = message.lines().find_map(|line| line.strip_prefix("STATUS=listening on "));
    let (address, rest) = status.unwrap().split_once("; ").unwrap();
    TcpStream::connect(address).unwrap();
    let subclusters =
        "standalone; 2 subclusters (default at 1, global at 1); certificate valid until ";
    assert!(rest.starts_with(subclusters), "{rest}");
    kill(Pid::from_raw(child.id() as i32), Signal::SIGTERM).unwrap();
    assert!(child.wait().unwrap().success());
}

#[test]
fn failed_start_never_reports_ready() {
    let dir = scratch_dir();
    let socket = dir.path().join("notify");
    let notify = UnixDatagram::bind(&socket).unwrap();
    let other = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut command = ecconfigd();
    command.args(["--listen", &other.local_addr().unwrap().to_string(), "--root"]);
    let output = command.arg(dir.path()).env("NOTIFY_SOCKET", &socket).output().unwrap();
    assert!(!output.status.success());
    notify.set_nonblocking(true).unwrap();
    assert!(notify.recv(&mut [0; 16]).is_err(), "a notification was sent");
}

#[test]
fn reload_reports_reloading_with_a_timestamp_and_then_ready() {
    let server = Server::start();
    let mut before = 0;
    for _ in 0..2 {
        server.signal(Signal::SIGHUP);
        let reloading = next_message(&server);
        assert!(reloading.lines().any(|line| line == "RELOADING=1"), "{reloading}");
        let time = reloading.lines().find_map(|line| line.strip_prefix("MONOTONIC_USEC="));
        let time: u64 = time.unwrap().parse().unwrap();
        assert!(before < time && time < uptime_usec(), "{time}");
        before = time;
        let done = next_message(&server);
        assert!(done.lines().any(|line| line == "READY=1"), "{done}");
        assert!(done.contains(&format!("STATUS=listening on {};", server.address)), "{done}");
    }
}

#[test]
fn status_includes_subclusters_found_by_a_reload() {
    let mut server = Server::start();
    let copied = std::process::Command::new("cp")
        .arg("-r")
        .args([server.state("repo/default"), server.state("repo/west")])
        .status();
    assert!(copied.unwrap().success());
    server.signal(Signal::SIGHUP);
    assert!(server.wait_for("READY=1").contains("3 subclusters"));
    assert_eq!(server.curl("/config/west/boot/").send().status, 200);
}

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

fn next_message(server: &Server) -> String {
    server.next_notification(crate::fixture::TIMEOUT).unwrap()
}

/// An upper bound for the monotonic clock, which does not advance during suspend.
fn uptime_usec() -> u64 {
    let text = fs::read_to_string("/proc/uptime").unwrap();
    let seconds: f64 = text.split(' ').next().unwrap().parse().unwrap();
    ((seconds + 0.01) * 1e6) as u64
}

#[test]
fn status_line_shows_new_revisions() {
    let mut server = Server::start();
    server.git().clone_of("default").push_file("default/a.conf", "a\n");
    let printed = server.wait_for("default at 2");
    assert!(printed.contains("global at 1"), "{printed}");
}
