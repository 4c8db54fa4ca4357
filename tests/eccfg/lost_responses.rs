//! Changes whose response is lost.

use std::sync::atomic::{AtomicUsize, Ordering};

use ecconfigd_client::Error;
use git2::Oid;
use hyper::Method;

use crate::fake_server::{FakeServer, response};
use crate::fixture::node::{Node, quiet};
use crate::fixture::post::lines;

const REFS: &str = "application/x-git-upload-pack-result";
const REPORT: &str = "application/x-git-receive-pack-result";

/// A server that closes the connection instead of responding to the first push. It reports `tip` as the branch's
/// latest commit, and responds to later pushes with `then`.
fn dropping_first_response(tip: Option<Oid>, then: &'static str) -> FakeServer {
    let pushes = AtomicUsize::new(0);
    FakeServer::new(move |_, connection| {
        while let Some(request) = connection.request() {
            if request.starts_with(b"POST /config/default/git-receive-pack") {
                if pushes.fetch_add(1, Ordering::Relaxed) == 0 {
                    return;
                }
                connection.send(&response("200 OK", &[], REPORT, report(then)));
            } else {
                let refs = tip.map(|tip| format!("{tip} refs/heads/boot"));
                let revision = ["X-Config-Revision: 7"];
                connection.send(&response("200 OK", &revision, REFS, lines(refs, "0000")));
            }
        }
    })
}

fn report(result: &str) -> Vec<u8> {
    let status = lines(["unpack ok", result], "0000");
    let mut packet = format!("{:04x}\u{1}", status.len() + 5).into_bytes();
    packet.extend(status);
    packet.extend(b"0000");
    packet
}

/// The result of a push to this server.
#[track_caller]
fn push(fake: &FakeServer, node: &Node, old: Oid, new: Oid) -> Result<Option<u64>, Error> {
    let mut remote = node.connect_to(&fake.address);
    let pushed = remote.push("default", &node.repository, "boot", Some(old), new, &mut quiet);
    pushed.map(|pushed| pushed.revision)
}

fn two_commits(node: &Node) -> (Oid, Oid) {
    let old = node.commit(&[], "a", "1");
    (old, node.commit(&[old], "a", "2"))
}

#[test]
fn applied_commit_is_not_resent() {
    let mut node = Node::new();
    let (old, new) = two_commits(&node);
    let fake = dropping_first_response(Some(new), "");
    node.accept(&fake.address, fake.certificate);
    assert_eq!(push(&fake, &node, old, new).unwrap(), Some(7));
    assert_eq!(pushes(&fake), 1);
}

#[test]
fn unapplied_commit_is_resent() {
    let mut node = Node::new();
    let (old, new) = two_commits(&node);
    let fake = dropping_first_response(Some(old), "ok refs/heads/boot");
    node.accept(&fake.address, fake.certificate);
    push(&fake, &node, old, new).unwrap();
    assert_eq!(pushes(&fake), 2);
}

#[test]
fn rejected_second_attempt_leaves_the_outcome_unknown() {
    let mut node = Node::new();
    let (old, new) = two_commits(&node);
    let fake = dropping_first_response(Some(old), "ng refs/heads/boot unavailable: no quorum");
    node.accept(&fake.address, fake.certificate);
    let error = push(&fake, &node, old, new).unwrap_err();
    assert!(error.is_outcome_unknown(), "{error}");
}

#[test]
fn moved_branch_is_stale() {
    let mut node = Node::new();
    let (old, new) = two_commits(&node);
    let fake = dropping_first_response(Some(Oid::from_bytes(&[7; 20]).unwrap()), "");
    node.accept(&fake.address, fake.certificate);
    let error = push(&fake, &node, old, new).unwrap_err();
    assert!(matches!(&error, Error::Stale { may_be_applied: true, .. }), "{error}");
    assert_eq!(pushes(&fake), 1);
}

#[test]
fn unknown_outcome_is_reported() {
    let mut node = Node::new();
    let (old, new) = two_commits(&node);
    let fake = FakeServer::new(|_, connection| {
        connection.request();
    });
    node.accept(&fake.address, fake.certificate);
    let error = push(&fake, &node, old, new).unwrap_err();
    assert!(matches!(&error, Error::Connection(_)), "{error}");
    assert!(error.to_string().contains("did not confirm the commit"), "{error}");
    assert_eq!(pushes(&fake), 1);
}

#[test]
fn every_change_without_a_response_has_an_unknown_outcome() {
    let truncated =
        b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 4\r\n\r\n";
    for sent in [b"".as_slice(), truncated] {
        let mut node = Node::new();
        let fake = FakeServer::new(move |_, connection| {
            connection.request();
            connection.send(sent);
        });
        node.accept(&fake.address, fake.certificate);
        for method in [Method::GET, Method::POST, Method::PUT, Method::DELETE] {
            let is_change = method != Method::GET;
            let error = node.connect_to(&fake.address).call::<()>(method, "/tokens").unwrap_err();
            assert_eq!(error.is_outcome_unknown(), is_change, "{error}");
        }
    }
}

fn pushes(fake: &FakeServer) -> usize {
    fake.requests().iter().filter(|request| request.contains("git-receive-pack")).count()
}
