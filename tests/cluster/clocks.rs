//! Members whose clocks disagree.

use ecconfigd_base::time::unix_now;
use nix::sys::signal::Signal;
use serde_json::json;

use crate::fixture::machines::Machines;
use crate::fixture::{Git, Report, eventually, fails, succeeds, text};

const HOUR: u64 = 60 * 60;

/// A git client for member 0, with a token that is valid for an hour.
fn git_with_token(machines: &Machines) -> Git {
    let request = json!({ "name": "ci", "expires_in": HOUR });
    let token = machines.curl(0, "/tokens").json("POST", request).json();
    let server = machines.all[0].running();
    let url = format!("https://x:{}@{}/config", token["token"].as_str().unwrap(), server.address);
    Git::new(url, server.certificate())
}

#[test]
#[ignore = "needs libfaketime"]
fn one_wrong_clock_is_reported_and_expires_nothing() {
    let mut machines = Machines::cluster(3);
    let clone = git_with_token(&machines).clone_of("default");
    machines.stop(0);
    machines.start_ahead(0, 2 * HOUR);
    machines.all[0].running().wait_for_log("this server's clock differs from the cluster's time");

    eventually("the member list shows the skew", || {
        let table = text(&machines.ecconfigd(1, &["members"]));
        table.lines().any(|row| row.starts_with("m0") && row.contains("clock-skew"))
    });
    eventually("the metrics show the skew", || {
        let metrics = machines.curl(1, "/metrics").send().text();
        let series = "ecconfigd_member_clock_skew_seconds{member=\"m0\"} ";
        let skew = metrics.lines().find_map(|line| line.strip_prefix(series)?.parse::<u64>().ok());
        skew.is_some_and(|seconds| seconds > HOUR)
    });
    clone.write("notes.txt", "in time\n");
    clone.commit("Add notes");
    succeeds(clone.git(&["push"]));

    for method in ["PUT", "DELETE"] {
        machines.curl(1, "/subclusters/default/override").json(method, r#"{"node":"m0"}"#).json();
    }
    eventually("the member with the wrong clock leads", || machines.leader() == 0);
    let report = Report::of("mta1");
    machines.curl(0, "/subclusters?name=default").json("POST", &report).json();
    let hold = json!({ "command": "hold", "node": "mta1", "expires_in": HOUR });
    eventually("the node is held", || {
        machines.curl(0, "/subclusters/default/rollout").json("POST", &hold).status == 200
    });
    let expires = machines.curl(0, "/nodes").send().json()[0]["hold"]["expires"].as_i64().unwrap();
    assert!(expires.abs_diff(unix_now()).abs_diff(HOUR) < HOUR / 2, "{expires}");
}

#[test]
#[ignore = "needs libfaketime"]
fn slow_member_that_has_read_no_other_clock_cannot_commit_with_an_expired_token() {
    let mut machines = Machines::cluster(3);
    let clone = git_with_token(&machines).clone_of("default");
    clone.write("notes.txt", "too late\n");
    clone.commit("Add notes");
    (0..3).for_each(|number| machines.stop(number));
    // No two clocks agree, and the token has expired by only one of them.
    machines.start_ahead(1, HOUR / 2);
    machines.start_ahead(2, 2 * HOUR);
    machines.catch_up(1);
    assert_eq!(machines.curl(1, "/subclusters/west").method("PUT").status, 201);

    let signal_others = |machines: &Machines, signal| {
        machines.all[1..].iter().for_each(|machine| machine.running().signal(signal));
    };
    signal_others(&machines, Signal::SIGSTOP);
    machines.start(0);
    let printed = std::thread::scope(|scope| {
        let push = scope.spawn(|| clone.git(&["push"]));
        machines.all[0].running().wait_for_log("submitting a request by token admin/ci");
        signal_others(&machines, Signal::SIGCONT);
        fails(push.join().unwrap())
    });
    assert!(printed.contains("no longer valid"), "{printed}");
}
