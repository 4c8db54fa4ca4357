//! Pitfalls 9 and 10: expensive requests, and requests with too many items.

use std::io::Write;

use ecconfigd_http::limits::MAX_QUEUED;
use nix::sys::resource::{Resource, getrlimit, setrlimit};

use crate::fixture::pack::Pack;
use crate::fixture::post::{fetch_v2, line, lines, post, push_body, request_type};
use crate::fixture::{Clone, Curl, Raw, Reply, Server, authorization, succeeds};

#[test]
fn pitfall_9_building_packs_does_not_block_other_requests() {
    let server = Server::start();
    let head = push_large_history(&server);
    // A request that needed a pack worker would have to wait until most of these are done.
    let mut waiting: Vec<Raw> = (0..40).map(|_| request_pack(&server, &head)).collect();
    for path in [
        "/config/default/info/refs?service=git-upload-pack",
        "/config/default/info/refs?service=git-receive-pack",
        "/config/default/boot/default/ecelerity.conf",
        "/config/default/boot/",
        "/config/",
        "/readyz",
    ] {
        assert_eq!(server.curl(path).send().status, 200, "{path}");
    }
    let git = server.git();
    assert!(succeeds(git.run(&["ls-remote", &git.url("default")])).contains(&head));
    let done = waiting.iter_mut().filter_map(|raw| raw.has_unread_data().then_some(())).count();
    assert!(done < 20, "other requests only completed after {done} of 40 packs");
}

#[test]
#[ignore = "slow: run by .ci/run"]
fn pitfall_10_full_queue_returns_503_with_retry_after() {
    let server = Server::start();
    let head = push_large_history(&server);
    let (_, limit) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
    setrlimit(Resource::RLIMIT_NOFILE, limit, limit).unwrap();
    let mut waiting: Vec<Raw> =
        (0..MAX_QUEUED + 100).map(|_| request_pack(&server, &head)).collect();
    let reply = waiting.last_mut().unwrap().reply().unwrap();
    assert_eq!((reply.status, reply.header("retry-after")), (503, Some("5")));
    assert!(reply.text().contains("busy"), "{reply:?}");
    // Only requests for packs are rejected.
    assert_eq!(server.curl("/config/default/boot/default/ecelerity.conf").send().status, 200);
}

#[test]
fn pitfall_10_item_counts_in_a_fetch_are_limited() {
    let server = Server::start();
    let head = server.git().clone_of("default").rev("HEAD");
    let many = |what: &str, count: usize| -> Vec<String> {
        (1..=count).map(|n| format!("{what} {n:040x}")).collect()
    };
    let want = || vec![format!("want {head}")];
    let deepen_not = (0..257).map(|n| format!("deepen-not {n}")).collect();
    for (what, arguments) in [
        ("wants", many("want", 65_537)),
        ("haves", [want(), many("have", 65_537)].concat()),
        ("shallow commits", [want(), many("shallow", 65_537)].concat()),
        ("deepen-not refs", [want(), deepen_not].concat()),
    ] {
        let v0 = match what {
            "haves" => [lines(&arguments[..1], "0000"), lines(&arguments[1..], "0000")].concat(),
            _ => lines(&arguments, "0000"),
        };
        for (version, body) in [("0", v0), ("2", fetch_v2(&arguments))] {
            let curl = server.curl("/config/default/git-upload-pack");
            let reply = post(curl.header(&format!("Git-Protocol: version={version}")), TYPE, body);
            // git displays an `ERR` line, but hides the body of an HTTP error.
            assert_eq!(reply.status, 200, "{what} {version}: {reply:?}");
            let message = format!("ERR too-large: too many {what} in one request");
            assert!(reply.text()[4..].starts_with(&message), "{reply:?}");
        }
    }
}

