//! Unauthenticated clients: whatever they occupy, others are served.

use std::fs;
use std::net::TcpStream;
use std::time::Duration;

use headers::Authorization;
use headers::authorization::Credentials;

use crate::fixture::{Options, Raw, Server, authorization, connect_from, frame};

/// The server's limit of descriptors, and the part of it that connections may use.
const DESCRIPTORS: usize = 400;
const PLACES: usize = DESCRIPTORS - 256;
/// The last part of the attacker's address.
const ATTACKER: u8 = 66;

/// A server with few places for connections.
fn narrow_server() -> Server {
    let script = format!("ulimit -n {DESCRIPTORS}; exec \"$@\"");
    let wrapper = ["sh", "-c", &script, "sh"].map(str::to_owned).to_vec();
    Server::with(Options { wrapper, ..Options::real_accounts() })
}

#[track_caller]
fn assert_others_are_served(server: &Server) {
    for _ in 0..3 {
        let reply = server.curl("/config/").args(["--max-time", "10"]).send();
        assert_eq!(reply.status, 200, "{reply:?}");
    }
}

#[test]
fn one_address_that_takes_all_connections_keeps_nobody_else_out() {
    let server = narrow_server();
    let mut held: Vec<Raw> = (0..PLACES + 6)
        .map(|_| Raw::from(&server, ATTACKER).expect("there was place when this was opened"))
        .collect();
    for raw in &mut held {
        let _ = raw.try_send("GET /livez HTTP/1.1\r\nHost: x\r\n\r\n");
    }
    assert_others_are_served(&server);
    assert!(server.log().contains("no place is left for another connection"));
}

#[test]
fn nor_does_one_whose_heads_do_not_end() {
    let server = narrow_server();
    let mut held = Vec::new();
    for _ in 0..PLACES {
        let Ok(mut raw) = Raw::from(&server, ATTACKER) else { continue };
        let _ = raw.try_send(format!("GET /livez HTTP/1.1\r\nX: {}", "x".repeat(20_000)));
        held.push(raw);
    }
    assert_others_are_served(&server);
}

#[test]
fn nor_does_one_that_begins_no_handshake() {
    let server = narrow_server();
    let held: Vec<TcpStream> =
        (0..2 * PLACES).map(|_| connect_from(&server, ATTACKER).unwrap()).collect();
    assert_others_are_served(&server);
    drop(held);
}

#[test]
fn whoever_has_shown_a_password_stays_even_at_the_same_address() {
    let server = narrow_server();
    let mut node = Raw::from(&server, ATTACKER).unwrap();
    let authorization = authorization(&server, "ecuser");
    let ask = format!("GET /config/ HTTP/1.1\r\nHost: x\r\n{authorization}\r\n");
    node.send(&ask);
    assert_eq!(node.reply().unwrap().status, 200);
    let held: Vec<_> = (0..2 * PLACES).map(|_| connect_from(&server, ATTACKER)).collect();
    assert_others_are_served(&server);
    node.send(&ask);
    assert_eq!(node.reply().unwrap().status, 200);
    drop(held);
}

#[test]
fn one_account_at_one_address_leaves_places_to_others() {
    let server = narrow_server();
    let ask =
        format!("GET /config/ HTTP/1.1\r\nHost: x\r\n{}\r\n", authorization(&server, "ecuser"));
    let mut held = Vec::new();
    for _ in 0..PLACES {
        let Ok(mut raw) = Raw::from(&server, ATTACKER) else { continue };
        if raw.try_send(&ask).is_ok() && raw.reply().is_some() {
            held.push(raw);
        }
    }
    assert!(held.len() >= PLACES / 2, "{}", held.len());
    assert_others_are_served(&server);
}

/// Maximum memory in kB of a connection whose password has not been checked yet.
const UNAUTHENTICATED_LIMIT: u64 = 384;

