//! Cross-site requests from a browser that has cached a password for this server.

use serde_json::{Value, json};

use crate::fixture::post::{post, push_body, request_type};
use crate::fixture::{Curl, Report, Server};

const CROSS_SITE: &str = "Sec-Fetch-Site: cross-site";

#[test]
fn browser_cannot_forge_a_node_report() {
    let server = Server::start();
    let report = Report::of("mta1").with("error", "forged").to_string();
    for header in [
        CROSS_SITE,
        "Sec-Fetch-Site: same-site",
        "Origin: https://evil.example",
        "Origin: null",
        "Referer: https://evil.example/page",
    ] {
        for account in ["admin", "ecuser"] {
            let reply = server.curl_as(account, Report::POLL).header(header).json("POST", &report);
            assert_eq!(reply.status, 403, "{header}: {reply:?}");
        }
    }
    // Links and forms carry no report, even if the browser does not name their origin.
    assert_eq!(server.curl(Report::POLL).json("GET", &report).status, 200);
    let form = server.curl(Report::POLL).header("Content-Type: text/plain");
    assert_eq!(form.args(["--data-binary", &report]).send().status, 200);
    assert_eq!(nodes(&server), json!([]));
}

#[test]
fn nodes_report_with_post() {
    let server = Server::start();
    let reply =
        server.curl_as("ecuser", "/subclusters?name=default").json("POST", Report::of("mta1"));
    assert_eq!(reply.json(), server.curl("/subclusters?name=default").send().json());
    let known = format!("If-None-Match: {}", reply.header("etag").unwrap());
    let poll = "/subclusters?name=default&wait=1";
    let again = server.curl_as("ecuser", poll).header(&known).json("POST", Report::of("mta2"));
    assert_eq!((again.status, again.text()), (304, String::new()));
    let names: Vec<Value> =
        nodes(&server).as_array().unwrap().iter().map(|line| line["node"].clone()).collect();
    assert_eq!(names, ["mta1", "mta2"]);
    assert_eq!(server.curl("/subclusters?name=default").method("PUT").status, 405);
}

#[test]
fn cross_site_changes_are_rejected() {
    let server = Server::start();
    let head = server.git().clone_of("default").rev("HEAD");
    let copy = r#"{"to": "east"}"#;
    let zero = "0".repeat(40);
    let push = push_body(zero, &head, "refs/heads/topic", b"");
    let requests = |with: &dyn Fn(Curl) -> Curl| {
        let at = |path: &str| with(server.curl(path));
        [
            at("/subclusters/west").method("PUT"),
            at("/subclusters/default/conflict").method("PUT"),
            at("/subclusters/default/copy").json("POST", copy),
            at("/members").json("POST", "{}"),
            post(at("/config/default/git-receive-pack"), &request_type("receive-pack"), &push),
        ]
    };
    for header in [CROSS_SITE, "Origin: https://evil.example"] {
        for reply in requests(&|curl| curl.header(header)) {
            assert_eq!(reply.status, 403, "{header}: {reply:?}");
            assert!(reply.text().contains("cross-site requests are not allowed"), "{reply:?}");
        }
    }
    assert_eq!(server.curl("/subclusters/west").send().status, 404);
    assert_eq!(server.curl("/subclusters/east").send().status, 404);
    let status = server.curl("/subclusters/default").send().json();
    assert_eq!(status["conflict"], json!(false));
    // A same-origin request succeeds.
    let own = format!("Origin: https://{}", server.address);
    let reply = server.curl("/subclusters/west").header(&own).method("PUT");
    assert_eq!(reply.status, 201, "{reply:?}");
}

#[test]
fn other_sites_may_link_to_files_but_not_embed_them() {
    let server = Server::start();
    let path = "/config/default/boot/default/ecelerity.conf";
    let request = |mode: &str| {
        let mode = format!("Sec-Fetch-Mode: {mode}");
        server.curl(path).header(CROSS_SITE).header(&mode).send().status
    };
    assert_eq!(request("navigate"), 200);
    assert_eq!(request("no-cors"), 403);
    assert_eq!(request("cors"), 403);
}

fn nodes(server: &Server) -> Value {
    server.curl("/nodes").send().json()
}
