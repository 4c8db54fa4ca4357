//! The leader, the followers and the leader override on a standalone server.

use serde_json::{Value, json};

use crate::fixture::{Options, Reply, Server, succeeds};

#[test]
fn standalone_server_is_the_leader_and_has_no_followers() {
    let server = Server::start();
    assert_eq!(leader(&server), json!({"leader": host(), "override": false}));
    let followers = server.curl("/subclusters/default/followers").send();
    assert_eq!(followers.json(), json!({"followers": []}));
    assert_eq!(server.curl_as("ecuser", "/subclusters/default/leader").send().status, 200);
    for what in ["leader", "followers"] {
        let reply = server.curl(&format!("/subclusters/west/{what}")).send();
        assert_eq!(reply.text(), "subcluster \"west\" does not exist\n");
        let reply = server.curl(&format!("/subclusters/default/{what}")).method("PUT");
        assert_eq!((reply.status, reply.header("allow")), (405, Some("GET, HEAD")));
    }
}

#[test]
fn override_persists_until_resume() {
    let server = Server::with(Options { level: Some(5), ..Options::default() });
    let pinned = json!({"leader": host(), "override": true});
    for node in [host(), format!("{}.", host().to_uppercase())] {
        assert_eq!(change(&server, "PUT", &node).json(), pinned);
    }
    assert_eq!(leader(&server), pinned);
    let server = server.start_again(Options { level: Some(5), ..Options::default() });
    assert_eq!(leader(&server), pinned);
    let global = server.curl("/subclusters/global/leader").send().json();
    assert_eq!(global["override"], json!(false));
    for _ in 0..2 {
        let unpinned = json!({"leader": host(), "override": false});
        assert_eq!(change(&server, "DELETE", &host()).json(), unpinned);
    }
    let server = server.restart();
    assert_eq!(leader(&server)["override"], json!(false));
    server.assert_no_leftovers("default");
    let log = server.log();
    for line in [
        format!("admin pinned the leader of subcluster default to {} (client 127.0.0.1)", host()),
        format!(
            "admin unpinned the leader of subcluster default (client 127.0.0.1); the current leader is {}",
            host()
        ),
    ] {
        assert_eq!(log.matches(&line).count(), 1, "{line}: {log}");
    }
    assert!(log.contains(&format!("subcluster=default node=\"{}\"", host())), "{log}");
}

#[test]
fn server_may_be_named_with_or_without_its_domain() {
    let server = Server::start();
    let other_form = match host().split_once('.') {
        Some((short, _)) => short.to_owned(),
        None => format!("{}.example.com", host()),
    };
    assert_eq!(change(&server, "PUT", &other_form).json()["leader"], json!(host()));
}

#[test]
fn override_to_a_non_member_is_rejected() {
    let server = Server::start();
    for node in ["elsewhere", "", "elsewhere.example.com", "two\nlines", "<b>"] {
        for method in ["PUT", "DELETE"] {
            let reply = change(&server, method, node);
            let message = format!(
                "{} is not a member of the cluster (members: {})\n",
                node.escape_default(),
                host()
            );
            assert_eq!((reply.status, reply.text()), (409, message));
        }
    }
    assert_eq!(leader(&server)["override"], json!(false));
}

#[test]
fn override_and_conflict_are_independent() {
    let server = Server::start();
    change(&server, "PUT", &host());
    assert_eq!(server.curl("/subclusters/default/conflict").method("PUT").status, 200);
    assert_eq!(leader(&server)["override"], json!(true));
    change(&server, "DELETE", &host());
    let server = server.start_again(Options::default());
    assert_eq!(server.curl("/subclusters/default").send().json()["conflict"], json!(true));
    change(&server, "PUT", &host());
    assert_eq!(server.curl("/subclusters/default/conflict").method("DELETE").status, 200);
    let server = server.start_again(Options::default());
    assert_eq!(leader(&server)["override"], json!(true));
    server.git().clone_of("default").push_file("default/a.conf", "a\n");
    assert_eq!(leader(&server)["override"], json!(true));
}

#[test]
fn override_requires_an_administrator_and_a_node() {
    let server = Server::start();
    succeeds(
        server.ecconfigd(
            &["passwd", "--create", "--force", "--role", "reader", "auditor"],
            "secret\n",
        ),
    );
    let path = "/subclusters/default/override";
    let body = json!({"node": host()});
    for method in ["PUT", "DELETE"] {
        assert_eq!(server.curl_as("ecuser", path).json(method, &body).status, 403);
        let auditor = server.curl_anonymous(path).args(["--user", "auditor:secret"]);
        assert_eq!(auditor.json(method, &body).status, 403);
        assert_eq!(server.curl_anonymous(path).json(method, &body).status, 401);
        assert_eq!(server.curl("/subclusters/west/override").json(method, &body).status, 404);
        assert_eq!(server.curl(path).method(method).status, 415);
        for bad in ["", "{}", "[]", "{\"node\":1}", "{\"node\":\"a\",\"b\":1}"] {
            assert_eq!(server.curl(path).json(method, bad).status, 400, "{bad}");
        }
    }
    let reply = server.curl(path).send();
    assert_eq!((reply.status, reply.header("allow")), (405, Some("PUT, DELETE")));
    assert_eq!(leader(&server)["override"], json!(false));
}

fn host() -> String {
    let name = nix::unistd::gethostname().unwrap().into_string().unwrap();
    name.trim_end_matches('.').to_lowercase()
}

fn leader(server: &Server) -> Value {
    server.curl("/subclusters/default/leader").send().json()
}

fn change(server: &Server, method: &str, node: &str) -> Reply {
    server.curl("/subclusters/default/override").json(method, json!({"node": node}))
}
