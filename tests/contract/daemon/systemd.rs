//! The sd_notify(3) messages that the unit files rely on.

use std::fs;
use std::net::{TcpListener, TcpStream};
use std::os::unix::net::UnixDatagram;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::fixture::{Server, ecconfigd, scratch_dir};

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

fn next_message(server: &Server) -> String {
    server.next_notification(crate::fixture::TIMEOUT).unwrap()
}

/// An upper bound for the monotonic clock, which does not advance during suspend.
fn uptime_usec() -> u64 {
    let text = fs::read_to_string("/proc/uptime").unwrap();
    let seconds: f64 = text.split(' ').next().unwrap().parse().unwrap();
    ((seconds + 0.01) * 1e6) as u64
}
