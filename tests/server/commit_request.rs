//! `POST /subclusters/NAME/commits`, and the OpenAPI document that describes it.

use std::thread;

use serde_json::{Value, json};

use crate::fixture::{Reply, Server};

const MAIN: &str = "default/ecelerity.conf";

fn write(path: &str, content: &str) -> Value {
    json!({ "action": "write", "path": path, "content": content })
}

fn request(revision: usize, changes: &[Value]) -> Value {
    json!({ "expected_revision": revision, "message": "Change", "changes": changes })
}

fn with(mut request: Value, field: &str, value: impl Into<Value>) -> Value {
    request[field] = value.into();
    request
}

/// A server and a subcluster.
type Target<'a> = (&'a Server, &'a str);

fn post((server, subcluster): Target<'_>, request: &Value) -> Reply {
    server.curl(&format!("/subclusters/{subcluster}/commits")).json("POST", request)
}

/// Sends a request that must succeed, and returns the response.
#[track_caller]
fn accepted(target: Target<'_>, request: &Value, outcome: &str, changed: bool) -> Value {
    let reply = post(target, request);
    assert_eq!(reply.status, if changed { 201 } else { 200 }, "{}", reply.text());
    let response: Value = serde_json::from_slice(&reply.body).unwrap();
    assert!(response["outcome"] == outcome && response["changed"] == changed, "{response}");
    response
}

#[track_caller]
fn assert_rejected(target: Target<'_>, request: &Value, code: &str, detail: &str) {
    let problem = post(target, request).problem();
    assert!(problem["code"] == code && problem.to_string().contains(detail), "{problem}");
}

/// Sends a request from several clients at once, and asserts that all of them get the same commit.
#[track_caller]
fn race((server, subcluster): Target<'_>, request: &Value) -> Value {
    let curls = [(); 3].map(|()| server.curl(&format!("/subclusters/{subcluster}/commits")));
    let responses = thread::scope(|scope| {
        let threads = curls.map(|curl| scope.spawn(|| curl.json("POST", request)));
        threads.map(|thread| serde_json::from_slice::<Value>(&thread.join().unwrap().body).unwrap())
    });
    let first = &responses[0];
    assert!(
        responses.iter().all(|response| response["commit"] == first["commit"]),
        "{responses:?}"
    );
    assert!(responses.iter().any(|response| response["changed"] == true), "{responses:?}");
    first.clone()
}

#[test]
fn changes_are_applied_in_order_and_exactly_once() {
    let server = Server::start();
    let target = (&server, "west");
    assert_eq!(server.curl("/subclusters/west/empty").method("PUT").status, 201);
    let binary = with(write("bin/tool", "AP8K\nAA==\n"), "encoding", "base64");
    let first = [write("a/b/old", "1"), write("gone", "2"), with(binary, "executable", true)];
    assert_eq!(race(target, &request(0, &first))["revision"], 1);
    assert_eq!(server.curl("/config/west/boot/bin/tool").send().body, b"\0\xff\n\0");

    let second = [
        json!({ "action": "rename", "path": "a/b/old", "to": "a" }),
        json!({ "action": "chmod", "path": "a", "executable": true }),
        json!({ "action": "delete", "path": "gone" }),
        write("gone/new", "3"),
        write("bin/tool", "4"),
    ];
    let committed = accepted(target, &request(1, &second), "committed", true);
    let files = server.bare("west", &["ls-tree", "-r", "boot"]);
    let files = files.lines().map(|line| format!("{} {}", &line[..6], &line[53..]));
    assert_eq!(Vec::from_iter(files), ["100755 a", "100755 bin/tool", "100644 gone/new"]);

    // A retry gets the same result, even after a later commit. Any other outdated request is a conflict.
    accepted(target, &request(2, &[write("later", "")]), "committed", true);
    let retried = accepted(target, &request(1, &second), "committed", false);
    assert_eq!([&retried["commit"], &retried["revision"]], [&committed["commit"], &json!(2)]);
    for outdated in
        [with(request(1, &second), "message", "Other"), request(2, &[]), request(9, &[])]
    {
        assert_rejected(target, &outdated, "stale", "is at revision 3");
    }
    accepted(target, &request(3, &[write("a", "1")]), "unchanged", false);

    for (change, code, detail) in [
        (write("../x", ""), "invalid-request", "reserved name"),
        (write("a\0", ""), "invalid-request", "control character"),
        (write("d/.GIT/config", ""), "invalid-request", "reserved name"),
        (write(&format!("{}x", "d/".repeat(100)), ""), "invalid-request", "too deeply"),
        (with(write("x", "!"), "encoding", "base64"), "invalid-request", "base64"),
        (with(write("x", ""), "mode", "755"), "invalid-request", "unknown field"),
        (write("a/x", ""), "rejected", "both a file and a directory"),
        (write("bin", ""), "rejected", "both a file and a directory"),
        (json!({ "action": "delete", "path": "bin" }), "rejected", "is not a file"),
        (json!({ "action": "rename", "path": "a", "to": "later" }), "rejected", "already exists"),
    ] {
        assert_rejected(target, &request(3, &[write("fine", ""), change]), code, detail);
    }
    let valid = request(3, &[write("fine", "")]);
    assert_rejected(target, &with(valid.clone(), "message", " "), "invalid-request", "message");
    assert_rejected(target, &with(valid.clone(), "options", ["nwo"]), "invalid-request", "nwo");
    let by_node = server.curl_as("ecuser", "/subclusters/west/commits").json("POST", &valid);
    assert_eq!(by_node.problem()["code"], "forbidden");
    assert_eq!(server.revision("west"), 3);
    server.fsck("west");
    server.assert_no_leftovers("west");

    let document = server.curl("/openapi.json").send().text();
    assert!(document == include_str!("../../docs/openapi.json"));
}

