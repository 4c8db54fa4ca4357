//! The account that pushed a revision is shown next to the author if they differ.

use serde_json::json;

use crate::fixture::machine::Machine;
use crate::fixture::{Reply, Server, checked_json, eventually, succeeds, text};

#[test]
fn pushing_account_is_shown_wherever_the_author_is() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    clone.write("new.conf", "1\n");
    clone.commit("First change");
    clone.write("new.conf", "2\n");
    clone.git(&["add", "."]);
    succeeds(clone.git(&[
        "commit",
        "--quiet",
        "--author=Reviewer <reviewer@example.com>",
        "-m",
        "Second change",
    ]));
    let printed = text(&clone.git(&["push"]));
    assert!(printed.contains("remote: Committed revision 3."), "{printed}");
    assert!(printed.contains("remote: Authors: Postmaster, Reviewer (via admin)"), "{printed}");

    let machine = Machine::new(&server);
    machine.write_etc("cluster.boot", "cluster_name=default\nnode_name=mta1\n");
    machine.bootstrap("");
    machine.ok("pull");
    let log = machine.ok("log");
    assert!(
        log.contains("r3 | Reviewer (via admin) | ")
            && log.contains("r2 | Postmaster (via admin) | ")
    );
    assert!(!log.lines().any(|line| line.starts_with("r1 ") && line.contains("(via ")), "{log}");
    assert!(machine.ok("log -r 2").contains("r2 | Postmaster (via admin) | "));
    assert!(machine.ok("log --oneline -1").contains(" Reviewer (via admin): Second change\n"));
    let revisions = checked_json("eccfg log", &machine.ok("log --format json"));
    let pushed_by = [0, 1, 2].map(|index| revisions[index]["pushed_by"].clone());
    assert_eq!(pushed_by, [json!("admin"), json!("admin"), json!(null)]);
    assert!(machine.ok("nodes mta1").contains(" 3 by Reviewer (via admin), "));
    let nodes = checked_json("eccfg nodes", &machine.ok("nodes default --format json"));
    assert_eq!([&nodes[0]["author"], &nodes[0]["pushed_by"]], ["Reviewer", "admin"]);
    assert!(page(&server, "default", "").contains("<p>Revision 3: Reviewer (via admin)</p>"));
    assert!(page(&server, "default", "?r=2").contains("<p>Revision 2: Postmaster (via admin)</p>"));

    let server = server.restart();
    assert!(page(&server, "default", "").contains("<p>Revision 3: Reviewer (via admin)</p>"));
}

#[test]
fn commits_by_eccfg_and_the_server_show_only_the_account() {
    let server = Server::start();
    succeeds(server.ecconfigd(
        &["passwd", "--create", "--force", "--role", "administrator", "editor"],
        "editor secret\n",
    ));
    let machine = Machine::of(&server);
    let as_editor = |line: &str| machine.ok(&format!("{line} -u editor -p 'editor secret'"));
    machine.write("new.conf", "1\n");
    as_editor("commit --add-all -m One");
    machine.commit_file("new.conf", "2\n");
    as_editor("rollback --yes 2");
    as_editor("clone default other");
    let log = machine.ok("log --oneline");
    let authors: Vec<&str> = log.lines().map(|line| line.split(' ').nth(3).unwrap()).collect();
    assert_eq!(authors[..4], ["editor:", "editor:", "admin:", "editor:"], "{log}");

    assert_eq!(request(&server, "/subclusters/west").method("PUT").status, 201);
    assert!(page(&server, "west", "").contains("<p>Revision 1: editor</p>"));
    assert_eq!(copy(&server, "west", false).status, 201);
    assert!(page(&server, "west", "").contains("<p>Revision 2: editor</p>"));
}

#[test]
fn copy_with_history_keeps_the_pushing_accounts() {
    let server = Server::start();
    succeeds(server.ecconfigd(
        &["passwd", "--create", "--force", "--role", "administrator", "editor"],
        "editor secret\n",
    ));
    server.git().clone_of("default").push_file("new.conf", "new\n");
    let expected = "<p>Revision 2: Postmaster (via admin)</p>";
    eventually("the push is recorded", || page(&server, "default", "").contains(expected));
    assert_eq!(copy(&server, "east", true).status, 201);
    eventually("the copy is recorded", || page(&server, "east", "").contains(expected));
}

#[test]
fn pushed_by_query_accepts_only_commit_ids() {
    let server = Server::start();
    let commit = server.git().clone_of("default").push_file("new.conf", "new\n");
    let get = |query: &str| server.curl(&format!("/subclusters/default{query}")).send();
    let other = "0".repeat(40);
    eventually("the push is recorded", || {
        let reply = get(&format!("?commit={other}&commit={commit}")).json();
        reply["pushed_by"] == json!({ &commit: "admin" })
    });
    assert_eq!(get(&format!("?commit={other}")).json()["pushed_by"], json!({}));
    assert!(get("").json().get("pushed_by").is_none());
    assert_eq!(get("?commit=2").status, 400);
}

#[test]
fn log_shows_the_reason_for_force_invalid() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    clone.write("default/listener.conf", "Listener {\n");
    clone.commit("A listener");
    succeeds(clone.git(&["push", "-o", "force-invalid=initial setup"]));
    let machine = Machine::of(&server);
    let expected = "\nValidation overridden: initial setup\n";
    eventually("the reason is recorded", || machine.ok("log").matches(expected).count() == 1);
    let revisions = checked_json("eccfg log", &machine.ok("log --format json"));
    let forced = [0, 1].map(|index| revisions[index]["forced"].clone());
    assert_eq!(forced, [json!("initial setup"), json!(null)]);
}

/// The directory listing that a browser receives.
fn page(server: &Server, subcluster: &str, query: &str) -> String {
    server.curl(&format!("/config/{subcluster}/boot/{query}")).send().text()
}

/// A request authenticated as editor.
fn request(server: &Server, path: &str) -> crate::fixture::Curl {
    server.curl_anonymous(path).args(["--user", "editor:editor secret"])
}

fn copy(server: &Server, to: &str, history: bool) -> Reply {
    let (path, body) = server.copy_request("default", to, history);
    request(server, &path).json("POST", body)
}
