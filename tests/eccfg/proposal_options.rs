//! What becomes of the rollout options of a proposal when it is approved.

use ecconfigd_base::time::{format_utc, unix_now};
use serde_json::json;

use crate::fixture::machine::Machine;
use crate::fixture::{Server, fails, succeeds};
use crate::scheduled::{SECOND, site};

/// Commits a change that waits, and returns its ID.
fn waiting_change(server: &Server) -> String {
    server.git().clone_of("default").push_file("bad.txt", "bad\n");
    format!("{:.7}", server.bare("default", &["rev-parse", "boot"]))
}

fn propose_fix(server: &Server, options: &[&str]) {
    let clone = server.git().clone_of("default");
    clone.write("fix.txt", "fix\n");
    clone.commit("Fix");
    let mut arguments = vec!["push", "origin", "HEAD:refs/heads/proposals/fix"];
    arguments.extend(options.iter().flat_map(|option| ["-o", option]));
    succeeds(clone.git(&arguments));
}

fn frozen_site() -> (Server, Machine) {
    site("rollout { freeze = yes }")
}

#[test]
fn retry_does_not_end_a_later_stop_of_the_same_change() {
    let (server, node) = frozen_site();
    let id = waiting_change(&server);
    node.ok("rollout abort");
    propose_fix(&server, &[&format!("retry={id}")]);
    node.ok("rollout retry");
    node.ok("rollout abort");
    node.fails(12, &format!("approve fix {SECOND}"));
}

#[test]
fn retry_by_the_approver_keeps_the_waves_of_the_author() {
    let (server, node) = frozen_site();
    let id = waiting_change(&server);
    node.ok("rollout abort");
    server.git().clone_of("global").push_file("ecconfigd.conf", "# no freeze\n");
    propose_fix(&server, &["waves=50%", "bake=600"]);
    let page = server
        .curl_anonymous("/console/proposal?s=default&name=fix")
        .args(["--user", "second:secret"])
        .send()
        .text();
    assert!(
        page.contains("until the stop ends") && page.contains(&format!("retry={id}")),
        "{page}"
    );
    let printed = node.ok(&format!("approve fix --retry {id} {SECOND}"));
    assert!(printed.contains("will roll out in waves"), "{printed}");
}

#[test]
fn now_covers_the_change_that_the_author_has_included() {
    let (server, node) = frozen_site();
    let id = waiting_change(&server);
    propose_fix(&server, &["now", &format!("include={id}")]);
    node.ok(&format!("approve fix {SECOND}"));
    node.ok("pull");
    assert!(node.has("fix.txt"));
}

#[test]
fn wait_fails_if_the_approval_commits_nothing() {
    let (server, node) = site("approval { required = 1 }");
    let tomorrow = format_utc("%FT%TZ", unix_now() + 24 * 60 * 60);
    propose_fix(&server, &[&format!("at={tomorrow}")]);
    let printed = node.fails(1, &format!("approve fix --wait {SECOND}"));
    assert!(printed.contains("your approval was recorded"), "{printed}");
}

#[test]
fn approval_ignores_no_option_in_silence() {
    let (server, node) = site("");
    succeeds(server.ecconfigd(
        &["passwd", "--force", "--create", "--role", "administrator", "third"],
        "secret\n",
    ));
    server.git().clone_of("global").push_file("ecconfigd.conf", "approval { required = 2 }\n");
    propose_fix(&server, &[]);
    let misspelled = json!({ "commit": "1".repeat(40), "options": ["wavs=10%"] });
    let response = server.curl("/subclusters/default/proposals/fix").json("POST", misspelled);
    assert!(String::from_utf8(response.body).unwrap().contains("unknown push option"));
    let printed = node.warns(&format!("approve fix --waves 10% {SECOND}"));
    assert!(printed.contains("your options have no effect"), "{printed}");
}

#[test]
fn repeated_request_with_another_option_is_another_proposal() {
    let (server, node) = frozen_site();
    let id = waiting_change(&server);
    node.ok("rollout abort");
    let propose = |options: &[String]| {
        let request = json!({ "expected_revision": 2, "message": "Undo", "undo": { "revision": 2 }, "propose": true, "options": options });
        server.curl("/subclusters/default/commits").json("POST", request).json()["proposal"].clone()
    };
    assert_ne!(propose(&[]), propose(&[format!("retry={id}")]));
}

#[test]
fn approver_needs_full_write_access_to_change_the_pace() {
    let (server, node) = site("rollout { freeze = yes }\nwriters \"*\" { accounts = ( admin ) }");
    propose_fix(&server, &[]);
    for option in ["--now", "--waves 100%"] {
        let printed = fails(node.run(&format!("approve fix {option} {SECOND}")));
        assert!(printed.contains("may not advance rollouts"), "{printed}");
    }
    succeeds(node.run(&format!("approve fix {SECOND}")));
}
