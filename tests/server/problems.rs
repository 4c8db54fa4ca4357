//! Errors have a stable code, and git and browsers get text that they can display.

use serde_json::json;

use crate::fixture::pack::Pack;
use crate::fixture::post::{lines, packets, post, request_type};
use crate::fixture::{Server, text};

#[test]
fn api_error_is_a_problem_with_a_code_and_fields() {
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
    let text = "text/plain; charset=utf-8";
    let problem = "application/problem+json";
    for (accept, for_files, for_api) in [
        ("*/*", text, problem),
        ("", text, text),
        ("text/plain", text, text),
        ("text/html,*/*;q=0.8", text, text),
        ("application/json", problem, problem),
        ("application/problem+json, */*", problem, problem),
        ("application/problem+json;q=0", text, text),
    ] {
        for (path, expected) in [("/config/west/boot/a", for_files), ("/subclusters/west", for_api)]
        {
            let reply = server.curl(path).header(&format!("Accept:{accept}")).send();
            assert_eq!(reply.header("content-type"), Some(expected), "{accept} {path}");
            assert_eq!(reply.text(), "subcluster \"west\" does not exist\n");
        }
    }
}

#[test]
fn git_prints_the_code_and_detail_of_a_rejected_push() {
    let server = Server::start();
    let pushed = server.git().clone_of("default").git(&["push", "origin", ":boot"]);
    assert!(
        text(&pushed).contains("(rejected: protected branch cannot be deleted)"),
        "{}",
        text(&pushed)
    );
}

#[test]
fn hints_are_separate_from_the_one_line_detail() {
    let server = Server::start();
    let request = || server.curl("/subclusters/default/proposals/missing");
    let detail = "proposal \"missing\" does not exist";
    let hint = "to list proposals, run `eccfg changes`";
    let problem = request().send().problem();
    assert_eq!(json!([problem["detail"], problem["hints"]]), json!([detail, [hint]]));
    let plain = request().header("Accept: text/plain").send().body;
    assert_eq!(String::from_utf8(plain).unwrap(), format!("error: {detail}\nhint: {hint}\n"));
    assert_eq!(server.curl_anonymous("/nodes").send().problem().get("hints"), None);
}

#[test]
fn git_prints_the_hints_of_a_rejected_push_but_the_reason_stays_on_one_line() {
    let server = Server::start();
    let head = server.git().clone_of("default").rev("HEAD");
    assert_eq!(server.curl("/subclusters/default/conflict").method("PUT").status, 200);
    let command =
        format!("{} {head} refs/heads/topic\0 report-status side-band-64k", "0".repeat(40));
    let body = [lines([command], "0000"), Pack::new().bytes()].concat();
    let reply =
        post(server.curl("/config/default/git-receive-pack"), &request_type("receive-pack"), body);
    let packets = packets(&reply.body);
    assert!(packets[0].starts_with(b"\x02error: subcluster default is in CONFLICT"), "{reply:?}");
    assert!(packets[1].starts_with(b"\x02hint: "), "{reply:?}");
    let report =
        String::from_utf8_lossy(packets.iter().find(|packet| packet.starts_with(b"\x01")).unwrap());
    assert!(report.contains("ng refs/heads/topic subcluster-in-conflict: "), "{report}");
    assert!(!report.contains("hint: "), "{report}");
}

#[test]
fn names_in_a_request_cannot_forge_hints() {
    let server = Server::start();
    let name = "x\nhint: forged";
    for (method, path, body) in [
        (
            "POST",
            "/subclusters/default/commits",
            json!({"expected_revision": 1, "copy": {"subcluster": name, "revision": 1}}),
        ),
        ("POST", "/subclusters/default/copy", json!({"to": name})),
        ("POST", "/subclusters/default/copy", json!({name: 1})),
        ("PUT", "/subclusters/default/override", json!({"node": name})),
        ("POST", "/subclusters/default/rollout", json!({"command": "hold", "node": name})),
        ("POST", "/members", json!({"name": name, "key": name})),
        ("GET", "/console/files?s=default&path=x%0Ahint:%20forged", json!({})),
        ("GET", "/console/node?name=x%0Ahint:%20forged", json!({})),
        ("PUT", "/subclusters/x%0Ahint:%20forged", json!({})),
    ] {
        for accept in ["Accept: application/json", "Accept: text/plain"] {
            let reply = server.curl(path).header(accept).json(method, &body);
            assert!((400..500).contains(&reply.status), "{path} {body}: {reply:?}");
            assert!(!reply.text().contains("\nhint: forged"), "{path} {body}: {reply:?}");
        }
    }
}
