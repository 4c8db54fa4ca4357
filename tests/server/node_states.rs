//! The API, the metrics and the console give a node the same state.

use crate::fixture::{Report, Server};

#[test]
fn every_interface_shows_one_row_with_the_same_state() {
    let server = Server::start();
    let global = server.git().clone_of("global").rev("HEAD");
    let clone = server.git().clone_of("default");
    let old = clone.rev("HEAD");
    let new = clone.push_file("a.conf", "a\n");
    let healthy = || Report::of("mta1").running(&new, &global);
    for (report, state) in [
        (healthy(), "ok"),
        (healthy().with("agent.loaded.own", &*old), "pending"),
        (healthy().with("agent.health", "unhealthy"), "unhealthy"),
        (healthy().with("agent.health", "unknown").with("agent.has_mail_server", false), "ok"),
        (healthy().with("error", "reload failed"), "failed"),
        (healthy().running(&old, &global), "behind"),
        (healthy().running(&new, Report::UNKNOWN), "behind"),
        (healthy().running(&old, &global).rejecting(&new), "failed"),
        (healthy().with("edited", "a.conf"), "drift"),
        (healthy().with("differs", "timeout"), "drift"),
        (healthy().with("restart", "SpoolBase"), "restart"),
    ] {
        report.send(&server);
        let nodes = server.curl("/nodes").send().json();
        let states = Vec::from_iter(nodes.as_array().unwrap().iter().map(|row| &row["state"]));
        assert_eq!(states, [state], "{report}");
        let metrics = server.curl("/metrics").send().text();
        let counted = metrics
            .lines()
            .filter(|line| line.starts_with("ecconfigd_nodes{") && !line.ends_with(" 0"));
        let gauge = format!("ecconfigd_nodes{{subcluster=\"default\",state=\"{state}\"}} 1");
        assert_eq!(Vec::from_iter(counted), [gauge], "{report}");
        let page = server.curl("/console/nodes").send().text();
        let rows =
            Vec::from_iter(page.split("<tr").skip(1).filter(|row| row.contains("node?name=mta1")));
        assert!(rows.len() == 1 && rows[0].contains(&format!(">{state}<")), "{report}: {page}");
    }

    let badges = |word: &str| server.curl("/").send().text().matches(&format!(">{word}<")).count();
    assert_eq!(badges("restart"), 1, "the card of the subcluster has the state of its node");
    server.curl("/subclusters/default/conflict").method("PUT").json();
    assert_eq!([badges("restart"), badges("CONFLICT")], [0, 2], "the card and the incident");
}
