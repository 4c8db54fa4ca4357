//! The reports that nodes send with their polls, and `GET /nodes`.

use std::fs;

use serde_json::{Value, json};

use crate::fixture::{Options, Report, Server, succeeds};
use crate::long_poll::LongPoll;

#[test]
fn lists_each_nodes_revision_and_lag() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let first = clone.rev("HEAD");
    let global = server.git().clone_of("global").rev("HEAD");
    clone.push_file("a.conf", "a\n");
    let third = clone.push_file("a.conf", "b\n");
    Report::of("mta1").running(&first, &global).send(&server);
    Report::of("MTA2").running(&third, &global).with("health_age", 20).send(&server);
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
            line["loaded"],
            line["global"]["revision"],
            line["error"]
        ])
    };
    assert_eq!(response[1]["health_checked"], response[1]["seen"].as_u64().unwrap() - 20);
    let response: Vec<Value> = response.iter().map(fields).collect();
    assert_eq!(
        json!(response),
        json!([
            ["mta1", "default", first, 1, 2, true, "behind", 1, 1, null],
            ["mta2", "default", third, 3, 0, false, "ok", 3, 1, null],
        ])
    );
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let seen = &nodes(&server, "")[0]["seen"];
    let age = &nodes(&server, "")[0]["age"];
    assert!(seen.as_u64().unwrap().abs_diff(now) < 60 && age.as_u64().unwrap() < 60);
}

#[test]
fn list_can_be_filtered_by_subcluster() {
    let server = Server::start();
    Report::of("mta1").send(&server);
    Report::of("mta2").with("subcluster", "global").send(&server);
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
    Report::of("mta1").send(&server);
    for line in nodes(&server, "") {
        let response = (&line["revision"], &line["behind"], &line["is_behind"]);
        assert_eq!(response, (&Value::Null, &Value::Null, &json!(true)), "{line}");
    }
}

#[test]
fn latest_report_replaces_the_previous_one() {
    let server = Server::start();
    let output = json!(vec!["word ".repeat(16); 50]);
    Report::of("mta1")
        .with("error", "no memory")
        .with("failure.output", output.clone())
        .send(&server);
    assert_eq!(nodes(&server, "")[0]["failure"]["output"], output);
    Report::of("mta1").with("subcluster", "global").send(&server);
    let response = nodes(&server, "");
    assert_eq!(response.len(), 1, "the node has left the other subcluster");
    assert_eq!(response[0]["error"], Value::Null);
}

#[test]
fn long_poll_is_recorded_when_it_arrives() {
    let server = Server::start();
    let _waiting = LongPoll::with_report(&server, "?name=default", Some(Report::of("mta1")));
    assert_eq!(nodes(&server, "")[0]["node"], "mta1");
}

#[test]
fn invalid_reports_are_not_stored_and_do_not_fail_the_poll() {
    let server = Server::start();
    let heads = server.curl(Report::POLL).send().json();
    for body in [
        "{".to_owned(),
        Report::of("../a").to_string(),
        Report::of("a").running("HEAD", "HEAD").to_string(),
        Report::of("a").with("subcluster", "west").to_string(),
        Report::of("a").with("error", "x".repeat(100_000)).to_string(),
    ] {
        let reply = server.curl_as("ecuser", Report::POLL).json("POST", &body);
        assert_eq!(reply.json(), heads, "{body:.200}");
    }
    let west = Report::of("mta1").with("subcluster", "west");
    assert_eq!(server.curl("/subclusters?name=west").json("POST", west).status, 404);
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
    let as_auditor = |path: &str| server.curl_anonymous(path).args(["--user", "auditor:secret"]);
    assert_eq!(as_auditor(Report::POLL).json("POST", Report::of("mta1")).status, 200);
    assert_eq!(as_auditor("/nodes").send().json(), json!([]));
    assert_eq!(server.curl_anonymous("/nodes").send().status, 401);
    assert_eq!(server.curl("/nodes").method("DELETE").status, 405);
}

#[test]
fn reports_survive_a_restart_and_a_damaged_file_loses_only_them() {
    let server = Server::start();
    Report::of("mta1").with("error", "why").send(&server);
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
    Report::of("late").send(&server);
    Report::of("old").send(&server);
    Report::of("present").send(&server);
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
    Report::of("mta1").send(&server);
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
    (0..3).for_each(|number| Report::of(&format!("more{number}")).send(&server));
    let response = nodes(&server, "");
    assert!(response.len() < before, "{} and then {}", before, response.len());
    assert!(response.iter().any(|line| line["node"] == "mta1"));
}
