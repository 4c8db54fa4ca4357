//! A command acts only on what its user has seen, and no terminal is no consent.

use std::fs;

use serde_json::json;

use crate::fixture::approvals::{SECOND, propose, site};
use crate::fixture::backup::backup;
use crate::fixture::machine::Machine;
use crate::fixture::{Server, eventually, fails, succeeds, text};

const MAIN: &str = "default/ecelerity.conf";
const COMMON: &str = "default/common.conf";
const OWN_MAIN_FILE: &str = "include \"common.conf\"\nESMTP_Listener { Listen \":2525\" { } }\n";
const SUSPENSION: &str = "Suspend_Delivery = true\n";

#[test]
fn risk_is_rejected_without_a_terminal_until_it_is_acknowledged() {
    let server = Server::start();
    let node = Machine::of(&server);
    node.write(COMMON, SUSPENSION);
    for command in ["commit -m Suspend", "commit --quiet -m Suspend", "commit --at +2h -m Suspend"]
    {
        let refusal = node.fails(1, command);
        for part in
            ["unacknowledged risks (blocked-mail)", "`--yes`", "# eccfg: allow blocked-mail"]
        {
            assert!(refusal.contains(part), "{command}: {refusal}");
        }
    }
    assert!(node.warns("commit --dry-run").contains("warning[blocked-mail]"));
    assert_eq!(server.revision("default"), 1);
    assert_eq!(node.ok("commit --quiet --yes -m Suspend"), "");
    assert_eq!(server.revision("default"), 2);

    node.write("global/policy.lua", "if then\n");
    node.write(COMMON, format!("{SUSPENSION}include \"missing.conf\"\n"));
    node.fails(1, "commit --add-all -m Both");
    node.warns("commit --add-all --yes -m Both");
}

#[test]
fn push_option_and_request_acknowledge_only_the_risks_that_they_name() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    clone.write(COMMON, format!("{SUSPENSION}Max_Retrys = 5\n"));
    clone.commit("Two risks");
    let refusal = fails(clone.git(&["push", "-o", "allow=blocked-mail"]));
    assert!(refusal.contains("unacknowledged risks (unknown-option)"), "{refusal}");
    let (_, hint) = refusal.split_once("run `git ").unwrap();
    succeeds(clone.git(&Vec::from_iter(hint.split('`').next().unwrap().split(' '))));

    let request = |dry_run: bool, options: &[&str]| {
        let changes =
            json!([{ "action": "write", "path": COMMON, "content": "Blackhole = true\n" }]);
        let body = json!({
            "expected_revision": 2, "message": "Discard", "changes": changes,
            "dry_run": dry_run, "options": options,
        });
        server.curl("/subclusters/default/commits").json("POST", body)
    };
    assert_eq!(request(true, &[]).json()["risks"], json!(["lost-mail"]));
    assert_eq!(request(false, &[]).problem()["code"], "unacknowledged-risk");
    assert_eq!(request(false, &["allow=lost-mail"]).json()["revision"], 3);
}

#[test]
fn proposal_carries_only_the_risks_that_its_author_saw() {
    let (server, node) = site("approval { paths = ( \"default/common.conf\" ) }");
    let clone = server.git().clone_of("default");
    clone.push_file("default/extra.conf", "Max_Retries = 5\n");
    let later = clone.copy();
    later.write(COMMON, "include \"extra.conf\"\n");
    later.commit("Include");
    succeeds(later.git(&["push", "-o", "allow=all", "origin", "HEAD:refs/heads/proposals/later"]));
    succeeds(clone.git(&["rm", "--quiet", "default/extra.conf"]));
    clone.commit("Remove");
    succeeds(clone.git(&["push"]));
    let refusal = node.fails(1, &node.reviewed(&format!("{SECOND} approve later")));
    assert!(refusal.contains("unacknowledged risks (missing-include)"), "{refusal}");
    node.ok("reject later");

    node.write(COMMON, SUSPENSION);
    let name = &propose(&node, "commit --yes -m Suspend")[0];
    let printed = succeeds(node.run(&node.reviewed(&format!("{SECOND} approve {name}"))));
    assert!(printed.contains("allow=blocked-mail") && printed.contains("Committed revision 4"));
}

#[test]
fn change_is_marked_for_the_gates_if_it_acknowledges_blocked_or_lost_mail() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    for (number, (content, option, marked)) in [
        ("Max_Retrys = 5\n", "allow=all", 0),
        (SUSPENSION, "allow=all", 1),
        ("# eccfg: allow lost-mail\nBlackhole = true\n", "allow=no-listener", 2),
    ]
    .into_iter()
    .enumerate()
    {
        clone.write(COMMON, content);
        clone.commit("Change");
        succeeds(clone.git(&["push", "-o", option]));
        // Only a backup shows the records of the changes.
        let archive = fs::read(backup(&server, &format!("{number}.tar"))).unwrap();
        let count = String::from_utf8_lossy(&archive).matches("expects_worse_mail").count();
        assert_eq!(count, marked, "{content}");
    }
}

