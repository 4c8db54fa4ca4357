//! `GET /search` and the console's search.

use serde_json::{Value, json};

use crate::fixture::Server;

fn search(server: &Server, query: &str) -> Value {
    server.curl(&format!("/search?{query}")).send().json()
}

fn subclusters_with_matches(results: &Value) -> Vec<&str> {
    let matches = results["matches"].as_array().unwrap();
    matches.iter().map(|found| found["subcluster"].as_str().unwrap()).collect()
}

#[test]
fn search_covers_exactly_the_subclusters_that_the_caller_may_read() {
    let server = Server::start();
    server.curl("/subclusters/west").method("PUT").json();
    for name in ["default", "global", "west"] {
        server.git().clone_of(name).push_file(&format!("notes/{name}.txt"), "first\nNeedle\n");
    }
    for (query, expected) in [
        ("", &["default", "global", "west"][..]),
        ("subcluster=west", &["west"]),
        ("path=global/notes&path=*west.txt", &["global", "west"]),
    ] {
        let results = search(&server, &format!("pattern=needle&{query}"));
        assert_eq!(subclusters_with_matches(&results), expected, "{query}");
    }
    for (query, code) in [
        ("pattern=a&subcluster=east", "no-such-subcluster"),
        ("pattern=a&path=notes&path=note", "not-found"),
        ("pattern=(", "invalid-request"),
        ("path=notes", "invalid-request"),
    ] {
        assert_eq!(server.curl(&format!("/search?{query}")).send().problem()["code"], code);
    }
    let page = server.curl("/console/search?q=needle").send().text();
    assert!(page.contains("3 results") && page.contains("notes/west.txt:2"), "{page}");

    let request = json!({ "name": "ci", "subclusters": ["west"] });
    let created = server.curl("/tokens").json("POST", request).json();
    let header = format!("Authorization: Bearer {}", created["token"].as_str().unwrap());
    let limited = |query: &str| {
        server.curl_anonymous(&format!("/search?pattern=needle&{query}")).header(&header).send()
    };
    let reply = limited("");
    assert_eq!(subclusters_with_matches(&reply.json()), ["global", "west"]);
    assert!(!reply.text().contains("default"));
    assert_eq!(limited("subcluster=default").status, 403);
    assert_eq!(limited("subcluster=east").status, 403);
    assert_eq!(limited("path=notes/default.txt").status, 404);
}

#[test]
fn search_hides_passwords_and_reports_what_it_leaves_out() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    clone.write("full.txt", "needle\n".repeat(1000));
    clone.write("more.txt", "needle\n");
    clone.write("wide.txt", "needle ".repeat(10_000));
    clone.write("binary", "\0hidden0\n");
    clone.push_risky_file("login.txt", "password = \"hidden0value\"\n");

    assert_eq!(search(&server, "pattern=hidden0")["matches"], json!([]));
    let masked = search(&server, "pattern=password&path=login.txt");
    assert_eq!(masked["matches"][0]["line"], 1);
    assert!(!masked.to_string().contains("hidden0"));

    assert_eq!(search(&server, "pattern=needle&path=full.txt")["warnings"], json!([]));
    let cut = search(&server, "pattern=needle");
    assert_eq!(cut["matches"].as_array().unwrap().len(), 1000);
    assert!(cut["warnings"].to_string().contains("stopped after 1000 matches"));
    let files = search(&server, "pattern=needle&files=true");
    assert_eq!(files["matches"].as_array().unwrap().len(), 2);
    assert_eq!(files["warnings"], json!(["default:wide.txt is too large to search completely"]));
}
