//! HTTP/2 clients that send many requests and acknowledge pings, but never read the responses.

use std::time::{Duration, Instant};

use ecconfigd_http::limits::STREAM_BYTES;

use crate::fixture::{Clone, Options, Raw, Server, authorization, eventually, frame, shortened};
use crate::memory::{anonymous_memory, peak_while};

const LARGE: usize = 40_000_000;
const MEDIUM: usize = 1_000_000;
const PATH: &str = "/config/default/boot/large";

#[test]
fn large_file_is_not_buffered_per_client() {
    let (server, _) = server_with("large", vec![0; LARGE]);
    let mut readers = Vec::new();
    let peak = peak_while(&server, || {
        for _ in 0..3 {
            readers.push(request(&server, PATH, 20));
        }
        server.wait_for_log_times("GET /config/default/boot/large from 127.0.0.1: 200", 60);
    });
    // Two copies are loaded concurrently, from a pack that stores the file undeltified.
    assert!(peak < 250_000, "{peak} kB");
    assert_eq!(server.curl(PATH).send().body.len(), LARGE);
}

#[test]
fn two_hundred_nodes_at_one_address_get_large_responses_concurrently() {
    let (server, _) = server_with("large", vec![0; 2 * MEDIUM]);
    let mut readers = Vec::new();
    for connections in 1..=10 {
        readers.push(request_as(&server, "ecuser", PATH, 20));
        server.wait_for_log_times(&format!("GET {PATH} from 127.0.0.1: 200"), 20 * connections);
    }
}

#[test]
fn large_file_supports_range_and_conditional_requests() {
    let content: Vec<u8> = (0..3_000_000u32).map(|n| (n.wrapping_mul(7919) >> 8) as u8).collect();
    let (server, clone) = server_with("large", content.clone());
    for http in ["--http1.1", "--http2"] {
        let reply = server.curl(PATH).args([http]).send();
        assert_eq!((reply.status, reply.body == content), (200, true));
        assert_eq!(reply.header("content-type"), Some("application/octet-stream"));
        assert_eq!(reply.header("content-length"), Some("3000000"));
        let tag = reply.header("etag").unwrap();
        assert_eq!(tag, format!("\"{}\"", clone.rev("HEAD:large")));
        let part = server.curl(PATH).args([http, "--range", "2999990-"]).send();
        assert_eq!((part.status, &part.body[..]), (206, &content[2_999_990..]));
        let known = server.curl(PATH).args([http]).header(&format!("If-None-Match: {tag}")).send();
        assert_eq!((known.status, known.body.len()), (304, 0));
        let head = server.curl(PATH).args([http, "--head"]).send();
        assert_eq!((head.status, head.header("content-length")), (200, Some("3000000")));
        let beyond = server.curl(PATH).args([http, "--range", "3000000-"]).send();
        assert_eq!(beyond.status, 416);
    }
    clone.push_file("large.json", "[".to_owned() + &" ".repeat(2_000_000) + "]");
    let reply = server.curl("/config/default/boot/large.json").send();
    assert_eq!(
        (reply.body.len(), reply.header("content-type")),
        (2_000_002, Some("application/json"))
    );
}

#[test]
fn response_memory_is_bounded_and_excess_requests_get_503() {
    let (server, _) = server_with("large", vec![b'#'; MEDIUM]);
    let peak = peak_while(&server, || {
        let readers: Vec<Raw> = (0..4).map(|_| request(&server, PATH, 60)).collect();
        eventually("the quota is exhausted", || server.curl(PATH).send().status == 503);
        let reply = server.curl(PATH).send();
        assert_eq!((reply.status, reply.header("retry-after")), (503, Some("5")));
        // Small responses still work.
        assert_eq!(server.curl("/subclusters").send().status, 200);
        drop(readers);
    });
    assert!(peak < 250_000, "{peak} kB");
    eventually("the quota is available again", || server.curl(PATH).send().status == 200);
}

#[test]
fn client_that_reads_nothing_is_disconnected_even_if_it_acknowledges_pings() {
    let (server, _) = server_with_short_write_timeout();
    let mut raw = request(&server, PATH, 1);
    assert_eq!(next_frame(&mut raw, |_, _| false), None);
    server.wait_for_log("is not reading its responses");
}

