//! Clients that request large files, but never read the responses.

use std::os::fd::AsRawFd;
use std::time::Duration;

use nix::sys::socket::sockopt::{RcvBuf, TcpMaxSeg};
use nix::sys::socket::{
    AddressFamily, SockFlag, SockType, SockaddrStorage, connect, setsockopt, socket,
};

use crate::fixture::{Clone, Options, Raw, Server, authorization, eventually, scaled, shortened};
use crate::memory::peak_while;

const LARGE: usize = 40_000_000;
const MEDIUM: usize = 1_000_000;
const PATH: &str = "/config/default/boot/large";

#[test]
fn large_file_is_not_buffered_per_client() {
    let (server, _) = server_with("large", vec![0; LARGE]);
    let mut readers = Vec::new();
    let peak = peak_while(&server, || {
        readers.extend((0..60).map(|_| request_large(&server, "admin")));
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
        readers.extend((0..20).map(|_| request_large(&server, "ecuser")));
        server.wait_for_log_times(&format!("GET {PATH} from 127.0.0.1: 200"), 20 * connections);
    }
}

#[test]
fn large_file_supports_range_and_conditional_requests() {
    let content: Vec<u8> = (0..3_000_000u32).map(|n| (n.wrapping_mul(7919) >> 8) as u8).collect();
    let (server, clone) = server_with("large", content.clone());
    let reply = server.curl(PATH).send();
    assert_eq!((reply.status, reply.body == content), (200, true));
    assert_eq!(reply.header("content-type"), Some("application/octet-stream"));
    assert_eq!(reply.header("content-length"), Some("3000000"));
    let tag = reply.header("etag").unwrap();
    assert_eq!(tag, format!("\"{}\"", clone.rev("HEAD:large")));
    let part = server.curl(PATH).args(["--range", "2999990-"]).send();
    assert_eq!((part.status, &part.body[..]), (206, &content[2_999_990..]));
    let known = server.curl(PATH).header(&format!("If-None-Match: {tag}")).send();
    assert_eq!((known.status, known.body.len()), (304, 0));
    let head = server.curl(PATH).args(["--head"]).send();
    assert_eq!((head.status, head.header("content-length")), (200, Some("3000000")));
    let beyond = server.curl(PATH).args(["--range", "3000000-"]).send();
    assert_eq!(beyond.status, 416);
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
        let readers: Vec<Raw> = (0..240).map(|_| request_large(&server, "admin")).collect();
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
fn client_that_reads_nothing_is_disconnected() {
    let environment = shortened("WRITE_TIMEOUT", Duration::from_secs(4));
    let server = Server::with(Options { environment, ..Options::default() });
    server.git().clone_of("default").push_file("large", vec![0; MEDIUM]);
    let mut reader = request_large(&server, "admin");
    // The real timeout is 60 s, which is exactly as long as the next line waits.
    std::thread::sleep(Duration::from_secs(scaled(0, 10)));
    server.wait_for_log("connection from 127.0.0.1 closed: error writing");
    assert!(reader.rest().len() < MEDIUM);
}

fn server_with(name: &str, content: Vec<u8>) -> (Server, Clone) {
    let server = Server::start();
    let clone = server.git().option("core.compression=1").clone_of("default");
    clone.push_file(name, content);
    (server, clone)
}

/// Requests the large file on a new connection, whose buffers in the kernel hold only a small part of it.
fn request_large(server: &Server, account: &str) -> Raw {
    let socket =
        socket(AddressFamily::Inet, SockType::Stream, SockFlag::SOCK_CLOEXEC, None).unwrap();
    setsockopt(&socket, RcvBuf, &(4 << 10)).unwrap();
    // The kernel sizes the server's send buffer in segments, which have 64 kB on the loopback interface.
    setsockopt(&socket, TcpMaxSeg, &1400).unwrap();
    connect(socket.as_raw_fd(), &SockaddrStorage::from(server.address)).unwrap();

    let mut raw = Raw::over(server, socket.into(), b"http/1.1").unwrap();
    raw.send(format!("GET {PATH} HTTP/1.1\r\nHost: x\r\n{}\r\n", authorization(server, account)));
    raw
}
