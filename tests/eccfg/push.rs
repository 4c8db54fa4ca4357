//! Pushing commits to the server.

use ecconfigd_client::{Error, TransferProgress};

use crate::fixture::Server;
use crate::fixture::node::{Node, quiet, tip};

#[test]
fn commit_becomes_the_next_revision() {
    let server = Server::start_without_validation();
    let node = Node::of(&server);
    let mut remote = node.connect(&server);
    let old = tip(&server, "boot");
    remote.fetch("default", &node.repository, old, &[], &mut quiet).unwrap();
    let new = node.commit(&[old], "default/a.conf", "mine\n");
    let mut printed = Vec::new();
    let mut on_progress = |progress: TransferProgress<'_>| {
        if let TransferProgress::Server(line) = progress {
            printed.push(line.to_owned());
        }
    };
    let pushed =
        remote.push("default", &node.repository, "boot", Some(old), new, &mut on_progress).unwrap();
    assert_eq!(pushed.revision, Some(2));
    assert_eq!(printed, ["Committed revision 2.", "Author: Editor (via admin)"]);
    assert_eq!(tip(&server, "boot"), new);
    assert_eq!(server.curl("/config/default/boot/default/a.conf").send().text(), "mine\n");
    server.fsck("default");
}

#[test]
fn push_to_a_moved_branch_is_stale() {
    let server = Server::start();
    let node = Node::of(&server);
    let mut remote = node.connect(&server);
    let old = tip(&server, "boot");
    remote.fetch("default", &node.repository, old, &[], &mut quiet).unwrap();
    server.git().clone_of("default").push_file("default/b.conf", "theirs\n");
    let theirs = tip(&server, "boot");
    let new = node.commit(&[old], "default/a.conf", "mine\n");
    let error =
        remote.push("default", &node.repository, "boot", Some(old), new, &mut quiet).unwrap_err();
    assert!(matches!(&error, Error::Stale { .. }), "{error}");
    assert_eq!(tip(&server, "boot"), theirs);
}

#[test]
fn first_push_creates_a_branch() {
    let server = Server::start();
    let node = Node::of(&server);
    let mut remote = node.connect_as(&server, "admin");
    let first = node.commit(&[], "node1/running.conf", "x\n");
    let pushed =
        remote.push("default", &node.repository, "running", None, first, &mut quiet).unwrap();
    assert_eq!(pushed.revision, None);
    assert_eq!(remote.branch("default", "running").unwrap(), Some(first));
    let second = node.commit(&[first], "node1/running.conf", "y\n");
    remote.push("default", &node.repository, "running", Some(first), second, &mut quiet).unwrap();
    assert_eq!(remote.branch("default", "running").unwrap(), Some(second));
    let error =
        remote.push("default", &node.repository, "running", None, first, &mut quiet).unwrap_err();
    assert!(matches!(&error, Error::Stale { .. }), "{error}");
}

#[test]
fn rejection_includes_the_servers_message() {
    let server = Server::start();
    let node = Node::of(&server);
    let old = tip(&server, "boot");
    let mut remote = node.connect_as(&server, "ecuser");
    remote.fetch("default", &node.repository, old, &[], &mut quiet).unwrap();
    let new = node.commit(&[old], "default/a.conf", "mine\n");
    let error =
        remote.push("default", &node.repository, "boot", Some(old), new, &mut quiet).unwrap_err();
    assert!(
        error.to_string().contains("this account can only push to the running branch"),
        "{error}"
    );
    assert_eq!(tip(&server, "boot"), old);
}

#[test]
fn conflict_is_detected_by_code_and_not_by_message() {
    let server = Server::start();
    let node = Node::of(&server);
    let old = tip(&server, "boot");
    let mut remote = node.connect(&server);
    remote.fetch("default", &node.repository, old, &[], &mut quiet).unwrap();
    let mut push = |path, content| {
        let new = node.commit(&[old], path, content);
        remote.push("default", &node.repository, "boot", Some(old), new, &mut quiet).unwrap_err()
    };
    let error = push("default/CONFLICT/.gitattributes", "*.conf text eol=crlf\n");
    assert!(
        matches!(&error, Error::Rejected(rejection) if rejection.to_string().contains("CONFLICT")),
        "{error:?}"
    );
    server.curl("/subclusters/default/conflict").method("PUT");
    let error = push("default/a.conf", "mine\n");
    assert!(matches!(&error, Error::Conflict(_)), "{error:?}");
}
