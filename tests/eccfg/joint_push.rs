//! Commits to a subcluster and to `global` in one request.

use std::{fs, thread};

use ecconfigd_client::{BootUpdate, Credentials, Error, Remote};
use ecconfigd_git::protocol::{JOINT_PUSH_TYPE, encode_joint_head};
use ecconfigd_tls::NodePrivateKey;
use git2::Oid;

use crate::fixture::machine::Machine;
use crate::fixture::node::{Node, address, quiet};
use crate::fixture::pack::Pack;
use crate::fixture::post::{post, push_body};
use crate::fixture::{Server, eventually, succeeds};

const BOTH: [&str; 2] = ["default", "global"];

/// Fetches and returns the newest commits.
fn heads(node: &Node, remote: &mut Remote) -> [Oid; 2] {
    BOTH.map(|name| {
        let head = remote.branch(name, "boot").unwrap().unwrap();
        remote.fetch(name, &node.repository, head, &[], &mut quiet).unwrap();
        head
    })
}

/// Changes one file in each repository, and returns the new commits.
fn push(
    node: &Node,
    remote: &mut Remote,
    old: [Oid; 2],
    files: [(&str, &str); 2],
) -> Result<[Oid; 2], Error> {
    let updates = [0, 1].map(|half| BootUpdate {
        subcluster: BOTH[half],
        repository: &node.repository,
        old: old[half],
        new: node.commit(&[old[half]], files[half].0, files[half].1),
    });
    remote.push_joint(updates, &mut quiet).map(|_| updates.map(|update| update.new))
}

fn revisions(server: &Server) -> [usize; 2] {
    BOTH.map(|name| server.revision(name))
}

#[test]
fn neither_half_is_committed_if_one_is_rejected_or_stale() {
    let server = Server::start();
    let node = Node::of(&server);
    let mut remote = node.connect(&server);
    for (half, name) in BOTH.into_iter().enumerate() {
        let old = heads(&node, &mut remote);
        let mut expected = revisions(&server);
        let mut files = [("default/a.conf", "# a\n"), ("a.conf", "# a\n")];
        let valid = files;
        files[half].1 = "Unclosed {\n";
        let error = push(&node, &mut remote, old, files).unwrap_err().to_string();
        assert!(error.contains(&format!("commit to {name}: {name}/a.conf, line 1")), "{error}");
        server.git().clone_of(name).push_file("other.txt", "theirs\n");
        expected[half] += 1;
        let error = push(&node, &mut remote, old, valid).unwrap_err();
        assert!(matches!(error, Error::Stale { .. }), "{error}");
        assert_eq!(revisions(&server), expected);
    }
    BOTH.iter().for_each(|name| server.fsck(name));
}

#[test]
fn halves_are_validated_against_each_other() {
    let server = Server::start();
    server
        .git()
        .clone_of("global")
        .push_file("ecconfigd.conf", "validation { warnings = refuse }\n");
    let node = Node::of(&server);
    let mut remote = node.connect(&server);
    let old = heads(&node, &mut remote);
    let main = include_str!("../../compat/sample-configs/default/ecelerity.conf");
    let main = format!("{main}include \"shared.conf\"\n");
    let include = ("default/ecelerity.conf", main.as_str());
    let error = push(&node, &mut remote, old, [include, ("other.conf", "# b\n")]).unwrap_err();
    assert!(error.to_string().contains("included file not found"), "{error}");
    // The new settings do not apply to the commit that contains them.
    push(&node, &mut remote, old, [include, ("ecconfigd.conf", "\n")]).unwrap_err();
    let old = push(&node, &mut remote, old, [include, ("shared.conf", "# b\n")]).unwrap();
    let include = ("shared.conf", "include \"local.conf\"\n");
    push(&node, &mut remote, old, [("default/other.conf", "# c\n"), include]).unwrap_err();
    push(&node, &mut remote, old, [("default/local.conf", "# c\n"), include]).unwrap();
    assert_eq!(revisions(&server), [3, 4]);
}

#[test]
fn poll_never_shows_one_half() {
    const COMMITS: u64 = 10;
    let server = Server::start();
    let node = Node::of(&server);
    let mut remote = node.connect(&server);
    let mut poller = node.connect(&server);
    thread::scope(|scope| {
        let pusher = scope.spawn(move || {
            let mut old = heads(&node, &mut remote);
            for number in 0..COMMITS {
                old = push(&node, &mut remote, old, [("a.txt", &number.to_string()); 2]).unwrap();
            }
        });
        while !pusher.is_finished() {
            let heads = poller.subclusters(&BOTH).unwrap();
            assert_eq!(heads[0].revision, heads[1].revision);
        }
    });
    assert_eq!(revisions(&server), [COMMITS as usize + 1; 2]);
}

#[test]
fn malformed_request_changes_nothing() {
    let server = Server::start();
    let half = |name: &str| push_body(Oid::ZERO_SHA1, "1".repeat(40), name, &Pack::new().bytes());
    let boot = half("refs/heads/boot");
    let topic = half("refs/heads/topic");
    let head = |excess: i64| encode_joint_head((boot.len() as i64 + excess) as u64);
    let cases: [(&str, &[&[u8]]); 7] = [
        ("default", &[]),
        ("default", &[&boot, &boot]),
        ("default", &[&head(0), &boot]),
        ("default", &[&head(-1), &boot, &boot]),
        ("default", &[&head(1000), &boot]),
        ("default", &[&head(0), &boot, &topic]),
        ("global", &[&head(0), &boot, &boot]),
    ];
    for (number, (name, parts)) in cases.into_iter().enumerate() {
        let curl = server.curl(&format!("/config/{name}/git-receive-pack"));
        let reply = post(curl, JOINT_PUSH_TYPE, parts.concat());
        assert_eq!(reply.status, 400, "case {number}: {}", reply.text());
    }
    assert_eq!(revisions(&server), [1, 1]);
    BOTH.iter().for_each(|name| server.assert_no_leftovers(name));
}

#[test]
fn only_administrators_may_send_a_joint_push() {
    let server = Server::start();
    let probe = |account| {
        post(server.curl_as(account, "/config/default/git-receive-pack"), JOINT_PUSH_TYPE, "0000")
    };
    assert_eq!(["admin", "ecuser"].map(|account| probe(account).status), [200, 403]);
    let key = fs::read_to_string(Machine::named(&server, "mta1").etc(".eccfg/key")).unwrap();
    let mut tls = Node::of(&server).trust.client_config().unwrap();
    NodePrivateKey::from_pem(&key).unwrap().configure_client(&mut tls).unwrap();
    let mut remote = Remote::connect(&[address(&server)], tls).unwrap();
    remote.log_in(&Credentials::for_node("mta1"));
    let error = remote.check_joint_push_access("default").unwrap_err();
    assert!(error.to_string().contains("only administrators"), "{error}");
    succeeds(server.ecconfigd(&["users", "set-role", "ecuser", "reader"], ""));
    eventually("the reader is rejected", || probe("ecuser").text().contains("has the reader role"));
}
