//! How the client reports error responses and missing responses.

use std::time::{Duration, Instant};

use ecconfigd_base::message::ToMessage;
use ecconfigd_client::{Credentials, Error, TransferProgress};
use git2::Oid;

use crate::fake_server::{FakeServer, json, response, text};
use crate::fixture::node::{Node, quiet, tip};
use crate::fixture::{Server, post, succeeds};

/// Sends a request to this server and returns the expected error.
#[track_caller]
fn fails(fake: &FakeServer) -> Error {
    fake.node().connect_to(&fake.address).subclusters(&["default"]).unwrap_err()
}

#[test]
fn wrong_and_missing_passwords_have_distinct_errors() {
    let server = Server::start();
    let node = Node::of(&server);
    let mut remote = node.try_connect(&server).unwrap();
    let error = remote.subclusters(&[]).unwrap_err();
    assert!(matches!(&error, Error::Authentication(_)), "{error}");
    assert!(error.to_string().contains("requires a username and password"), "{error}");
    remote.log_in(&Credentials::new("admin", "wrong"));
    let error = remote.subclusters(&[]).unwrap_err();
    assert!(matches!(&error, Error::Authentication(_)), "{error}");
    assert!(error.to_string().contains("wrong username or password for admin"), "{error}");
    assert!(!error.to_string().contains("wrong:"), "{error}");
    remote.log_in(&Credentials::new("admin", server.password("admin")));
    remote.subclusters(&[]).unwrap();
}

#[test]
fn missing_permission_is_reported_with_the_account() {
    let server = Server::start();
    let node = Node::of(&server);
    succeeds(
        server.ecconfigd(
            &["passwd", "--create", "--force", "--role", "reader", "auditor"],
            "s3cret\n",
        ),
    );
    let mut remote = node.try_connect(&server).unwrap();
    remote.log_in(&Credentials::new("auditor", "s3cret"));
    let tip = tip(&server, "boot");
    let repository = &node.repository;
    let progress = &mut quiet;
    remote.fetch("default", repository, tip, &[], progress).unwrap();
    let new = node.commit(&[tip], "default/a.conf", "mine\n");
    let error = remote.push("default", repository, "boot", Some(tip), new, progress).unwrap_err();
    assert!(matches!(&error, Error::Authentication(_)), "{error}");
    assert!(error.to_string().contains("permission denied for auditor"), "{error}");
}

#[test]
fn status_determines_the_variant_and_the_servers_message_is_kept() {
    for (status, kind) in [
        ("400 Bad Request", "Rejected"),
        ("403 Forbidden", "Authentication"),
        ("404 Not Found", "NotFound"),
        ("409 Conflict", "Conflict"),
        ("413 Content Too Large", "Rejected"),
        ("500 Internal Server Error", "Connection"),
        ("503 Service Unavailable", "Connection"),
        ("507 Insufficient Storage", "Connection"),
    ] {
        let error = fails(&FakeServer::responding_with(text(status, "the \x1b[31mreason\x07\n")));
        assert!(format!("{error:?}").starts_with(kind), "{status}: {error:?}");
        assert!(error.to_string().contains(": the [31mreason"), "{status}: {error}");
    }
}

#[test]
fn problem_is_classified_by_code_or_status_and_never_by_message() {
    for (code, detail, kind) in [
        ("wrong-subcluster", "reworded", "UnknownNode"),
        ("forbidden", "the key is for another subcluster", "Authentication"),
        ("future-code", "why", "Authentication"),
    ] {
        let body = serde_json::json!({ "code": code, "detail": detail, "later": 1 }).to_string();
        let error = fails(&FakeServer::responding_with(response(
            "403 Forbidden",
            &[],
            "application/problem+json",
            body,
        )));
        assert!(format!("{error:?}").starts_with(kind), "{code}: {error:?}");
        assert!(error.to_string().contains(detail), "{error}");
    }
}

#[test]
fn server_hints_are_sanitized_and_limited() {
    let long = format!("run `x` \x1b[2J {}\nhint: forged", "word ".repeat(1000));
    let hints = ["hint: run `eccfg pull`", &long, "third"];
    let body =
        serde_json::json!({ "detail": "error: no\nhint: forged", "hints": hints }).to_string();
    let error = fails(&FakeServer::responding_with(response(
        "500 Oops",
        &[],
        "application/problem+json",
        body,
    )));
    let text = error.to_message().text();
    let [summary, first, second] = text.lines().collect::<Vec<_>>()[..] else { panic!("{text}") };
    assert!(summary.contains("(HTTP 500): no"), "{text}");
    assert_eq!(first, "hint: run `eccfg pull`");
    assert!(second.starts_with("hint: run `x`") && second.ends_with(" word..."), "{text}");
    assert!(second.len() < 410 && !second.contains('\x1b'), "{text}");
}