#[test]
#[ignore = "slow: run by .ci/run"]
fn pitfall_10_item_counts_in_a_push_are_limited() {
    let server = Server::start();
    let head = server.git().clone_of("default").rev("HEAD");
    let zero = "0".repeat(40);
    let commands = |count: usize| {
        let names = (0..count).map(|n| format!("{head} {zero} refs/heads/{n}\0 report-status"));
        lines(names, "0000")
    };
    let reply = receive_pack(&server, commands(16_385));
    assert_eq!(reply.status, 200);
    let message = "unpack too many refs in one request (limit 16384)";
    assert!(reply.text()[4..].starts_with(message), "{reply:?}");
    assert!(reply.text().contains("ng refs/heads/0 unpacker error"));
    let report = receive_pack(&server, commands(1_025)).text();
    assert_eq!(report.matches("ng refs/heads/").count(), 1_025);
    assert!(!report.contains("too many"), "{report}");
    // git itself takes minutes to prepare this many.
    let new = (0..10_000).map(|n| format!("{zero} {head} refs/tags/{n}\0 report-status"));
    let reply = receive_pack(&server, [lines(new, "0000"), Pack::new().bytes()].concat());
    assert_eq!(reply.text().matches("ok refs/tags/").count(), 10_000);
    let shallow: Vec<u8> = (0..65_537).flat_map(|_| line(format!("shallow {head}"))).collect();
    assert_eq!(receive_pack(&server, shallow).status, 413);
}

#[test]
fn pitfall_10_body_sizes_are_limited() {
    let server = Server::start();
    let long = b"0000".repeat((8 << 20) / 4 + 1);
    for framing in ["Expect:", "Transfer-Encoding: chunked"] {
        let curl = upload_pack(&server).header(framing);
        let reply = post(curl, TYPE, &long);
        assert_eq!(reply.status, 200, "{framing}: {reply:?}");
        let message = "ERR too-large: request is too large (the limit is 8388608 bytes)\n";
        assert_eq!(&reply.text()[4..], message);
    }
}

/// With any status other than 200, git hides the body and prints "Everything up-to-date".
#[test]
#[ignore = "sends 2 GiB"]
fn pitfall_10_oversized_push_is_rejected_in_its_report() {
    let server = Server::start();
    let zero = "0".repeat(40);
    let new = "1".repeat(40);
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(&push_body(zero, new, "refs/heads/large", b"PACK")).unwrap();
    file.as_file().set_len((2 << 30) + 1).unwrap();
    let curl = server.curl("/config/default/git-receive-pack");
    let content_type = format!("Content-Type: {}", request_type("receive-pack"));
    let sent = curl.header(&content_type).args(["--max-time", "600", "--request", "POST"]);
    let reply = sent.args(["--upload-file".as_ref(), file.path()]).send();
    assert_eq!(reply.status, 200, "{reply:?}");
    let message = "unpack request is too large (the limit is 2147483648 bytes)";
    assert!(reply.text()[4..].starts_with(message), "{reply:?}");
    assert!(reply.text().contains("ng refs/heads/large unpacker error"), "{reply:?}");
}

const TYPE: &str = "application/x-git-upload-pack-request";

fn upload_pack(server: &Server) -> Curl {
    server.curl("/config/default/git-upload-pack")
}

fn receive_pack(server: &Server, body: Vec<u8>) -> Reply {
    post(server.curl("/config/default/git-receive-pack"), &request_type("receive-pack"), body)
}

/// Pushes a history whose pack takes seconds to build. Returns the commit.
fn push_large_history(server: &Server) -> String {
    let clone: Clone = server.git().clone_of("default");
    let mut noise = vec![0; 60 << 10];
    for number in 0..200 {
        getrandom::fill(&mut noise).unwrap();
        clone.write(&format!("large/{number}"), &noise);
    }
    clone.push_file("large/last", "x\n")
}

/// A shallow clone request, because its pack is built each time, whereas that of a full clone is built only once.
fn uncached_fetch(head: &str) -> Vec<u8> {
    fetch_v2([format!("want {head}"), "deepen 1".into(), "done".into()])
}

/// Sends a shallow clone request without waiting for the response.
fn request_pack(server: &Server, head: &str) -> Raw {
    let body = uncached_fetch(head);
    let mut raw = Raw::connect(server);
    raw.send(format!(
        "POST /config/default/git-upload-pack HTTP/1.1\r\nHost: x\r\n{}Content-Type: {TYPE}\r\n\
         Git-Protocol: version=2\r\nContent-Length: {}\r\n\r\n",
        authorization(server, "admin"),
        body.len(),
    ));
    raw.send(body);
    raw
}
