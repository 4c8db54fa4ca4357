//! Keep-alive connections during shutdown: every request gets a response.

use std::net::TcpStream;
use std::sync::Barrier;
use std::thread;
use std::time::Duration;

use ecconfigd_http::limits::LAST_REQUEST_TIMEOUT;
use nix::sys::signal::Signal;
use nix::sys::socket::setsockopt;
use nix::sys::socket::sockopt::RcvBuf;

use crate::fixture::{Raw, Server, authorization};

/// More than the buffers between client and server can hold.
const LARGE: usize = 8 << 20;
const GET_LIVEZ: &str = "GET /livez HTTP/1.1\r\nhost: localhost\r\n\r\n";

#[test]
fn busy_client_gets_connection_close() {
    let server = Server::start();
    let busy = Barrier::new(9);
    thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| {
                let mut client = Raw::connect(&server);
                assert_eq!(send_request(&mut client).header("connection"), None);
                busy.wait();
                while send_request(&mut client).header("connection") != Some("close") {}
                assert_eq!(client.rest(), b"");
            });
        }
        busy.wait();
        server.signal(Signal::SIGTERM);
    });
}

#[test]
fn client_may_send_one_more_request_after_a_long_response() {
    let mut server = Server::start();
    server.git().clone_of("default").push_file("large", vec![b'x'; LARGE]);
    // The server cannot distinguish bytes in kernel buffers from bytes that the client has read.
    let socket = TcpStream::connect(server.address).unwrap();
    setsockopt(&socket, RcvBuf, &(16 << 10)).unwrap();
    let mut client = Raw::over(&server, socket, b"http/1.1").unwrap();
    client.send(format!(
        "GET /config/default/boot/large HTTP/1.1\r\nhost: localhost\r\n{}\r\n",
        authorization(&server, "admin"),
    ));
    client.take_until(b"\r\n\r\n").unwrap();
    server.signal(Signal::SIGTERM);
    server.wait_for("STOPPING=1");
    sleep_past_last_request_timeout();
    // Send before reading on, or the test would race against that timeout.
    client.send(GET_LIVEZ);
    client.take(LARGE).unwrap();
    assert_eq!(client.reply().unwrap().header("connection"), Some("close"));
    assert!(server.wait().success());
}

#[track_caller]
fn send_request(client: &mut Raw) -> crate::fixture::Reply {
    client.send(GET_LIVEZ);
    client.reply().expect("connection closed during a request")
}

/// Sleeps long enough that the server would have closed an idle connection.
fn sleep_past_last_request_timeout() {
    thread::sleep(LAST_REQUEST_TIMEOUT + Duration::from_millis(500));
}
