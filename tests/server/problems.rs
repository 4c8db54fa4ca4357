//! Errors have a stable code, and git and browsers still get a sentence that they can show.

use serde_json::json;

use crate::fixture::{Server, text};

#[test]
fn an_error_of_the_api_is_a_problem_with_a_code_and_fields() {
    let server = Server::start();
    let problem = server.curl("/subclusters/west").send().problem();
    assert_eq!(
        json!([problem["code"], problem["status"], problem["subcluster"]]),
        json!(["no-such-subcluster", 404, "west"])
    );
    assert_eq!(server.curl_anonymous("/nodes").send().problem()["code"], "unauthenticated");
    assert_eq!(
        server.curl("/subclusters/default").method("PUT").problem()["code"],
        "already-exists"
    );
}

#[test]
fn the_route_and_the_accept_header_choose_between_problem_and_text() {
    let server = Server::start();
    let (text, problem) = ("text/plain; charset=utf-8", "application/problem+json");
    for (accept, of_files, of_api) in [
        ("*/*", text, problem),
        ("", text, text),
        ("text/plain", text, text),
        ("text/html,*/*;q=0.8", text, text),
        ("application/json", problem, problem),
        ("application/problem+json, */*", problem, problem),
        ("application/problem+json;q=0", text, text),
    ] {
        for (path, expected) in [("/config/west/boot/a", of_files), ("/subclusters/west", of_api)] {
            let reply = server.curl(path).header(&format!("Accept:{accept}")).send();
            assert_eq!(reply.header("content-type"), Some(expected), "{accept} {path}");
            assert_eq!(reply.text(), "there is no subcluster \"west\"\n");
        }
    }
}

#[test]
fn git_prints_the_sentence_and_the_code_of_a_rejected_push() {
    let server = Server::start();
    let pushed = server.git().clone_of("default").git(&["push", "origin", ":boot"]);
    assert!(
        text(&pushed).contains("(rejected: this branch cannot be deleted)"),
        "{}",
        text(&pushed)
    );
}
