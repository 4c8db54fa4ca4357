//! Fetching objects from the server.

use std::io::Write;
use std::process::Stdio;

use ecconfigd_client::{Error, TransferProgress};
use git2::Oid;

use crate::fake_server::{FakeServer, response};
use crate::fixture::node::{Node, fsck, quiet, tip};
use crate::fixture::{Server, post};

#[test]
fn empty_repository_gets_the_full_history() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    clone.push_file("default/a.conf", "one\n");
    clone.push_file("default/a.conf", "two\n");
    let node = Node::of(&server);
    let tip = tip(&server, "boot");
    let mut seen = Vec::new();
    let mut on_progress = |progress: TransferProgress<'_>| seen.push(format!("{progress:?}"));
    node.connect(&server).fetch("default", &node.repository, tip, &[], &mut on_progress).unwrap();
    assert_eq!(node.read(tip, "default/a.conf"), "two\n");
    fsck(&node, tip);
    assert!(seen.iter().any(|progress| progress.starts_with("Receiving")), "{seen:?}");
}

#[test]
fn incremental_fetch_transfers_only_new_objects() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let node = Node::of(&server);
    let mut remote = node.connect(&server);
    let old = tip(&server, "boot");
    remote.fetch("default", &node.repository, old, &[], &mut quiet).unwrap();
    clone.push_file("default/a.conf", "new\n");
    let new = tip(&server, "boot");
    let mut objects = 0;
    let mut on_progress = |progress: TransferProgress<'_>| {
        if let TransferProgress::Receiving { total, .. } = progress {
            objects = total;
        }
    };
    remote.fetch("default", &node.repository, new, &[old], &mut on_progress).unwrap();
    assert_eq!(node.read(new, "default/a.conf"), "new\n");
    // The objects are a commit, two trees and a file.
    assert_eq!(objects, 4);
    fsck(&node, new);
}

#[test]
fn old_revision_can_be_fetched_without_newer_ones() {
    let server = Server::start();
    let old = tip(&server, "boot");
    server.git().clone_of("default").push_file("default/a.conf", "new\n");
    let node = Node::of(&server);
    node.connect(&server).fetch("default", &node.repository, old, &[], &mut quiet).unwrap();
    fsck(&node, old);
    assert!(!node.repository.odb().unwrap().exists(tip(&server, "boot")));
}

#[test]
fn fetching_existing_objects_is_harmless() {
    let server = Server::start();
    let node = Node::of(&server);
    let mut remote = node.connect(&server);
    let tip = tip(&server, "boot");
    for have in [&[][..], &[tip], &[tip, Oid::from_bytes(&[7; 20]).unwrap()]] {
        remote.fetch("default", &node.repository, tip, have, &mut quiet).unwrap();
    }
    fsck(&node, tip);
    assert_eq!(node.packs().len(), 2, "{:?}", node.packs());
    assert!(node.objects().iter().all(|name| !name.starts_with("incoming")));
}

#[test]
fn missing_revision_is_not_found() {
    let server = Server::start();
    let node = Node::of(&server);
    let mut remote = node.connect(&server);
    let unknown = Oid::from_bytes(&[7; 20]).unwrap();
    let error = remote.fetch("default", &node.repository, unknown, &[], &mut quiet).unwrap_err();
    assert!(matches!(&error, Error::NotFound(_)), "{error}");
    let error = remote.fetch("nowhere", &node.repository, unknown, &[], &mut quiet).unwrap_err();
    assert!(matches!(&error, Error::NotFound(_)), "{error}");
    // The connection can still be used.
    let tip = tip(&server, "boot");
    remote.fetch("default", &node.repository, tip, &[], &mut quiet).unwrap();
}

#[test]
fn thin_pack_is_completed() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let lines: String = (0..200).map(|number| format!("line {number}\n")).collect();
    clone.push_file("default/a.conf", &lines);
    let old = tip(&server, "boot");
    let mut node = Node::of(&server);
    node.connect(&server).fetch("default", &node.repository, old, &[], &mut quiet).unwrap();
    clone.write("default/a.conf", lines.replace("line 7\n", "line seven\n"));
    let new = Oid::from_str(&clone.commit("One line")).unwrap();

    let mut command = clone.git.command(&clone.path);
    command.args([
        "pack-objects",
        "--revs",
        "--thin",
        "--stdout",
        "--quiet",
        "--delta-base-offset",
    ]);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    write!(child.stdin.take().unwrap(), "{new}\n^{old}\n").unwrap();
    let pack = child.wait_with_output().unwrap().stdout;
    let mut body = post::line("packfile");
    body.extend(format!("{:04x}\u{1}", pack.len() + 5).into_bytes());
    body.extend([&pack[..], b"0000"].concat());
    let fake = FakeServer::responding_with(response(
        "200 OK",
        &[],
        "application/x-git-upload-pack-result",
        body,
    ));
    node.accept(&fake.address, fake.certificate);
    let mut remote = node.connect_to(&fake.address);
    remote.fetch("default", &node.repository, new, &[old], &mut quiet).unwrap();
    assert!(node.read(new, "default/a.conf").contains("line seven\n"));
    fsck(&node, new);
}

#[test]
fn repository_with_missing_objects_is_repaired() {
    let server = Server::start();
    let old = tip(&server, "boot");
    server.git().clone_of("default").push_file("default/a.conf", "new\n");
    let new = tip(&server, "boot");
    let intact = Node::of(&server);
    let damaged = Node::of(&server);
    let mut remote = intact.connect(&server);
    remote.fetch("default", &intact.repository, new, &[], &mut quiet).unwrap();
    // The repository has the commit but none of the objects that it references.
    let odb = intact.repository.odb().unwrap();
    let commit = odb.read(old).unwrap();
    damaged.repository.odb().unwrap().write(commit.kind(), commit.data()).unwrap();
    remote.fetch("default", &damaged.repository, new, &[old], &mut quiet).unwrap();
    fsck(&damaged, new);
}

#[test]
fn reverted_objects_are_not_sent_again() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    clone.push_file("default/a.conf", "one\n");
    let node = Node::of(&server);
    let mut remote = node.connect(&server);
    let old = tip(&server, "boot");
    remote.fetch("default", &node.repository, old, &[], &mut quiet).unwrap();
    clone.push_file("default/a.conf", "two\n");
    clone.push_file("default/a.conf", "one\n");
    let new = tip(&server, "boot");
    let mut on_progress = |progress: TransferProgress<'_>| {
        // Two commits, and the first one's two trees and file. With more, the indexer might never finish.
        if let TransferProgress::Receiving { total, .. } = progress {
            assert_eq!(total, 5);
        }
    };
    remote.fetch("default", &node.repository, new, &[old], &mut on_progress).unwrap();
    fsck(&node, new);
}