#[test]
fn end_of_a_temporary_change_is_acknowledged_when_it_is_scheduled() {
    let server = Server::start();
    let node = Machine::of(&server);
    node.write(COMMON, format!("{SUSPENSION}ESMTP_Listener {{ Listen \":2525\" {{ }} }}\n"));
    let start = succeeds(node.run("commit --at +1h --yes --format json -m Start"));
    let start: serde_json::Value = serde_json::from_str(&start).unwrap();
    let name = start["scheduled"][0]["name"].as_str().unwrap();

    let end = format!("commit --at +2h --after {name} -m End {COMMON}");
    assert!(node.fails(1, &end).contains("unacknowledged risks (no-listener)"));
    succeeds(node.run(&format!("{end} --yes")));

    let listed = node.ok("changes --format json");
    assert!(
        listed.contains("allow=blocked-mail") && listed.contains("allow=no-listener"),
        "{listed}"
    );
}

#[test]
fn revision_that_was_never_stable_is_validated_when_it_returns() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let relay = |network| format!("{OWN_MAIN_FILE}Relay_Hosts = ( \"{network}\" )\n");
    clone.write(MAIN, relay("0.0.0.0/0"));
    clone.commit("Open the relay");
    clone.push_file(MAIN, relay("10.50.0.0/24"));

    succeeds(clone.git(&["revert", "--no-edit", "HEAD"]));

    assert!(fails(clone.git(&["push"])).contains("error[open-relay]"));
}

#[test]
fn first_commit_needs_no_acknowledgment_and_cannot_be_undone_once_it_is_stable() {
    let (server, node) = site("rollout { waves = ( ) bake = 0 }");
    node.write(MAIN, OWN_MAIN_FILE);
    node.ok("commit -m 'Add the existing files'");
    server.git().clone_of("default").push_file("notes.txt", "later\n");
    eventually("the commits are stable", || {
        node.ok("pull");
        server.curl("/subclusters/default/rollout").send().json()["completed"] == 3
    });

    for command in ["undo --yes 2", "rollback --yes 1"] {
        assert!(node.fails(1, command).contains("packaged samples"), "{command}");
    }
    node.ok("undo --yes 3");
}

#[test]
fn node_keeps_files_that_were_copied_in_if_their_first_commit_is_stopped_or_undone() {
    let server = Server::start();
    server.git().clone_of("default").push_file("notes.txt", "unrelated\n");
    server.git().clone_of("global").push_file("ecconfigd.conf", "rollout { bake = 600 }\n");
    let node = Machine::named(&server, "mta1");
    node.write(MAIN, OWN_MAIN_FILE);
    succeeds(node.run("commit -m 'Add the existing files'"));

    for command in ["rollout abort", "undo --yes"] {
        succeeds(node.run(command));
        let printed = text(&node.run("pull"));
        assert_eq!(node.read(MAIN), OWN_MAIN_FILE, "{command}: {printed}");
    }
}

#[test]
fn promotion_needs_a_confirmation_or_the_revisions() {
    let (server, node) = site("rollout { freeze = yes }");
    server.git().clone_of("default").push_file("mine.txt", "mine\n");
    server.git().clone_of("global").push_file("unseen.txt", "unseen\n");
    let is_released =
        || server.curl("/subclusters/default/rollout").send().json()["state"] != "frozen";

    for command in ["rollout promote --quiet", "rollout promote 2"] {
        let refusal = node.fails(1, command);
        assert!(
            refusal.contains("unseen.txt") && refusal.contains(" 2 --global-revision 3`"),
            "{refusal}"
        );
    }
    assert!(node.fails(1, "rollout promote 2 --global-revision 2").contains("would apply to"));
    let question = "Send these changes to all nodes now? (y/n) ";
    assert_eq!(node.interact("rollout promote", &[(question, "n")]).0, Some(1));
    assert!(!is_released());

    assert_eq!(node.interact("rollout promote", &[(question, "y")]).0, Some(0));
    assert!(is_released());
}

#[test]
fn stopped_revision_cannot_be_copied() {
    let (server, node) = site("rollout { freeze = yes }");
    node.ok("subcluster create west");
    server.git().clone_of("default").push_file("bad.txt", "bad\n");
    node.ok("rollout abort");

    for command in [
        "subcluster copy --yes default west",
        "subcluster copy --with-history --dry-run default east",
        "cherry-pick --yes --subcluster west default:2",
    ] {
        assert!(node.fails(1, command).contains("a stop holds it back"), "{command}");
    }
    assert_eq!(server.copy("default", "east", true).status, 409);
    assert_eq!(server.revision("west"), 1);
}

#[test]
fn restricted_account_cannot_delete_its_rule() {
    let (_server, node) =
        site("writers \"relay.txt\" { subcluster = default  accounts = ( admin ) }");
    node.write("global/ecconfigd.conf", "# No rules\n");
    assert!(node.fails(1, &format!("{SECOND} commit -m Tidy")).contains("leave it to admin"));
    assert!(text(&node.run("access explain second global/ecconfigd.conf")).contains("leave it to"));
    node.ok("commit -m Tidy");
}
