//! Pitfalls 11 and 12: opening and closing connections.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Barrier;
use std::thread;

use nix::sys::signal::Signal;

use crate::fixture::{Options, Raw, Server, TIMEOUT, authorization, shortened};

#[test]
fn pitfall_11_stalled_handshakes_time_out_and_do_not_block_other_clients() {
    let environment = shortened("HANDSHAKE_TIMEOUT", std::time::Duration::from_secs(6));
    let server = Server::with(Options { environment, ..Options::default() });
    // No data, or an incomplete handshake.
    let prefixes: [&[u8]; 4] = [b"", b"\x16", b"\x16\x03\x01\x02\x00\x01\x00", b"\x16\x03\x01"];
    let stalled: Vec<TcpStream> = (0..300)
        .map(|number| {
            let mut socket = TcpStream::connect(server.address).unwrap();
            socket.write_all(prefixes[number % 4]).unwrap();
            socket.set_read_timeout(Some(TIMEOUT)).unwrap();
            socket
        })
        .collect();
    let clone = server.git().clone_of("default");
    clone.push_file("default/a.conf", "a\n");
    let waiting = stalled.iter().filter(|socket| is_open(socket)).count();
    assert!(waiting > 0, "all handshakes timed out before another client was served");
    for mut socket in stalled {
        // This returns when the connection closes, and fails if that takes too long.
        let mut rest = Vec::new();
        if let Err(error) = socket.read_to_end(&mut rest) {
            assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset);
        }
    }
    assert!(server.log().contains("TLS handshake with 127.0.0.1 timed out"), "{}", server.log());
}

fn is_open(socket: &TcpStream) -> bool {
    socket.set_nonblocking(true).unwrap();
    let peeked = socket.peek(&mut [0]);
    socket.set_nonblocking(false).unwrap();
    peeked.is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock)
}

#[test]
fn pitfall_12_request_on_an_open_connection_is_served_during_shutdown() {
    let mut server = Server::start();
    let mut fresh: Vec<Raw> = (0..4).map(|_| Raw::connect(&server)).collect();
    let mut used: Vec<Raw> = (0..4).map(|_| Raw::connect(&server)).collect();
    let request = request(&server);
    for raw in &mut used {
        raw.send(&request);
        assert_is_served(raw);
    }
    server.signal(Signal::SIGTERM);
    server.wait_for("STOPPING=1");
    fresh.iter_mut().chain(&mut used).for_each(|raw| raw.send(&request));
    fresh.iter_mut().chain(&mut used).for_each(assert_is_served);
    assert!(server.wait().success());
}

#[test]
fn pitfall_12_backlog_is_served_during_shutdown() {
    let mut server = Server::start();
    let request = request(&server);
    // A stopped process accepts nothing, but the kernel still completes the connections.
    server.signal(Signal::SIGSTOP);
    let waiting: Vec<TcpStream> =
        (0..20).map(|_| TcpStream::connect(server.address).unwrap()).collect();
    server.signal(Signal::SIGTERM);
    server.signal(Signal::SIGCONT);
    for socket in waiting {
        let mut raw = Raw::over(&server, socket, b"http/1.1").unwrap();
        raw.send(&request);
        assert_is_served(&mut raw);
    }
    assert!(server.wait().success());
}

#[test]
fn pitfall_12_no_accepted_connection_is_dropped_during_shutdown() {
    let mut server = Server::start();
    let request = request(&server);
    let started = Barrier::new(9);
    let dropped: usize = thread::scope(|scope| {
        let run_client = || {
            request_once(&server, &request);
            started.wait();
            request_until_shutdown(&server, &request)
        };
        let clients: Vec<_> = (0..8).map(|_| scope.spawn(run_client)).collect();
        started.wait();
        server.signal(Signal::SIGTERM);
        clients.into_iter().map(|client| client.join().unwrap()).sum()
    });
    assert_eq!(dropped, 0);
    assert!(server.wait().success());
}

fn request_once(server: &Server, request: &str) {
    let mut raw = Raw::connect(server);
    raw.send(request);
    assert_is_served(&mut raw);
}

/// Sends requests on new connections until connecting fails. Returns how many were accepted but got no response.
fn request_until_shutdown(server: &Server, request: &str) -> usize {
    let mut dropped = 0;
    while let Ok(mut raw) = Raw::try_connect(server, b"http/1.1") {
        let sent = raw.try_send(request).is_ok();
        if !sent || raw.reply().is_none_or(|reply| reply.status != 200) {
            dropped += 1;
        }
    }
    dropped
}

const PATH: &str = "/config/default/boot/default/ecelerity.conf";

fn request(server: &Server) -> String {
    format!("GET {PATH} HTTP/1.1\r\nHost: x\r\n{}\r\n", authorization(server, "admin"))
}

#[track_caller]
fn assert_is_served(raw: &mut Raw) {
    let reply = raw.reply().expect("the connection was closed without a response");
    assert!(reply.status == 200 && reply.text().starts_with("# ecelerity.conf"));
}
