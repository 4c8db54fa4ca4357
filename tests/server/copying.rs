//! Copies a subcluster: to a new subcluster with history, or into an existing one without.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};

use serde_json::json;

use crate::fixture::{Options, Server, succeeds};

#[test]
fn copy_with_history_includes_everything_but_running_configurations() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    clone.push_file("default/a.conf", "a\n");
    clone.push_file("default/a.conf", "aa\n");
    succeeds(clone.git(&["tag", "--annotate", "--message=Initial version", "v1", "HEAD^"]));
    succeeds(clone.git(&["push", "--quiet", "origin", "v1", "boot:topic/one"]));
    succeeds(clone.git(&["checkout", "--quiet", "--orphan", "running"]));
    clone.write("node1.conf", "running configuration\n");
    let running = clone.commit("Save the running configuration");
    succeeds(clone.git(&["push", "--quiet", "origin", "running"]));

    let reply = server.copy("default", "west", true);
    let expected = json!({
        "name": "west", "revision": 3, "commit": clone.rev("boot"), "conflict": false,
    });
    assert_eq!((reply.status, reply.json()), (201, expected));
    let west = server.git().clone_of("west");
    assert_eq!(west.rev("boot"), clone.rev("boot"));
    assert_eq!(
        refs(&server, "west"),
        refs(&server, "default").replace(&running_line(&running), "")
    );
    let objects = server.bare("west", &["cat-file", "--batch-check", "--batch-all-objects"]);
    assert!(!objects.contains(&running));
    server.fsck("west");
    server.assert_no_leftovers("west");
    west.push_file("default/b.conf", "b\n");
    assert_eq!((server.revision("west"), server.revision("default")), (4, 3));
    let server = server.restart();
    assert_eq!(server.revision("west"), 4);
}

#[test]
fn copy_without_history_overwrites_common_files_and_preserves_others() {
    let server = Server::start();
    let west = create_and_clone(&server, "west");
    west.write("default/both.conf", "from west\n");
    west.write("default/only-west.conf", vec![7; 1 << 20]);
    west.write("turns/into/directory.conf", "from west\n");
    west.write("turns-into-file", "from west\n");
    west.write("script", "from west\n");
    fs::set_permissions(west.path.join("script"), fs::Permissions::from_mode(0o755)).unwrap();
    symlink("default/both.conf", west.path.join("link")).unwrap();
    let tip = west.push_file("deep/a/b/c/west.conf", "from west\n");
    let east = create_and_clone(&server, "east");
    east.write("default/both.conf", "from east\n");
    east.write("default/only-east.conf", "from east\n");
    east.write("turns/into", "from east\n");
    east.write("turns-into-file/x.conf", "from east\n");
    east.write("script", "from east\n");
    east.write("link", "from east\n");
    let before = east.push_file("deep/a/b/c/east.conf", "from east\n");

    let reply = server.copy("west", "east", false);
    succeeds(east.git(&["pull", "--quiet"]));
    assert_eq!((reply.status, &reply.json()["commit"]), (201, &json!(east.rev("HEAD"))));
    assert_eq!(east.rev("HEAD^"), before);
    for path in ["default/both.conf", "default/only-west.conf", "turns/into/directory.conf"]
        .into_iter()
        .chain(["turns-into-file", "script", "link", "deep/a/b/c/west.conf"])
    {
        assert_eq!(east.rev(&format!("HEAD:{path}")), west.rev(&format!("HEAD:{path}")), "{path}");
    }
    let script = fs::metadata(east.path.join("script")).unwrap();
    assert_eq!(script.permissions().mode() & 0o111, 0o111);
    assert_eq!(fs::read_link(east.path.join("link")).unwrap().to_str(), Some("default/both.conf"));
    for path in ["default/only-east.conf", "deep/a/b/c/east.conf"] {
        assert_eq!(east.read(path), "from east\n", "{path}");
    }
    let log = succeeds(east.git(&["log", "-1", "--format=%an|%cn|%B"]));
    let message =
        format!("admin|admin|Copy revision 2 of west over east\n\nFiles from west (commit {tip})");
    assert!(log.starts_with(&message), "{log}");
    server.fsck("east");
    server.assert_no_leftovers("east");
    assert_eq!(server.revision("west"), 2);
}

#[test]
fn copy_that_changes_nothing_creates_no_commit() {
    let server = Server::start();
    create_and_clone(&server, "west").push_file("default/a.conf", "a\n");
    create_and_clone(&server, "east").push_file("default/b.conf", "b\n");
    let first = server.copy("west", "east", false).json();
    assert_eq!(first["revision"], 3);
    let reply = server.copy("west", "east", false);
    assert_eq!((reply.status, &reply.json()["commit"]), (200, &first["commit"]));
    let itself = server.copy("west", "west", false);
    assert_eq!((itself.status, itself.json()["revision"].clone()), (200, json!(2)));
}