#[test]
fn stalled_stream_is_reset_without_affecting_other_streams() {
    let (server, clone) = server_with_short_write_timeout();
    let known = server.curl("/subclusters").send().header("etag").unwrap().to_owned();
    let mut raw = request(&server, PATH, 1);
    // Another user's poll, as a reverse proxy would multiplex it.
    let poll = frame::get("/subclusters?wait=300", &credentials(&server, "ecuser"));
    let poll = frame::with_fields(poll, &[("if-none-match", &known)]);
    raw.send([frame::headers(3, &poll), frame::window(3, 1_000_000)].concat());
    server.wait_for_log("waiting for a change");
    let reset = next_frame(&mut raw, |kind, stream| kind == RST_STREAM && stream == 1);
    assert!(reset.is_some(), "the connection was closed");
    clone.push_file("a.conf", "a\n");
    let response = next_frame(&mut raw, |kind, stream| kind == DATA && stream == 3);
    assert!(response.is_some(), "the other request got no response");
}

#[test]
fn unread_small_responses_are_limited_too() {
    const STREAMS: u32 = 60;
    let server = Server::start();
    let before = anonymous_memory(&server);
    let mut held = request_many(&server, 8, STREAMS);
    server.wait_for_log_times("GET /subclusters from 127.0.0.1: 200", 8 * STREAMS as usize);
    let each = (anonymous_memory(&server) - before) * 1024 / u64::from(8 * STREAMS);
    println!("{each} bytes for each stream");
    assert!(each < STREAM_BYTES as u64 + 2048, "{each} bytes for each stream");
    // Together, these exceed the per-address quota.
    held.extend(request_many(&server, 14, STREAMS));
    server.wait_for_log("GET /subclusters from 127.0.0.1 was rejected: the server is busy");
    assert_eq!(server.curl("/subclusters").send().status, 200, "administrators have a reserve");
    drop(held);
}

/// Requests a small response `times` times on each of several connections.
fn request_many(server: &Server, connections: u32, times: u32) -> Vec<Raw> {
    (0..connections).map(|_| request_as(server, "ecuser", "/subclusters", times)).collect()
}

const DATA: u8 = 0;
const RST_STREAM: u8 = 3;
const PING: u8 = 6;

/// The payload of the next matching frame, or `None` if the connection closes. Acknowledges pings while waiting.
fn next_frame(raw: &mut Raw, is_wanted: impl Fn(u8, u32) -> bool) -> Option<Vec<u8>> {
    let start = Instant::now();
    while start.elapsed() < Duration::from_secs(100) {
        let head = raw.take(9)?;
        let length = u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize;
        let stream = u32::from_be_bytes([head[5], head[6], head[7], head[8]]);
        let content = raw.take(length)?;
        if head[3] == PING && head[4] == 0 {
            raw.send(frame::pong(&content));
        } else if is_wanted(head[3], stream) {
            return Some(content);
        }
    }
    panic!("timed out waiting for the frame");
}

fn server_with_short_write_timeout() -> (Server, Clone) {
    let environment = shortened("WRITE_TIMEOUT", Duration::from_secs(4));
    let server = Server::with(Options { environment, ..Options::default() });
    let clone = server.git().clone_of("default");
    clone.push_file("large", vec![0; MEDIUM]);
    (server, clone)
}

fn server_with(name: &str, content: Vec<u8>) -> (Server, Clone) {
    let server = Server::start();
    let clone = server.git().option("core.compression=1").clone_of("default");
    clone.push_file(name, content);
    (server, clone)
}

/// Sends `times` requests on one connection, each with a flow-control window of one byte.
fn request(server: &Server, path: &str, times: u32) -> Raw {
    request_as(server, "admin", path, times)
}

fn request_as(server: &Server, account: &str, path: &str, times: u32) -> Raw {
    let head = frame::get(path, &credentials(server, account));
    let mut raw = Raw::connect_http2(server);
    raw.send(frame::preface_with_narrow_window());
    for number in 0..times {
        raw.send(frame::headers(2 * number + 1, &head));
    }
    raw
}

/// The value of the `Authorization` header.
fn credentials(server: &Server, account: &str) -> String {
    let header = authorization(server, account);
    header.trim_end().split_once(": ").unwrap().1.to_owned()
}
