//! `GET /subclusters`, which every node polls.

use std::fs;

use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::fixture::{Clone, Reply, Server, eventually, succeeds};

#[test]
fn all_subclusters_are_listed_with_their_status() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let commit = clone.push_file("default/a.conf", "a\n");
    let global = server.git().clone_of("global").rev("HEAD");
    let expected = json!([
        {"name": "default", "revision": 2, "commit": commit, "conflict": false},
        {"name": "global", "revision": 1, "commit": global, "conflict": false},
    ]);
    let reply = poll(&server, "");
    assert_eq!(reply.json(), expected);
    assert_eq!(reply.header("content-type"), Some("application/json"));
    // The exact text, for clients that read it without a JSON library.
    assert!(reply.text().starts_with(r#"[{"name":"default","revision":2,"commit":""#));
}

#[test]
fn named_subclusters_are_sorted_and_deduplicated() {
    let server = Server::start();
    let names = |query: &str| {
        let list = poll(&server, query).json();
        let names = list.as_array().unwrap().iter().map(|one| one["name"].as_str().unwrap());
        names.map(str::to_owned).collect::<Vec<_>>()
    };
    assert_eq!(names("?name=global"), ["global"]);
    assert_eq!(names("?name=global&name=default&name=global"), ["default", "global"]);
    assert_eq!(names("?other=x&name=def%61ult"), ["default"]);
}

#[test]
fn error_names_the_missing_subcluster() {
    let server = Server::start();
    for (query, name) in [
        ("?name=default&name=west", "west"),
        ("?name=", ""),
        ("?name=..%2Fdefault", "../default"),
        ("?name=%3Cb%3E", "<b>"),
        ("?name=svn-auth.htdigest", "svn-auth.htdigest"),
    ] {
        let reply = poll(&server, query);
        let expected = format!("subcluster \"{name}\" does not exist\n");
        assert_eq!((reply.status, reply.text()), (404, expected), "{query}");
        assert_eq!(reply.problem()["subcluster"], name);
    }
    assert_eq!(poll(&server, "?name=%00").status, 400);
    assert_eq!(poll(&server, "?name=%ff").status, 400);
}

#[test]
fn unchanged_status_returns_304() {
    let server = Server::start();
    let etag = |query: &str| poll(&server, query).header("etag").unwrap().to_owned();
    let is_known = |query: &str, etag: &str| {
        let header = format!("If-None-Match: {etag}");
        let reply = server.curl(&format!("/subclusters{query}")).header(&header).send();
        assert_eq!(reply.body.is_empty(), reply.status == 304, "{reply:?}");
        assert!(reply.header("etag").is_some());
        reply.status == 304
    };
    let all = etag("");
    let global = etag("?name=global");
    assert!(all.starts_with('"') && all != global);
    assert!(is_known("", &all) && is_known("?name=global", &global));
    assert!(is_known("", &format!("\"x\", {all}")) && is_known("", "*"));
    assert!(!is_known("", &global));
    let clone = server.git().clone_of("default");
    clone.push_file("default/a.conf", "a\n");
    assert!(!is_known("", &all), "a commit");
    assert!(is_known("?name=global", &global), "a commit to another subcluster");
    let all = etag("");
    push_running(&clone);
    assert!(is_known("", &all), "a saved running configuration");
    succeeds(clone.git(&["push", "--quiet", "origin", "boot:topic"]));
    assert!(is_known("", &all), "a branch that is not part of the status");
}

#[test]
fn any_account_may_poll_but_anonymous_clients_may_not() {
    let server = Server::start();
    succeeds(
        server.ecconfigd(
            &["passwd", "--create", "--force", "--role", "reader", "auditor"],
            "secret\n",
        ),
    );
    let auditor = ["--user", "auditor:secret"];
    assert_eq!(server.curl_anonymous("/subclusters").args(auditor).send().status, 200);
    assert_eq!(server.curl_as("ecuser", "/subclusters").send().status, 200);
    assert_eq!(server.curl_anonymous("/subclusters").send().status, 401);
    assert_eq!(server.curl_anonymous("/subclusters/x").send().status, 401);
}

#[test]
fn an_empty_repository_has_no_revision() {
    let mut server = Server::start();
    let path = server.repository("west");
    let init = ["init", "--quiet", "--bare", path.to_str().unwrap()];
    server.recover(|server| _ = succeeds(server.git().run(&init)));
    let west = json!([
        {"name": "west", "revision": null, "commit": null, "conflict": false},
    ]);
    assert_eq!(poll(&server, "?name=west").json(), west);
}

#[test]
fn unreadable_subcluster_is_listed_with_an_error_until_it_is_repaired() {
    let mut server = Server::start();
    // The new log lacks the packs, so it cannot repair the repository.
    server.recover(|_| ());
    let away = server.root.join("away");
    fs::rename(server.repository("default"), &away).unwrap();
    reload(&mut server);
    let expected = "the server cannot read the repository of subcluster default";
    let all = poll(&server, "").json();
    assert_eq!(
        (&all[0]["name"], &all[0]["error"], &all[0]["revision"]),
        (&json!("default"), &json!(expected), &Value::Null)
    );
    assert_eq!((&all[1]["revision"], &all[1]["error"]), (&json!(1), &Value::Null));
    assert_eq!(poll(&server, "?name=default").json(), json!([all[0]]));
    fs::rename(away, server.repository("default")).unwrap();
    eventually("the repaired subcluster is listed", || {
        poll(&server, "?name=default").json()[0]["revision"] == 1
    });
    server.wait_for_log("default agrees with the replication log again");
}

#[test]
fn other_methods_and_urls_are_rejected() {
    let server = Server::start();
    for method in ["PUT", "DELETE", "PATCH"] {
        let reply = server.curl("/subclusters").method(method);
        let expected = (405, Some("GET, HEAD, POST"));
        assert_eq!((reply.status, reply.header("allow")), expected, "{method}");
    }
    let head = server.curl("/subclusters").args(["--head"]).send();
    assert_eq!((head.status, head.header("etag")), (200, poll(&server, "").header("etag")));
    for path in ["/subclusters/", "/subclustersx", "/subclusters//x", "/Subclusters"] {
        assert_eq!(server.curl(path).send().status, 404, "{path}");
    }
}

fn poll(server: &Server, query: &str) -> Reply {
    server.curl(&format!("/subclusters{query}")).send()
}

/// Saves a running configuration, and returns the commit.
fn push_running(clone: &Clone) -> String {
    succeeds(clone.git(&["checkout", "--quiet", "--orphan", "running"]));
    let commit = clone.commit("Save the running configuration");
    succeeds(clone.git(&["push", "--quiet", "origin", "running"]));
    succeeds(clone.git(&["checkout", "--quiet", "boot"]));
    commit
}

fn reload(server: &mut Server) {
    server.signal(Signal::SIGHUP);
    server.wait_for("READY=1");
}
