//! Nodes save their files with `PUT /config/NAME/running/NODE/FILE`, and the server commits them.

use std::collections::BTreeSet;
use std::thread;

use crate::fixture::{Reply, Server, fails, succeeds};

fn put(server: &Server, account: &str, path: &str, content: &str) -> Reply {
    let request = server.curl_as(account, &format!("/config/default/{path}"));
    request.args(["--request", "PUT", "--data-binary", content]).send()
}

#[test]
fn a_file_is_committed_if_it_differs() {
    let server = Server::start();
    let path = "running/mta1/running.conf";
    for content in ["one\n", "two\n"] {
        let reply = put(&server, "ecuser", path, content);
        assert_eq!(reply.status, 200, "{}", reply.text());
        let commit = server.bare("default", &["rev-parse", "running"]);
        assert_eq!(reply.text(), format!("{{\"commit\":\"{}\"}}\n", commit.trim()));
        assert_eq!(put(&server, "ecuser", path, content).text(), "{\"commit\":null}\n");
        let file = server.curl(&format!("/config/default/{path}")).send();
        assert_eq!(file.text(), content);
    }
    let log = server.bare("default", &["log", "--format=%an %ae %s", "running"]);
    assert_eq!(log, "ecuser ecuser@mta1 Running configuration of mta1\n".repeat(2));
    assert_eq!(server.revision("default"), 1, "the live configuration is unaffected");
    server.fsck("default");
}

#[test]
fn concurrent_saves_all_succeed_without_retrying() {
    const NODES: usize = 60;
    let server = Server::start();
    put(&server, "ecuser", "running/first/running.conf", "first\n");
    thread::scope(|scope| {
        for number in 0..NODES {
            let server = &server;
            if number % 10 == 9 {
                scope.spawn(|| put(server, "ecuser", "running/first/running.conf", "first\n"));
            }
            scope.spawn(move || {
                let path = format!("/config/default/running/mta{number}/running.conf");
                let reply = server
                    .curl_as("ecuser", &path)
                    .args(["--interface", &format!("127.0.1.{}", number + 1)])
                    .args(["--request", "PUT", "--data-binary", &format!("node {number}\n")])
                    .send();
                assert_eq!(reply.status, 200, "{}", reply.text());
            });
        }
    });
    let files = server.bare("default", &["ls-tree", "-r", "--name-only", "running"]);
    assert_eq!(files.lines().count(), NODES + 1);
    assert_eq!(server.bare("default", &["show", "running:mta7/running.conf"]), "node 7\n");
    let commits: usize =
        server.bare("default", &["rev-list", "--count", "running"]).trim().parse().unwrap();
    assert!(commits <= NODES + 1, "{commits}");
    server.fsck("default");

    let page = server.curl("/audit?account=ecuser&action=push").send().json();
    let records = page["records"].as_array().unwrap();
    let senders = records.iter().flat_map(|record| record["from"].as_str().unwrap().split(", "));
    assert_eq!(BTreeSet::from_iter(senders).len(), NODES + 1, "{page}");
    assert_eq!(records.len(), commits, "{page}");
    assert_eq!(
        page.to_string().matches("first").count(),
        1,
        "an unchanged file has a record: {page}"
    );
}

#[test]
fn invalid_paths_and_read_only_accounts_are_rejected() {
    let server = Server::start();
    succeeds(
        server.ecconfigd(
            &["passwd", "--create", "--force", "--role", "reader", "auditor"],
            "secret\n",
        ),
    );
    for (path, status, reason) in [
        ("boot/default/common.conf", 405, "supports GET, HEAD"),
        ("running/running.conf", 400, "must start with the node's name"),
        ("running/../boot/x", 400, ""),
        ("running/mta1/.git/config", 409, ".git"),
    ] {
        let reply = put(&server, "ecuser", path, "x\n");
        assert_eq!(reply.status, status, "{path}: {}", reply.text());
        assert!(reply.text().contains(reason), "{path}: {}", reply.text());
    }
    let url = "/config/default/running/mta1/running.conf";
    let reader = server.curl_anonymous(url).args(["--user", "auditor:secret"]);
    assert_eq!(reader.args(["--request", "PUT", "--data-binary", "x"]).send().status, 403);
    put(&server, "ecuser", "running/mta1/running.conf", "x\n");
    let reply = put(&server, "ecuser", "running/mta1/running.conf/below", "x\n");
    assert_eq!(reply.status, 409, "{}", reply.text());
    let files = server.bare("default", &["ls-tree", "-r", "--name-only", "running"]);
    assert_eq!(files, "mta1/running.conf\n");
}

#[test]
fn oversized_file_is_rejected() {
    let server = Server::start();
    let file = tempfile::NamedTempFile::new().unwrap();
    file.as_file().set_len((8 << 20) + 1).unwrap();
    let content = format!("@{}", file.path().display());
    let reply = put(&server, "ecuser", "running/mta1/running.conf", &content);
    assert_eq!(reply.status, 413, "{}", reply.text());
}

#[test]
fn size_of_a_nodes_directory_is_limited_for_pushes_and_saved_files() {
    let server = Server::start();
    assert_eq!(put(&server, "ecuser", "running/mta1/0", "x").status, 200);
    let clone = server.git().clone_of("default");
    succeeds(clone.git(&["checkout", "running"]));
    let url = server.url_as("ecuser", "/config/default");
    succeeds(clone.git(&["remote", "set-url", "--push", "origin", &url]));
    for number in 1..100 {
        clone.write(&format!("mta1/{number}"), "x");
    }
    clone.commit("Fill the directory");
    succeeds(clone.git(&["push"]));
    let reply = put(&server, "ecuser", "running/mta1/more", "x");
    assert_eq!(reply.status, 409, "{}", reply.text());
    assert!(reply.text().contains("limit 100 files and 16 MiB"), "{}", reply.text());
    clone.write("mta1/more", "x");
    clone.commit("Exceed the limit");
    let rejected = fails(clone.git(&["push"]));
    assert!(rejected.contains("limit 100 files and 16 MiB"), "{rejected}");
    assert_eq!(put(&server, "ecuser", "running/mta1/0", "changed").status, 200);
    assert_eq!(put(&server, "ecuser", "running/mta2/more", "x").status, 200);
    assert_eq!(put(&server, "admin", "running/mta1/more", "x").status, 200);
}