#[test]
fn request_follows_the_rules_of_a_push_and_a_dry_run_predicts_them() {
    let server = Server::start();
    let target = (&server, "default");
    let dry = |request: &Value| with(request.clone(), "dry_run", true);
    let refs = || server.bare("default", &["for-each-ref"]);
    let main = |text: &str| [write(MAIN, text)];
    accepted(target, &request(1, &main("Max_Retries = 4\n")), "committed", true);
    let before = refs();

    let change = request(2, &main("Max_Retries = 30\nsmpp_smsc_password = \"hidden-word\"\n"));
    let response = accepted(target, &dry(&change), "committed", false);
    let preview = &response["preview"];
    assert!(preview["patch"].as_str().unwrap().contains("-Max_Retries = 4\n+Max_Retries = 30\n"));
    let value = &preview["effective"][0]["diff"]["changes"][0];
    assert_eq!([&value["before"]["value"], &value["after"]["value"]], ["4", "30"]);
    assert!(!response.to_string().contains("hidden-word"), "{response}");

    let broken = request(2, &main("\nDomain x {\n"));
    let found = &accepted(target, &dry(&broken), "invalid", false)["diagnostics"][0];
    assert_eq!(json!([found["file"], found["line"], found["severity"]]), json!([MAIN, 2, "error"]));
    assert_rejected(target, &broken, "invalid-configuration", "line 2");
    let forced = with(broken, "options", ["force-invalid=urgent"]);
    accepted(target, &dry(&forced), "committed", false);
    let secret = request(2, &[write("a.age", "plain")]);
    for request in [dry(&secret), secret] {
        assert_rejected(target, &request, "no-secret-key", "");
    }
    assert_eq!(refs(), before);

    // A proposal that was not required does not stand in for the commit.
    let optional = request(2, &[write("notes", "")]);
    let proposed = accepted(target, &with(optional.clone(), "propose", true), "proposed", true);
    assert_eq!(proposed["needs_approval"], false);
    let at = ecconfigd_base::time::format_utc("at=%FT%TZ", ecconfigd_base::time::unix_now() + 3600);
    for changed in [true, false] {
        accepted(target, &with(optional.clone(), "options", [&*at]), "scheduled", changed);
    }
    accepted(target, &optional, "committed", true);

    let rules = "writers \"default/private\" { accounts = ( nobody ) }\n\
                 approval \"default\" { paths = ( \"*.conf\" ) }\n";
    let settings = request(server.revision("global"), &[write("ecconfigd.conf", rules)]);
    let preview = post((&server, "global"), &dry(&settings)).json()["preview"].clone();
    assert_eq!(preview["effective"][0]["subcluster"], "default");
    let reply = post((&server, "global"), &settings);
    assert_eq!(reply.status, 201, "{}", reply.text());
    let private = request(3, &[write("private", "")]);
    for request in [dry(&private), private] {
        assert_rejected(target, &request, "rejected", "admin is not allowed to change");
    }
    let protected = request(3, &main("Max_Retries = 5\n"));
    assert_eq!(accepted(target, &dry(&protected), "proposed", false)["needs_approval"], true);
    let name = race(target, &protected)["proposal"].clone();
    assert_eq!(accepted(target, &protected, "proposed", false)["proposal"], name);
    let proposals = server.curl("/subclusters/default/proposals").send().json();
    let changes =
        proposals.as_array().unwrap().iter().filter(|proposal| proposal["schedule"].is_null());
    assert_eq!((changes.count(), server.revision("default")), (2, 3));
}
