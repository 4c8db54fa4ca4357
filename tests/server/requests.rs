//! Attacks that use malformed HTTP.

use crate::fixture::{Raw, Reply, Server, authorization};

/// Request heads that are invalid or ambiguous, as a request line and headers. The test inserts `Host` and
/// `Authorization` between the two.
const BAD_HEADS: &[(&str, &str)] = &[
    ("POST / HTTP/1.1", "Content-Length: 4\r\nContent-Length: 5\r\n"),
    ("POST / HTTP/1.1", "Content-Length: 4, 5\r\n"),
    ("POST / HTTP/1.1", "Content-Length: +4\r\n"),
    ("POST / HTTP/1.1", "Content-Length: -1\r\n"),
    ("POST / HTTP/1.1", "Content-Length: 4a\r\n"),
    ("POST / HTTP/1.1", "Content-Length: 99999999999999999999\r\n"),
    ("POST / HTTP/1.1", "Transfer-Encoding: gzip\r\n"),
    ("POST / HTTP/1.1", "Transfer-Encoding: chunked, gzip\r\n"),
    ("POST / HTTP/1.1", "Transfer-Encoding: xchunked\r\n"),
    ("POST / HTTP/1.0", "Transfer-Encoding: chunked\r\n"),
    ("GET / HTTP/1.1", "Transfer-Encoding : chunked\r\n"),
    ("GET / HTTP/1.1", "X-Folded: a\r\n b\r\n"),
    ("GET / HTTP/1.1", "no colon\r\n"),
    ("GET / HTTP/1.1", ": no name\r\n"),
    ("GET / HTTP/1.1", "X-Nul: a\0b\r\n"),
    ("GET / HTTP/1.1", "X-Return: a\rb\r\n"),
    ("GET / HTTP/1.1", "X\u{e9}: name\r\n"),
    ("GET / HTTP/3.0", ""),
    ("GET / HTTP/1.12", ""),
    ("GET /", ""),
    ("GET  / HTTP/1.1", ""),
    ("G\0T / HTTP/1.1", ""),
    ("\u{16}\u{3}\u{1}", ""),
];

#[test]
fn invalid_heads_are_rejected_and_close_the_connection() {
    let server = Server::start();
    let auth = authorization(&server, "admin");
    for (line, headers) in BAD_HEADS {
        let mut raw = Raw::connect(&server);
        raw.send(format!("{line}\r\nHost: x\r\n{auth}{headers}\r\n"));
        // The second request must not get a response.
        let _ = raw.try_send("GET /livez HTTP/1.1\r\nHost: x\r\n\r\n");
        if let Some(reply) = raw.reply() {
            assert!(matches!(reply.status, 400 | 505), "{line} {headers}: {reply:?}");
            let rest = String::from_utf8_lossy(&raw.rest()).into_owned();
            assert!(rest.is_empty(), "{line} {headers}: {rest}");
        }
    }
    assert_alive(&server);
}

