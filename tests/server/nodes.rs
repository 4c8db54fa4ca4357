//! The reports that nodes send with their polls, and `GET /nodes`.

use std::fs;

use serde_json::{Value, json};

use crate::fixture::{Options, Reply, Server, succeeds};

#[test]
fn lists_each_nodes_revision_and_lag() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let first = clone.rev("HEAD");
    let global = server.git().clone_of("global").rev("HEAD");
    clone.push_file("a.conf", "a\n");
    let third = clone.push_file("a.conf", "b\n");
    report(&server, &format!("name=default&name=global&node=mta1&commit={first}&commit={global}"));
    report(&server, &format!("name=default&node=MTA2&commit={third}&reload=ok"));
    let response = nodes(&server, "");
    let fields = |line: &Value| {
        json!([
            line["node"],
            line["subcluster"],
            line["commit"],
            line["revision"],
            line["behind"],
            line["is_behind"],
            line["state"],
            line["reload"],
            line["error"]
        ])
    };
    let response: Vec<Value> = response.iter().map(fields).collect();
    assert_eq!(
        json!(response),
        json!([
            ["mta1", "default", first, 1, 2, true, "behind", null, null],
            ["mta1", "global", global, 1, 0, false, "ok", null, null],
            ["mta2", "default", third, 3, 0, false, "ok", "ok", null],
        ])
    );
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let (seen, age) = (&nodes(&server, "")[0]["seen"], &nodes(&server, "")[0]["age"]);
    assert!(seen.as_u64().unwrap().abs_diff(now) < 60 && age.as_u64().unwrap() < 60);
}

