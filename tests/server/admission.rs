//! Unauthenticated clients cannot exhaust the resources that other clients need.

use std::fs;
use std::net::TcpStream;
use std::time::Duration;

use headers::Authorization;
use headers::authorization::Credentials;

use crate::fixture::{Options, Raw, Server, authorization, connect_from};

/// The server's file descriptor limit, and the number of connection slots that it allows.
const DESCRIPTORS: usize = 400;
const SLOTS: usize = DESCRIPTORS - 256;
/// The last octet of the attacker's address.
const ATTACKER: u8 = 66;

/// A server with few connection slots.
fn server_with_few_slots() -> Server {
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
fn address_that_takes_all_connections_does_not_lock_out_others() {
    let server = server_with_few_slots();
    let mut held: Vec<Raw> = (0..SLOTS + 6)
        .map(|_| Raw::from(&server, ATTACKER).expect("a slot was available for this connection"))
        .collect();
    for raw in &mut held {
        let _ = raw.try_send("GET /livez HTTP/1.1\r\nHost: x\r\n\r\n");
    }
    assert_others_are_served(&server);
    assert!(server.log().contains("connection limit reached"));
}

#[test]
fn endless_heads_do_not_lock_out_others() {
    let server = server_with_few_slots();
    let mut held = Vec::new();
    for _ in 0..SLOTS {
        let Ok(mut raw) = Raw::from(&server, ATTACKER) else { continue };
        let _ = raw.try_send(format!("GET /livez HTTP/1.1\r\nX: {}", "x".repeat(20_000)));
        held.push(raw);
    }
    assert_others_are_served(&server);
}

#[test]
fn connections_without_a_handshake_do_not_lock_out_others() {
    let server = server_with_few_slots();
    let held: Vec<TcpStream> =
        (0..2 * SLOTS).map(|_| connect_from(&server, ATTACKER).unwrap()).collect();
    assert_others_are_served(&server);
    drop(held);
}

#[test]
fn authenticated_connection_is_not_evicted_even_at_the_attackers_address() {
    let server = server_with_few_slots();
    let mut node = Raw::from(&server, ATTACKER).unwrap();
    let authorization = authorization(&server, "ecuser");
    let request = format!("GET /config/ HTTP/1.1\r\nHost: x\r\n{authorization}\r\n");
    node.send(&request);
    assert_eq!(node.reply().unwrap().status, 200);
    let held: Vec<_> = (0..2 * SLOTS).map(|_| connect_from(&server, ATTACKER)).collect();
    assert_others_are_served(&server);
    node.send(&request);
    assert_eq!(node.reply().unwrap().status, 200);
    drop(held);
}

#[test]
fn one_account_at_one_address_leaves_slots_for_others() {
    let server = server_with_few_slots();
    let request =
        format!("GET /config/ HTTP/1.1\r\nHost: x\r\n{}\r\n", authorization(&server, "ecuser"));
    let mut held = Vec::new();
    for _ in 0..SLOTS {
        let Ok(mut raw) = Raw::from(&server, ATTACKER) else { continue };
        if raw.try_send(&request).is_ok() && raw.reply().is_some() {
            held.push(raw);
        }
    }
    assert!(held.len() >= SLOTS / 2, "{}", held.len());
    assert_others_are_served(&server);
}

/// Memory limit for an unauthenticated connection, in kB.
const UNAUTHENTICATED_LIMIT: u64 = 384;

/// The average memory per connection while it waits for a password check, in kB.
fn memory_per_connection(server: &Server, connect: impl Fn(&str) -> Raw) -> u64 {
    const CONNECTIONS: u32 = 60;
    let before = memory(server);
    let held: Vec<Raw> =
        (0..CONNECTIONS).map(|connection| connect(&format!("ghost{connection}"))).collect();
    // Hashing a password briefly uses 19 MiB, so take the smallest of several samples.
    let samples = (0..30).map(|_| {
        std::thread::sleep(Duration::from_millis(100));
        memory(server)
    });
    let per_connection = samples.min().unwrap().saturating_sub(before) / u64::from(CONNECTIONS);
    println!("{per_connection} kB per connection");
    drop(held);
    per_connection
}

fn guess(account: &str) -> String {
    let Authorization(basic) = Authorization::basic(account, "guess");
    basic.encode().to_str().unwrap().to_owned()
}

#[test]
fn unauthenticated_requests_use_little_memory() {
    let server = Server::with(Options { level: Some(4), ..Options::real_accounts() });
    let fields: String =
        (0..15).map(|number| format!("x-{number}: {}\r\n", "x".repeat(1900))).collect();
    let per_connection = memory_per_connection(&server, |account| {
        let socket = TcpStream::connect(server.address).unwrap();
        let same_socket = socket.try_clone().unwrap();
        let mut raw = Raw::over(&server, socket, b"http/1.1").unwrap();
        raw.send(format!(
            "POST /config/default/git-receive-pack HTTP/1.1\r\nHost: x\r\nAuthorization: {}\r\n\
             {fields}Content-Length: 2000000\r\n\r\n",
            guess(account),
        ));
        // As much of the body as the kernel's buffers take.
        same_socket.set_nonblocking(true).unwrap();
        let _ = raw.try_send(vec![0; 1 << 20]);
        raw
    });
    assert!(per_connection < UNAUTHENTICATED_LIMIT, "{per_connection} kB per connection");
}

#[test]
fn endless_head_is_rejected_early() {
    let server = Server::start_with_real_accounts();
    let mut raw = Raw::connect(&server);
    let _ = raw.try_send(format!("GET /livez HTTP/1.1\r\nX: {}", "x".repeat(40_000)));
    let status = raw.reply().map(|reply| reply.status);
    assert!(matches!(status, None | Some(431)), "{status:?}");
}

#[test]
fn burst_of_logins_from_one_address_succeeds() {
    let server = server_with_few_slots();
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