#[test]
fn empty_subcluster_can_be_a_destination_but_not_a_source() {
    let mut server = Server::start();
    let path = server.repository("empty");
    let init = ["init", "--quiet", "--bare", path.to_str().unwrap()];
    server.recover(|server| _ = succeeds(server.git().run(&init)));
    assert_eq!(
        server.copy("empty", "west", true).text(),
        "subcluster empty has no revisions yet\n"
    );
    assert_eq!(server.copy("empty", "default", false).status, 404);
    let reply = server.copy("default", "empty", false);
    assert_eq!((reply.status, reply.json()["revision"].clone()), (201, json!(1)));
    let trees = ["default", "empty"].map(|name| server.bare(name, &["rev-parse", "boot^{tree}"]));
    assert_eq!(trees[0], trees[1]);
    server.fsck("empty");
}

#[test]
fn invalid_source_or_destination_is_rejected() {
    let server = Server::start();
    for (from, to, history, status, message) in [
        ("default", "global", true, 409, "subcluster \"global\" already exists"),
        ("default", "default", true, 409, "subcluster \"default\" already exists"),
        ("default", "West", true, 400, "invalid subcluster name \"West\""),
        ("default", "../x", true, 400, "invalid subcluster name \"../x\""),
        ("default", "two\nlines", true, 400, "invalid subcluster name \"two\\nlines\""),
        ("default", "west", false, 404, "subcluster \"west\" does not exist"),
        ("west", "default", false, 404, "subcluster \"west\" does not exist"),
        ("west", "east", true, 404, "subcluster \"west\" does not exist"),
    ] {
        let reply = server.copy(from, to, history);
        assert!(reply.text().starts_with(message), "{reply:?}");
        assert_eq!((reply.status, reply.text().lines().count()), (status, 1), "{reply:?}");
    }
    assert_eq!(server.revision("default"), 1);
    assert_eq!(server.curl("/subclusters").send().json().as_array().unwrap().len(), 2);
}

#[test]
fn malformed_request_is_rejected() {
    let server = Server::start();
    let long = format!(r#"{{"to":"{}"}}"#, "a".repeat(4096));
    let deep = "[".repeat(4000);
    for (body, status) in [
        ("", 400),
        ("{}", 400),
        ("null", 400),
        (r#"{"to":["west"]}"#, 400),
        (r#"{"to":"west","more":1}"#, 400),
        (r#"{"to":"west","to":"east"}"#, 400),
        (r#"{"to":"west"}{}"#, 400),
        ("{\"a\nb\":1}", 400),
        (r#"{"\u001b[31m":1}"#, 400),
        (&deep, 400),
        (&long, 413),
    ] {
        let reply = server.curl("/subclusters/default/copy").json("POST", body);
        assert_eq!((reply.status, reply.text().lines().count()), (status, 1), "{body}: {reply:?}");
        assert!(!reply.text().contains('\u{1b}'));
    }
    let body = json!({"to": "west"}).to_string();
    // A form on another site could send these types with the administrator's password.
    for kind in ["text/plain", "application/x-www-form-urlencoded", "application/jsonx"] {
        let curl = server.curl("/subclusters/default/copy");
        let reply = curl.header(&format!("Content-Type: {kind}")).args(["--data", &body]).send();
        assert_eq!(reply.status, 415, "{kind}");
    }
    assert_eq!(server.curl("/subclusters/west").send().status, 404);
    let curl = server.curl("/subclusters/default/copy");
    let kind = "Content-Type: Application/JSON; charset=utf-8";
    assert_eq!(curl.header(kind).args(["--data", &body]).send().status, 201);
    for method in ["GET", "PUT", "DELETE"] {
        let reply = server.curl("/subclusters/default/copy").method(method);
        assert_eq!((reply.status, reply.header("allow")), (405, Some("POST")), "{method}");
    }
}

#[test]
fn only_administrators_may_copy() {
    let server = Server::start();
    succeeds(
        server.ecconfigd(
            &["passwd", "--create", "--force", "--role", "reader", "auditor"],
            "secret\n",
        ),
    );
    let body = json!({"to": "west"});
    let path = "/subclusters/default/copy";
    assert_eq!(server.curl_as("ecuser", path).json("POST", &body).status, 403);
    let auditor = server.curl_anonymous(path).args(["--user", "auditor:secret"]);
    assert_eq!(auditor.json("POST", &body).status, 403);
    assert_eq!(server.curl_anonymous(path).json("POST", &body).status, 401);
    assert_eq!(server.curl("/subclusters/west").send().status, 404);
}

#[test]
fn copies_are_logged_with_account_and_client() {
    let server = Server::with(Options { level: Some(5), ..Options::default() });
    server.copy("default", "west", true);
    server.git().clone_of("default").push_file("default/a.conf", "a\n");
    server.copy("default", "west", false);
    server.copy("default", "west", false);
    let log = server.log();
    for line in [
        "admin created subcluster west with the history of default (client 127.0.0.1)",
        "admin committed revision 2 of west from 127.0.0.1: default/a.conf",
    ] {
        assert_eq!(log.matches(line).count(), 1, "{line}: {log}");
    }
}

/// A clone of a new subcluster.
fn create_and_clone(server: &Server, name: &str) -> crate::fixture::Clone {
    assert_eq!(server.curl(&format!("/subclusters/{name}")).method("PUT").status, 201);
    server.git().clone_of(name)
}

fn refs(server: &Server, subcluster: &str) -> String {
    server.bare(subcluster, &["for-each-ref"])
}

fn running_line(commit: &str) -> String {
    format!("{commit} commit\trefs/heads/running\n")
}
