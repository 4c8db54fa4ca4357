//! The current, newest and rejected revisions in `GET /nodes`.

use std::fs;

use serde_json::{Value, json};

use crate::fixture::{Options, Report, Server};

#[test]
fn lists_the_newest_and_the_rejected_revision() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let first = clone.rev("HEAD");
    let second = clone.push_file("a.conf", "a\n");
    clone.push_file("a.conf", "b\n");
    let response = report(&server, &running(&first).rejecting(&second));
    assert_eq!((&response["revision"], &response["newest"]), (&json!(1), &json!(3)));
    assert_eq!((&response["rejected"], &response["version"]), (&json!(2), &json!("1.0.0")));
    let response = report(&server, &running(&second));
    assert_eq!(response["rejected"], Value::Null);
}

#[test]
fn since_is_the_first_report_of_the_revision() {
    let mut server = Server::start();
    let clone = server.git().clone_of("default");
    let first = clone.rev("HEAD");
    let start = report(&server, &running(&first))["since"].as_u64().unwrap();
    assert!(server.stop().success());
    // Backdate the report by an hour.
    let text = fs::read_to_string(server.state("nodes")).unwrap();
    let mut reports: Value = serde_json::from_str(&text).unwrap();
    let since = &mut reports[0]["own_since"];
    *since = json!(since.as_u64().unwrap() - 3_600_000);
    fs::write(server.state("nodes"), reports.to_string()).unwrap();
    let server = server.start_again(Options::default());
    let again = report(&server, &running(&first));
    assert_eq!(again["since"], json!(start - 3600));
    let second = server.git().clone_of("default").push_file("a.conf", "a\n");
    assert!(report(&server, &running(&second))["since"].as_u64().unwrap() >= start);
}

/// Sends a report and returns the node's row.
#[track_caller]
fn report(server: &Server, report: &Report) -> Value {
    report.send(server);
    server.curl("/nodes").send().json()[0].clone()
}

fn running(commit: &str) -> Report {
    Report::of("mta1").running(commit, Report::UNKNOWN)
}