#[test]
fn chunked_encoding_takes_precedence_over_content_length() {
    let server = Server::start();
    let auth = authorization(&server, "admin");
    let head = "POST /config/default/git-upload-pack HTTP/1.1\r\nHost: x\r\n\
                Content-Type: application/x-git-upload-pack-request\r\n";
    for lengths in [
        "Content-Length: 4\r\nTransfer-Encoding: chunked\r\n",
        "Transfer-Encoding: chunked\r\nContent-Length: 4\r\n",
    ] {
        let mut raw = Raw::connect(&server);
        raw.send(format!("{head}{auth}{lengths}\r\n4\r\n0000\r\n0\r\n\r\n"));
        // The chunks determine the length (RFC 9112, section 6.3), so no remainder can be smuggled as a request.
        let reply = raw.reply().unwrap();
        assert!(matches!(reply.status, 200 | 400), "{lengths}: {reply:?}");
        let _ = raw.try_send("GET /livez HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
        let rest = String::from_utf8_lossy(&raw.rest()).into_owned();
        assert!(rest.is_empty() || rest.starts_with("HTTP/1.1 200"), "{lengths}: {rest}");
    }
}

#[test]
fn malformed_chunks_close_the_connection() {
    let server = Server::start();
    let auth = authorization(&server, "admin");
    for chunks in [
        "zz\r\n0000\r\n",
        "-4\r\n0000\r\n",
        "fffffffffffffffff\r\n0000\r\n",
        "4\r\n000000\r\n0\r\n\r\n",
        "4 4\r\n0000\r\n0\r\n\r\n",
        "\r\n\r\n",
    ] {
        let mut raw = Raw::connect(&server);
        raw.send(format!(
            "POST /config/default/git-upload-pack HTTP/1.1\r\nHost: x\r\n{auth}\
             Content-Type: application/x-git-upload-pack-request\r\n\
             Transfer-Encoding: chunked\r\n\r\n{chunks}"
        ));
        let status = raw.reply().map(|reply| reply.status);
        assert!(matches!(status, None | Some(400)), "{chunks:?}: {status:?}");
    }
    assert_alive(&server);
}

#[test]
fn oversized_heads_are_rejected() {
    let server = Server::start();
    let many = "X-Header: value\r\n".repeat(1000);
    let long = format!("X-Header: {}\r\n", "a".repeat(200 << 10));
    for headers in [many, long] {
        let mut raw = Raw::connect(&server);
        let _ = raw.try_send(format!("GET /livez HTTP/1.1\r\nHost: x\r\n{headers}\r\n"));
        // If the server closes while the client is still sending, the kernel may discard the response.
        let status = raw.reply().map(|reply| reply.status);
        assert!(matches!(status, None | Some(431)), "{status:?}");
    }
    assert_alive(&server);
}

#[test]
fn host_header_does_not_affect_redirects() {
    let server = Server::start();
    let auth = authorization(&server, "admin");
    for host in ["", "other.example", "x\"><script>", "../../etc", &"a".repeat(1000)] {
        let mut raw = Raw::connect(&server);
        raw.send(format!("GET /config/default HTTP/1.1\r\nHost: {host}\r\n{auth}\r\n"));
        let reply = raw.reply().unwrap();
        assert_eq!((reply.status, reply.header("location")), (308, Some("./default/")), "{host}");
    }
}

#[test]
fn http_1_0_connection_closes_after_the_response() {
    let server = Server::start();
    let mut raw = Raw::connect(&server);
    raw.send("GET /livez HTTP/1.0\r\n\r\n");
    assert_eq!(raw.reply().unwrap().text(), "ok\n");
    assert!(raw.rest().is_empty(), "the connection stays open");
}

#[test]
fn pipelined_requests_get_responses_in_order() {
    let server = Server::start();
    let auth = authorization(&server, "admin");
    let path = |number: usize| match number % 3 {
        0 => "/livez".to_owned(),
        1 => format!("/config/default/boot/{number}"),
        _ => "/config/default/boot/default/ecelerity.conf".into(),
    };
    let requests: String =
        (0..60).map(|n| format!("GET {} HTTP/1.1\r\nHost: x\r\n{auth}\r\n", path(n))).collect();
    let mut raw = Raw::connect(&server);
    raw.send(requests);
    for number in 0..60 {
        let reply = raw.reply().unwrap();
        match number % 3 {
            0 => assert_eq!(reply.text(), "ok\n"),
            1 => assert!(reply.text().contains(&format!("\"{number}\"")), "{number}: {reply:?}"),
            _ => assert!(reply.text().starts_with("# ecelerity.conf")),
        }
    }
}

#[test]
fn unsupported_methods_have_no_effect() {
    let server = Server::start();
    let auth = authorization(&server, "admin");
    for method in ["PUT", "DELETE", "PATCH", "OPTIONS", "TRACE", "PROPFIND", "X"] {
        for path in ["/config/default/boot/default/ecelerity.conf", "/config/", "/config/default/"]
        {
            let mut raw = Raw::connect(&server);
            raw.send(format!("{method} {path} HTTP/1.1\r\nHost: x\r\n{auth}\r\n"));
            let reply = raw.reply().unwrap();
            assert_eq!((reply.status, reply.header("allow")), (405, Some("GET, HEAD")), "{method}");
            assert!(!reply.text().contains("Authorization"), "{method} echoes the password");
        }
    }
    let mut raw = Raw::connect(&server);
    raw.send(format!("CONNECT other.example:443 HTTP/1.1\r\nHost: x\r\n{auth}\r\n"));
    assert_eq!(raw.reply().unwrap().status, 404);
    let file = server.curl("/config/default/boot/default/ecelerity.conf").send();
    assert_eq!((file.status, file.header("x-config-revision")), (200, Some("1")));
}

#[test]
fn lower_case_methods_return_501() {
    let server = Server::start();
    let auth = authorization(&server, "admin");
    for (method, path) in [
        ("get", "/livez"),
        ("Get", "/config/"),
        ("put", "/subclusters/west"),
        ("post", "/config/default/git-receive-pack"),
    ] {
        let mut raw = Raw::connect(&server);
        raw.send(format!("{method} {path} HTTP/1.1\r\nHost: x\r\n{auth}\r\n"));
        let reply = raw.reply().unwrap();
        assert_eq!(reply.status, 501, "{method} {path}");
        assert!(reply.text().contains("method names are upper case"), "{reply:?}");
    }
    assert_eq!(server.curl("/subclusters/west").send().status, 404);
}

#[test]
fn request_must_have_exactly_one_host() {
    let server = Server::start();
    let auth = authorization(&server, "admin");
    for path in ["/livez", "/config/", "https://x/config/"] {
        for (hosts, message) in [
            ("", "no Host header"),
            ("Host: x\r\nHost: x\r\n", "more than one Host header"),
            ("Host: x\r\nhost: y\r\n", "more than one Host header"),
        ] {
            let mut raw = Raw::connect(&server);
            raw.send(format!("GET {path} HTTP/1.1\r\n{hosts}{auth}\r\n"));
            let reply = raw.reply().unwrap();
            assert_eq!(reply.status, 400, "{path} {hosts}");
            assert!(reply.text().contains(message), "{path} {hosts}: {reply:?}");
        }
    }
}

#[test]
fn malformed_credentials_are_rejected() {
    let server = Server::start();
    for value in [
        "",
        "Basic",
        "Basic ",
        "Basic !!!!",
        "Basic YWRtaW4=",
        "Basic //79/w==",
        "Basic OjEyMw==",
        "Bearer abc",
        "Digest username=\"admin\"",
    ] {
        let mut raw = Raw::connect(&server);
        raw.send(format!("GET /config/ HTTP/1.1\r\nHost: x\r\nAuthorization: {value}\r\n\r\n"));
        let reply = raw.reply().unwrap();
        assert_eq!(reply.status, 401, "{value}");
    }
    let mut raw = Raw::connect(&server);
    let long = "QUFB".repeat(7000);
    raw.send(format!("GET /config/ HTTP/1.1\r\nHost: x\r\nAuthorization: Basic {long}\r\n\r\n"));
    assert_eq!(raw.reply().unwrap().status, 401);
}

#[test]
fn invalid_ranges_get_the_right_status() {
    let server = Server::start();
    let path = "/config/default/boot/default/ecelerity.conf";
    let full = server.curl(path).send().body;
    for (range, status) in [
        ("bytes=0-18446744073709551615", 206),
        ("bytes=18446744073709551615-", 416),
        ("bytes=18446744073709551615-18446744073709551615", 416),
        ("bytes=99999999999999999999-", 416),
        ("bytes=5-2", 416),
        ("bytes=-0", 416),
        ("lines=1-2", 200),
        ("bytes=", 416),
        ("bytes=a-b", 416),
    ] {
        let reply = server.curl(path).header(&format!("Range: {range}")).send();
        assert_eq!(reply.status, status, "{range}");
        assert!(status == 416 || reply.body == full, "{range}");
    }
    // A request for many ranges, or for one range many times, gets the entire content once.
    let many = format!("Range: bytes={}", "0-,".repeat(2000));
    let reply = server.curl(path).header(&many).send();
    assert_eq!((reply.status, reply.body.len()), (200, full.len()));
}

#[test]
fn non_tls_input_gets_no_http_response() {
    use std::io::{Read, Write};
    let server = Server::start();
    for bytes in [b"GET /livez HTTP/1.1\r\nHost: x\r\n\r\n".to_vec(), vec![0xff; 100 << 10]] {
        let mut socket = std::net::TcpStream::connect(server.address).unwrap();
        socket.set_read_timeout(Some(std::time::Duration::from_secs(60))).unwrap();
        let _ = socket.write_all(&bytes);
        let mut response = Vec::new();
        let _ = socket.read_to_end(&mut response);
        assert!(!response.starts_with(b"HTTP"), "{}", response.escape_ascii());
    }
    assert_alive(&server);
}

#[track_caller]
fn assert_alive(server: &Server) {
    let reply: Reply = server.curl("/config/default/boot/default/ecelerity.conf").send();
    assert_eq!(reply.status, 200, "{}", server.log());
}