#[test]
fn list_can_be_filtered_by_subcluster() {
    let server = Server::start();
    report(&server, "name=default&name=global&node=mta1");
    report(&server, "name=global&node=mta2");
    let names = |query: &str| {
        let response = nodes(&server, query);
        response.iter().map(|line| line["node"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(names("?subcluster=default"), ["mta1"]);
    assert_eq!(names("?subcluster=global"), ["mta1", "mta2"]);
    assert_eq!(server.curl("/nodes?subcluster=west").send().status, 404);
}

#[test]
fn unknown_commit_is_behind_by_an_unknown_amount() {
    let server = Server::start();
    let id = "0123456789abcdef0123456789abcdef01234567";
    report(&server, &format!("name=default&node=mta1&commit={id}"));
    report(&server, "name=default&node=mta2");
    for line in nodes(&server, "") {
        let response = (&line["revision"], &line["behind"], &line["is_behind"]);
        assert_eq!(response, (&Value::Null, &Value::Null, &json!(true)), "{line}");
    }
}

#[test]
fn latest_report_wins_but_an_omitted_reload_result_is_kept() {
    let server = Server::start();
    let commit = server.git().clone_of("default").rev("HEAD");
    report(&server, "name=default&name=global&node=mta1&reload=failed&error=no%20memory");
    report(&server, &format!("name=default&node=mta1&commit={commit}"));
    let response = nodes(&server, "");
    assert_eq!(response.len(), 1, "the node has left the other subcluster");
    assert_eq!(
        (&response[0]["commit"], &response[0]["reload"], &response[0]["error"]),
        (&json!(commit), &json!("failed"), &json!("no memory"))
    );
    report(&server, "name=default&node=mta1&reload=ok");
    assert_eq!(
        (&nodes(&server, "")[0]["reload"], &nodes(&server, "")[0]["error"]),
        (&json!("ok"), &Value::Null)
    );
}

#[test]
fn long_poll_is_recorded_when_it_arrives() {
    let server = Server::start();
    let known = server.curl("/subclusters?name=default").send();
    let known = format!("If-None-Match: {}", known.header("etag").unwrap());
    let curl = server.curl_as("ecuser", "/subclusters?name=default&wait=300&node=mta1");
    let mut waiting = curl.header(&known).command().spawn().unwrap();
    server.wait_for_log("waiting for a change");
    assert_eq!(nodes(&server, "")[0]["node"], "mta1");
    waiting.kill().unwrap();
    waiting.wait().unwrap();
}

#[test]
fn invalid_reports_are_rejected_and_not_stored() {
    let server = Server::start();
    for (query, response) in [
        ("node=", "node= must be a host name\n"),
        ("node=a%20b", "node= must be a host name\n"),
        ("node=..%2Fa", "node= must be a host name\n"),
        ("node=a&commit=HEAD", "commit= must be a full commit ID\n"),
        ("node=a&reload=maybe", "reload= must be ok or failed\n"),
        (&format!("node=a&error={}", "x".repeat(301)), "error= is too long\n"),
        (
            &format!("node=a{}", "&name=global".repeat(8)),
            "too many subclusters in the node's report\n",
        ),
        ("node=a&commit=&commit=", "more commit= than name= parameters\n"),
    ] {
        let reply = poll(&server, &format!("name=default&{query}"));
        assert_eq!((reply.status, &*reply.text()), (400, response), "{query}");
    }
    assert_eq!(poll(&server, "name=default&node=a%0ab").status, 400);
    assert_eq!(poll(&server, "name=west&node=mta1").status, 404);
    assert_eq!(nodes(&server, ""), [] as [Value; 0]);
}

#[test]
fn readers_can_list_nodes_but_their_reports_are_ignored() {
    let server = Server::start();
    succeeds(
        server.ecconfigd(
            &["passwd", "--create", "--force", "--role", "reader", "auditor"],
            "secret\n",
        ),
    );
    let as_auditor =
        |path: &str| server.curl_anonymous(path).args(["--user", "auditor:secret"]).send();
    assert_eq!(as_auditor("/subclusters?name=default&node=mta1").status, 200);
    assert_eq!(as_auditor("/nodes").json(), json!([]));
    assert_eq!(server.curl_anonymous("/nodes").send().status, 401);
    assert_eq!(server.curl("/nodes").method("DELETE").status, 405);
}

#[test]
fn reports_survive_a_restart_and_a_damaged_file_loses_only_them() {
    let server = Server::start();
    report(&server, "name=default&node=mta1&reload=failed&error=why");
    let before = nodes(&server, "");
    let server = server.restart();
    let without_age = |mut lines: Vec<Value>| {
        lines.iter_mut().for_each(|line| line["age"] = json!(0));
        lines
    };
    assert_eq!(without_age(nodes(&server, "")), without_age(before));
    let mut server = server;
    assert!(server.stop().success());
    fs::write(server.state("nodes"), "[{").unwrap();
    let server = server.start_again(Options::default());
    assert_eq!(nodes(&server, ""), [] as [Value; 0]);
    assert!(server.log().contains("cannot read the saved node reports"));
}

#[test]
fn silent_node_goes_offline_and_then_expires() {
    let mut server = Server::start();
    report(&server, "name=default&node=late");
    report(&server, "name=default&node=old");
    report(&server, "name=default&node=present");
    assert!(server.stop().success());
    let text = fs::read_to_string(server.state("nodes")).unwrap();
    let mut lines: Vec<Value> = serde_json::from_str(&text).unwrap();
    for line in &mut lines {
        let age = match line["node"].as_str().unwrap() {
            "late" => 20 * 60,
            "old" => 8 * 24 * 60 * 60,
            _ => 0,
        };
        line["seen"] = json!(line["seen"].as_u64().unwrap() - 1000 * age);
    }
    fs::write(server.state("nodes"), json!(lines).to_string()).unwrap();
    let server = server.start_again(Options::default());
    let response = nodes(&server, "");
    let response: Vec<_> =
        response.iter().map(|line| json!([line["node"], line["state"] == "offline"])).collect();
    assert_eq!(json!(response), json!([["late", true], ["present", false]]));
}

fn poll(server: &Server, query: &str) -> Reply {
    server.curl_as("ecuser", &format!("/subclusters?{query}")).send()
}

#[track_caller]
fn report(server: &Server, query: &str) {
    let reply = poll(server, query);
    assert_eq!(reply.status, 200, "{}", reply.text());
}

#[track_caller]
fn nodes(server: &Server, query: &str) -> Vec<Value> {
    let response = server.curl(&format!("/nodes{query}")).send().json();
    response.as_array().unwrap().clone()
}

/// Maximum number of nodes that one address may report for.
const MAX_PER_ADDRESS: u64 = 5_000;

#[test]
fn flood_of_names_evicts_no_other_node() {
    let mut server = Server::start();
    report(&server, "name=default&node=mta1");
    assert!(server.stop().success());
    let text = fs::read_to_string(server.state("nodes")).unwrap();
    let mut lines: Vec<Value> = serde_json::from_str(&text).unwrap();
    assert_eq!(lines[0]["from"], "127.0.0.1");
    // Simulate that many reports from the same address.
    for number in 0..MAX_PER_ADDRESS - 1 {
        let mut forged = lines[0].clone();
        forged["node"] = json!(format!("forged{number}"));
        forged["since"] = json!(forged["since"].as_u64().unwrap() + 1000);
        lines.push(forged);
    }
    fs::write(server.state("nodes"), json!(lines).to_string()).unwrap();
    let server = server.start_again(Options::default());
    let before = nodes(&server, "").len();
    (0..3).for_each(|number| report(&server, &format!("name=default&node=more{number}")));
    let response = nodes(&server, "");
    assert!(response.len() < before, "{} and then {}", before, response.len());
    assert!(response.iter().any(|line| line["node"] == "mta1"));
}
