//! The API, the metrics and the console give a node the same state.

use crate::fixture::Server;
use crate::fixture::post::rejection_report;

#[test]
fn every_interface_shows_the_same_state_in_each_subcluster() {
    let server = Server::start();
    let global = server.git().clone_of("global").rev("HEAD");
    let clone = server.git().clone_of("default");
    let (old, new) = (clone.rev("HEAD"), clone.push_file("a.conf", "a\n"));
    for (commit, report, states) in [
        (&new, "confirmed=yes", ["ok", "ok"]),
        (&new, "confirmed=no", ["unconfirmed", "unconfirmed"]),
        (&new, "confirmed=no&unjudged=1", ["unconfirmed", "unconfirmed"]),
        (&new, "confirmed=no&no_reload=1", ["ok", "ok"]),
        (&new, "reload=failed", ["failed", "failed"]),
        (&old, "confirmed=yes", ["behind", "ok"]),
        (&old, &rejection_report(&old, &new, &global), ["failed", "failed"]),
        (&new, "edited=a.conf", ["drift", "drift"]),
        (&new, "differs=timeout", ["drift", "drift"]),
        (&new, "restart=SpoolBase", ["restart", "restart"]),
    ] {
        let names = "name=default&name=global&node=mta1";
        let query =
            format!("/subclusters?{names}&commit={commit}&commit={global}&{report}&reload=ok");
        assert_eq!(server.curl_as("ecuser", &query).method("POST").status, 200);
        let (nodes, metrics) =
            (server.curl("/nodes").send().json(), server.curl("/metrics").send().text());
        for (row, state) in nodes.as_array().unwrap().iter().zip(states) {
            assert_eq!(row["state"], state, "{report}");
            let subcluster = row["subcluster"].as_str().unwrap();
            let gauge =
                format!("ecconfigd_nodes{{subcluster=\"{subcluster}\",state=\"{state}\"}} 1\n");
            assert!(metrics.contains(&gauge), "{report}: {metrics}");
            let page =
                server.curl(&format!("/console/nodes?s={subcluster}&state={state}")).send().text();
            assert!(page.contains("node?name=mta1"), "{report}: {page}");
        }
    }
}
