//! What becomes of the rollout options of a proposal when it is approved.

use ecconfigd_base::time::{format_utc, unix_now};
use serde_json::{Value, json};

use crate::fixture::machine::Machine;
use crate::fixture::{Server, fails, succeeds};
use crate::scheduled::{SECOND, site};

fn stop_a_change(server: &Server, node: &Machine) {
    server.git().clone_of("default").push_file("bad.txt", "bad\n");
    node.ok("rollout abort");
}

fn propose_fix(server: &Server, options: &[&str]) {
    let clone = server.git().clone_of("default");
    clone.write("fix.txt", "fix\n");
    clone.commit("Fix");
    let mut arguments = vec!["push", "origin", "HEAD:refs/heads/proposals/fix"];
    arguments.extend(options.iter().flat_map(|option| ["-o", option]));
    succeeds(clone.git(&arguments));
}

#[test]
fn retry_takes_effect_when_the_proposal_is_approved() {
    let (server, node) = site("rollout { waves = ( \"50%\" ) bake = 600 }");
    stop_a_change(&server, &node);
    propose_fix(&server, &["retry"]);
    assert!(node.ok("rollout").contains("stopped"));
    let printed = node.ok(&node.reviewed(&format!("approve fix {SECOND}")));
    assert!(printed.contains("will roll out in waves"), "{printed}");
}

#[test]
fn proposal_stays_urgent() {
    let (server, node) = site("rollout { freeze = yes }");
    propose_fix(&server, &["now"]);
    node.ok(&node.reviewed(&format!("approve fix {SECOND}")));
    node.ok("pull");
    assert!(node.has("fix.txt"));
}

/// A proposal shows the options that the server has decided on.
#[test]
fn undo_is_urgent_only_if_it_stops_a_change_or_restores_tested_files() {
    let server = Server::start();
    let undo = |selector: Value, propose: bool| {
        let request = json!({
            "expected_revision": server.revision("default"), "message": "Undo", "undo": selector, "propose": propose,
        });
        server.curl("/subclusters/default/commits").json("POST", request).json()
    };
    let is_urgent = |selector: Value| {
        let name = undo(selector, true)["proposal"].as_str().unwrap().to_owned();
        let proposal = server.curl(&format!("/subclusters/default/proposals/{name}")).send().json();
        proposal["options"].as_array().unwrap().contains(&json!("now"))
    };
    let push = |subcluster: &str, path: &str, content: &str| {
        server.git().clone_of(subcluster).push_file(path, content);
    };

    push("default", "second.txt", "2\n");
    push("default", "third.txt", "3\n");
    push("global", "ecconfigd.conf", "# only the settings\n");
    assert!(is_urgent(json!({ "revision": 3 })), "the newest change");
    assert!(!is_urgent(json!({ "revision": 2 })), "an older change");
    assert!(is_urgent(json!({ "after": 1 })), "a rollback");
    push("default", "third.txt", "4\n");
    push("global", "shared.txt", "later\n");
    assert!(!is_urgent(json!({ "revision": 4 })), "a change before one to global");

    undo(json!({ "revision": 4 }), false);
    assert!(!is_urgent(json!({ "revision": 5 })), "an undo");

    push("global", "ecconfigd.conf", "rollout { freeze = yes }\n");
    push("default", "sixth.txt", "6\n");
    push("default", "seventh.txt", "7\n");
    assert!(is_urgent(json!({ "revision": 6 })), "a change that is not stable");
}

#[test]
fn wait_fails_if_the_approval_commits_nothing() {
    let (server, node) = site("approval { required = 1 }");
    let tomorrow = format_utc("%FT%TZ", unix_now() + 24 * 60 * 60);
    propose_fix(&server, &[&format!("at={tomorrow}")]);
    let printed = node.fails(1, &node.reviewed(&format!("approve fix --wait {SECOND}")));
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
    let misspelled = json!({ "commit": "1".repeat(40), "options": ["nwo"] });
    let response = server.curl("/subclusters/default/proposals/fix").json("POST", misspelled);
    assert!(String::from_utf8(response.body).unwrap().contains("unknown push option"));
    let printed = node.warns(&node.reviewed(&format!("approve fix --now {SECOND}")));
    assert!(printed.contains("your options have no effect"), "{printed}");
}

#[test]
fn repeated_request_with_another_option_is_another_proposal() {
    let (server, node) = site("rollout { waves = ( \"50%\" ) bake = 600 }");
    stop_a_change(&server, &node);
    let propose = |options: &[String]| {
        let request = json!({ "expected_revision": 2, "message": "Undo", "undo": { "revision": 2 }, "propose": true, "options": options });
        server.curl("/subclusters/default/commits").json("POST", request).json()["proposal"].clone()
    };
    assert_ne!(propose(&[]), propose(&["retry".to_owned()]));
}

#[test]
fn approver_needs_full_write_access_to_change_the_pace() {
    let (server, node) = site("rollout { freeze = yes }\nwriters \"*\" { accounts = ( admin ) }");
    propose_fix(&server, &[]);
    for option in ["--now", "--retry"] {
        let printed = fails(node.run(&node.reviewed(&format!("approve fix {option} {SECOND}"))));
        assert!(printed.contains("may not advance rollouts"), "{printed}");
    }
    succeeds(node.run(&node.reviewed(&format!("approve fix {SECOND}"))));
}