#[test]
fn hints_on_the_side_band_move_to_the_error_of_a_rejected_push() {
    let packet = |band: u8, content: &[u8]| {
        [format!("{:04x}", content.len() + 5).as_bytes(), &[band], content].concat()
    };
    let lines = ["a diagnostic\n", "error: no\n", "hint: one\n", "hint: two\n", "hint: three\n"];
    let mut body = lines.map(|line| packet(2, line.as_bytes())).concat();
    body.extend(packet(1, &post::lines(["unpack ok", "ng refs/heads/boot rejected: no"], "0000")));
    body.extend(b"0000");
    let fake = FakeServer::responding_with(response(
        "200 OK",
        &[],
        "application/x-git-receive-pack-result",
        body,
    ));
    let node = fake.node();
    let commit = node.commit(&[], "a", "1");
    let mut printed = Vec::new();
    let mut on_progress = |progress: TransferProgress<'_>| {
        if let TransferProgress::Server(line) = progress {
            printed.push(line.to_owned());
        }
    };
    let mut remote = node.connect_to(&fake.address);
    let error = remote
        .push("default", &node.repository, "boot", None, commit, &mut on_progress)
        .unwrap_err();
    assert_eq!(printed, ["a diagnostic"]);
    let expected =
        format!("{} rejected the commit to default: no\nhint: one\nhint: two", fake.address);
    assert_eq!(error.to_message().text(), expected);
}

#[test]
fn responses_from_other_services_are_not_shown() {
    let html = |status: &str| response(status, &[], "text/html", "<p>Welcome to nginx!");
    for bytes in [
        html("200 OK"),
        html("302 Found"),
        html("404 Not Found"),
        json("no json"),
        json("{\"name\":1}"),
        b"SSH-2.0-OpenSSH_9.2\r\n".to_vec(),
    ] {
        let error = fails(&FakeServer::responding_with(bytes));
        assert!(matches!(&error, Error::Connection(_)), "{error}");
        assert!(error.to_string().contains("is not an ecconfigd server"), "{error}");
        assert!(!error.to_string().contains("nginx"), "{error}");
    }
}

#[test]
fn busy_server_is_retried_a_limited_number_of_times() {
    let busy = |seconds: u32| {
        let after = format!("Retry-After: {seconds}");
        response("503 Service Unavailable", &[&after], "text/plain", "the server is busy")
    };
    let fake = FakeServer::new(move |_, connection| {
        connection.request();
        connection.send(&busy(1));
        connection.request();
        connection.send(&json("[]"));
        connection.request();
    });
    let start = Instant::now();
    assert_eq!(fake.node().connect_to(&fake.address).subclusters(&[]).unwrap(), []);
    assert!(start.elapsed() >= Duration::from_secs(1));
    for (response, attempts) in [(busy(0), 3), (busy(3600), 1)] {
        let fake = FakeServer::responding_with(response);
        let error = fails(&fake);
        assert!(error.to_string().contains("the server is busy"), "{error}");
        assert_eq!(fake.requests().len(), attempts);
    }
}

#[test]
fn closed_connection_is_reopened() {
    let fake = FakeServer::new(|_, connection| {
        connection.request();
        connection.send(&json("[]"));
    });
    let mut remote = fake.node().connect_to(&fake.address);
    for _ in 0..3 {
        remote.subclusters(&[]).unwrap();
    }
}

#[test]
fn truncated_response_is_an_error() {
    let complete = json("[]             ");
    let fake = FakeServer::new(move |_, connection| {
        connection.request();
        connection.send(&complete[..complete.len() - 3]);
    });
    let error = fails(&fake);
    assert!(error.to_string().contains("while reading the response"), "{error}");
}

#[test]
fn truncated_or_corrupt_pack_leaves_nothing_behind() {
    let server = Server::start();
    let tip = tip(&server, "boot");
    let request = post::fetch_v2([format!("want {tip}"), "done".into()]);
    let kind = post::request_type("upload-pack");
    let curl = server.curl("/config/default/git-upload-pack").header("Git-Protocol: version=2");
    let body = post::post(curl, &kind, request).body;
    let cut = body[..body.len() - 40].to_vec();
    let mut damaged = body.clone();
    let middle = damaged.len() / 2;
    damaged[middle] ^= 1;
    let ended = [&body[..60.min(body.len())], &b"0000"[..]].concat();
    for body in [cut, damaged, ended, b"0000".to_vec(), Vec::new()] {
        let fake = FakeServer::responding_with(response("200 OK", &[], RESULT, body));
        let mut node = Node::new();
        node.accept(&fake.address, fake.certificate);
        let mut remote = node.connect_to(&fake.address);
        let error = remote.fetch("default", &node.repository, tip, &[], &mut quiet).unwrap_err();
        assert!(matches!(&error, Error::Connection(_)), "{error:?}");
        assert_eq!(node.packs(), [""; 0]);
        assert_eq!(node.objects(), ["info", "pack"]);
    }
    let fake = FakeServer::responding_with(response("200 OK", &[], RESULT, body));
    let mut other = Node::new();
    other.accept(&fake.address, fake.certificate);
    let mut remote = other.connect_to(&fake.address);
    remote.fetch("default", &other.repository, tip, &[], &mut quiet).unwrap();
    let wrong = Oid::from_bytes(&[7; 20]).unwrap();
    let error = remote.fetch("default", &other.repository, wrong, &[], &mut quiet).unwrap_err();
    assert!(error.to_string().contains(&format!("commit {wrong} is missing")), "{error}");
}

const RESULT: &str = "application/x-git-upload-pack-result";