/// The memory in kB that each of many connections takes while it waits for its password to be checked.
fn memory_of_each(server: &Server, connect: impl Fn(&str) -> Raw) -> u64 {
    const CONNECTIONS: u32 = 60;
    let before = memory(server);
    let held: Vec<Raw> =
        (0..CONNECTIONS).map(|connection| connect(&format!("ghost{connection}"))).collect();
    // Hashing a password takes 19 MiB for a moment, so the smallest of several values counts.
    let samples = (0..30).map(|_| {
        std::thread::sleep(Duration::from_millis(100));
        memory(server)
    });
    let each = samples.min().unwrap().saturating_sub(before) / u64::from(CONNECTIONS);
    println!("{each} kB for each connection");
    drop(held);
    each
}

fn guess(account: &str, number: u32) -> String {
    let Authorization(basic) = Authorization::basic(account, &format!("guess{number}"));
    basic.encode().to_str().unwrap().to_owned()
}

#[test]
#[ignore = "long: run by .ci/extended"]
fn heads_that_wait_for_their_password_take_little_memory() {
    let server = Server::with(Options { level: Some(4), ..Options::real_accounts() });
    let value = "x".repeat(1900);
    let names: Vec<String> = (0..15).map(|number| format!("x-{number}")).collect();
    let fields: Vec<(&str, &str)> = names.iter().map(|name| (&**name, &*value)).collect();
    let each = memory_of_each(&server, |account| {
        let mut raw = Raw::connect_http2(&server);
        let request = |number: u32| {
            let head = frame::get("/config/", &guess(account, number));
            frame::long_headers(2 * number + 1, &frame::with_fields(head, &fields))
        };
        raw.send([frame::preface(), (0..60).flat_map(request).collect()].concat());
        // One head waits, and the next is refused. Most others are not read before a password was checked.
        let mut is_refused = false;
        while !is_refused {
            let head = raw.take(9).expect("the connection ended");
            let length = u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize;
            raw.take(length).expect("the connection ended");
            is_refused = head[3] == 1;
        }
        raw
    });
    assert!(each < UNAUTHENTICATED_LIMIT, "{each} kB for each connection");
}

#[test]
fn bodies_that_wait_for_their_password_take_little_memory() {
    let server = Server::with(Options { level: Some(4), ..Options::real_accounts() });
    let piece = frame::data(1, &[0; 16 << 10]);
    let each = memory_of_each(&server, |account| {
        let mut raw = Raw::connect_http2(&server);
        let head = frame::post("/config/default/git-receive-pack", &guess(account, 0), &[]);
        raw.send(frame::preface());
        // The server's settings have come before.
        raw.take_until(&frame::settings_ack()).expect("the connection ended");
        // As much as the window of HTTP/2 allows.
        raw.send([frame::settings_ack(), frame::open(1, &head), piece.repeat(63)].concat());
        raw
    });
    assert!(each < UNAUTHENTICATED_LIMIT, "{each} kB for each connection");
}

#[test]
fn a_head_that_does_not_end_is_refused_before_it_takes_much() {
    let server = Server::start_with_real_accounts();
    let mut raw = Raw::connect(&server);
    let _ = raw.try_send(format!("GET /livez HTTP/1.1\r\nX: {}", "x".repeat(40_000)));
    let status = raw.reply().map(|reply| reply.status);
    assert!(matches!(status, None | Some(431)), "{status:?}");
}

#[test]
fn many_who_come_at_once_from_one_address_are_all_let_in() {
    let server = narrow_server();
    let user = format!("ecuser:{}", server.password("ecuser"));
    let clients: Vec<_> = (0..80)
        .map(|_| {
            let curl = server.curl_anonymous("/config/").args(["--user", &user]);
            curl.args(["--output", "/dev/null", "--no-include"]).command().spawn().unwrap()
        })
        .collect();
    for mut client in clients {
        assert!(client.wait().unwrap().success());
    }
}

fn memory(server: &Server) -> u64 {
    let status = fs::read_to_string(format!("/proc/{}/status", server.pid())).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap();
    line.trim().strip_suffix(" kB").unwrap().parse().unwrap()
}
