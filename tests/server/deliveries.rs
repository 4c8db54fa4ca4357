//! `GET /subclusters/NAME/deliveries`.

use std::time::Instant;

use serde_json::{Value, json};

use crate::fixture::{Server, eventually};

#[test]
fn delivery_times_count_from_the_publication_of_the_revision() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let first = clone.rev("HEAD");
    assert_eq!(deliveries(&server), json!([]), "no revision has been published since startup");
    (1..=4).for_each(|node| report(&server, node, &first, "ok"));
    let start = Instant::now();
    let second = clone.push_file("a.conf", "a\n");
    eventually("the revision is listed", || deliveries(&server)[0]["revision"] == 2);
    report(&server, 1, &second, "ok");
    report(&server, 2, &second, "failed");
    report(&server, 3, &second, "ok");
    // This is its first report, so it may have had the revision for a long time.
    report(&server, 5, &second, "ok");
    let response = deliveries(&server);
    assert_eq!((&response[0]["nodes"], &response[0]["slowest"]), (&json!(2), &json!("mta3")));
    report(&server, 2, &second, "ok");
    let response = deliveries(&server);
    assert_eq!((&response[0]["nodes"], &response[0]["slowest"]), (&json!(3), &json!("mta2")));
    let time = |name: &str| response[0][name].as_u64().unwrap();
    assert!(time("p50") < time("p95") && time("p95") == time("max"), "{response}");
    assert!(u128::from(time("max")) <= start.elapsed().as_millis(), "{response}");
    clone.push_file("a.conf", "b\n");
    eventually("the newer revision is listed first", || deliveries(&server)[0]["revision"] == 3);
    assert_eq!(deliveries(&server)[0]["p50"], Value::Null);
    assert_eq!(deliveries(&server)[1], response[0], "earlier times are kept");
    assert_eq!(server.curl("/subclusters/west/deliveries").send().status, 404);
}

fn report(server: &Server, node: usize, commit: &str, reload: &str) {
    let path = format!("/subclusters?name=default&node=mta{node}&commit={commit}&reload={reload}");
    assert_eq!(server.curl_as("ecuser", &path).send().status, 200);
}

fn deliveries(server: &Server) -> Value {
    server.curl("/subclusters/default/deliveries").send().json()
}
