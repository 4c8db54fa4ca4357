//! `commit --at` keeps a change off `boot` until its time, and then authorizes and validates it again.

use ecconfigd_base::time::{format_utc, unix_now};
use serde_json::{Value, json};

use crate::fixture::machine::Machine;
use crate::fixture::{Options, Server, checked_json, eventually, fails, succeeds};

pub const SECOND: &str = "-u second -p secret";

/// A server with these settings and a second administrator, and a node.
pub fn site(settings: &str) -> (Server, Machine) {
    let server = Server::start();
    set_second_password(&server, &["--create", "--role", "administrator"], "secret\n");
    let server = server.restart();
    server.git().clone_of("global").push_file("ecconfigd.conf", format!("{settings}\n"));
    let node = Machine::of(&server);
    (server, node)
}

fn set_second_password(server: &Server, options: &[&str], password: &str) {
    succeeds(server.ecconfigd(&[&["passwd", "--force"], options, &["second"]].concat(), password));
}

#[track_caller]
fn name_in(printed: &str) -> String {
    printed.split_once("Scheduled change ").expect(printed).1[..7].to_owned()
}

/// Schedules a new file for tomorrow, and returns the name of the change.
#[track_caller]
fn schedule(node: &Machine, options: &str, file: &str) -> String {
    node.write(file, "scheduled\n");
    name_in(&node.ok(&format!("commit --add-all --at +24h -m {file} {options}")))
}

/// Restarts the server with a scheduler that is this many minutes ahead.
fn restart_later(mut server: Server, minutes: u64) -> Server {
    server.stop();
    let variable = "ECCONFIGD_TEST_SCHEDULE_HEAD_START_MS".to_owned();
    let environment = vec![(variable, (minutes * 60_000).to_string())];
    server.start_again(Options { environment, ..Options::default() })
}

fn list(server: &Server) -> Vec<Value> {
    let listed = serde_json::to_string(&server.scheduled()).unwrap();
    checked_json("eccfg proposals", &listed).as_array().unwrap().clone()
}

fn wait_until_none_is_pending(server: &Server) {
    let is_cancelled = |change: &Value| change["schedule"]["cancelled"].is_object();
    eventually("no change is pending", || list(server).iter().all(is_cancelled));
}

#[track_caller]
fn assert_cancelled(server: &Server, name: &str, reason: &str) {
    let change = list(server).into_iter().find(|change| change["name"] == name).expect(reason);
    let actual = change["schedule"]["cancelled"]["reason"].as_str().unwrap();
    assert!(actual.contains(reason), "{actual}");
}

#[test]
fn due_changes_are_deployed_or_cancelled_with_a_reason() {
    let receiver = "mail { to = ( \"postmaster@example.com\" ) server = \"127.0.0.1:1\" \
                    events = ( schedule_cancelled change_warning ) }";
    let (server, node) = site(receiver);
    node.write("global/joint.txt", "scheduled\n");
    let joint = schedule(&node, "--now", "joint.txt");
    node.assert_clean();
    let conflict = schedule(&node, "", "conflict.txt");
    node.write("missed.txt", "scheduled\n");
    let missed = name_in(&node.ok("commit --add-all --at +23h -m missed.txt"));
    let unwanted = schedule(&node, "", "unwanted.txt");
    let locked = schedule(&node, "", "locked.txt");
    let reset = schedule(&node, SECOND, "reset.txt");
    let request = json!({ "name": "ci", "subclusters": ["default"] });
    let token = server.curl("/tokens").json("POST", request).json();
    let url = format!("https://ci:{}@{}/config", token["token"].as_str().unwrap(), server.address);
    let clone = server.git().at(url).clone_of("default");
    clone.write("token.txt", "scheduled\n");
    clone.commit("By a token");

    // git gets a hint that works, and cannot touch a schedule.
    let at = format!("at={}", format_utc("%FT%TZ", unix_now() + 24 * 3600));
    let printed = fails(clone.git(&["push", "-o", &at]));
    let hinted = printed.split_once("run `git ").unwrap().1.split('`').next().unwrap();
    let pushed = clone.git(&Vec::from_iter(hinted.split(' ')));
    let revoked = name_in(&String::from_utf8_lossy(&pushed.stderr));
    clone.write("token.txt", "altered\n");
    clone.commit("Altered");
    let branch = format!("refs/heads/proposals/{revoked}");
    for (option, refspec, expected) in [
        ("now", format!("HEAD:{branch}"), "cannot be updated or deleted"),
        ("now", format!(":{branch}"), "cannot be updated or deleted"),
        (&at, format!("HEAD:{branch}"), "one new branch"),
        ("now", format!("HEAD:refs/heads/cancelled/{revoked}"), "is reserved"),
        ("at=02:00", format!("HEAD:{branch}2"), "with an offset"),
        ("at=2001-01-01T00:00:00Z", format!("HEAD:{branch}2"), "in the past"),
    ] {
        let printed = fails(clone.git(&["push", "-o", option, "origin", &refspec]));
        assert!(printed.contains(expected), "{printed}");
    }
    assert!(node.fails(2, "commit --at '2001-01-01 02:00'").contains("in the past"));
    assert!(
        node.ok(&format!("scheduled cancel {unwanted} --reason 'Not needed'"))
            .starts_with("Cancelled")
    );
    assert!(node.ok("changes").contains("scheduled for"));
    assert_eq!(node.ok("proposals"), "No proposals are awaiting approval.\n");
    assert_eq!(server.revision("default"), 1);

    node.write("conflict.txt", "other\n");
    let warning = node.warns("commit --add-all -m Other");
    assert!(warning.contains(&format!("scheduled change {conflict} is out of date")), "{warning}");
    let notified = |server: &Server, text: &str| {
        eventually(text, || server.curl("/console/notifications").send().text().contains(text));
    };
    notified(&server, &format!("Change {conflict} for default by admin is blocked"));
    assert!(node.ok("scheduled").contains(&format!("{conflict}  default         blocked")));
    let rules = format!("{receiver}\nwriters \"locked.txt\" {{ accounts = ( second ) }}\n");
    server.git().clone_of("global").push_file("ecconfigd.conf", rules);
    assert_eq!(
        server
            .curl(&format!("/tokens/{}", token["id"].as_str().unwrap()))
            .args(["-X", "DELETE"])
            .send()
            .status,
        200
    );
    set_second_password(&server, &[], "other\n");
    let server = restart_later(server, 24 * 60);
    wait_until_none_is_pending(&server);
    assert_cancelled(&server, &conflict, "conflict.txt has changed");
    assert_cancelled(&server, &missed, "within 15 minutes");
    assert_cancelled(&server, &unwanted, "requested by admin: Not needed");
    assert_cancelled(&server, &locked, "admin is not allowed to change locked.txt");
    assert_cancelled(&server, &reset, "no longer valid");
    assert_cancelled(&server, &revoked, "no longer valid");
    assert_eq!(server.revision("default"), 3);
    for subcluster in ["default", "global"] {
        assert_eq!(server.bare(subcluster, &["show", "boot:joint.txt"]), "scheduled\n");
    }
    server.wait_for_log("admin skipped the waves");
    for subcluster in ["default", "global"] {
        server.wait_for_log(&format!("admin deployed change {joint} to {subcluster}"));
    }
    server.wait_for_log(&format!("cancelled scheduled change {missed} for default"));
    notified(&server, "was cancelled: scheduled change");
    let shown = server.curl(&format!("/subclusters/default/proposals/{missed}")).send().json();
    assert!(shown["patch"].as_str().unwrap().contains("+scheduled"));
    let node = Machine::of(&server);
    node.ok(&format!("restore -r {missed}"));
    assert_eq!(node.read("missed.txt"), "scheduled\n");
}

#[test]
fn urgent_change_that_is_due_behind_another_is_reported() {
    let receiver = "mail { to = ( \"postmaster@example.com\" ) server = \"127.0.0.1:1\" \
                    events = ( change_warning ) }";
    let server = Server::start();
    let node = Machine::of(&server);
    let settings = format!("{receiver}\nrollout {{ freeze = yes }}\n");
    server.git().clone_of("global").push_file("ecconfigd.conf", settings);
    node.write("urgent.txt", "new\n");
    node.ok("commit --add-all --now --at +60m -m Urgent");
    server.git().clone_of("default").push_file("frozen.txt", "new\n");
    let server = restart_later(server, 61);
    wait_until_none_is_pending(&server);
    assert_eq!(server.revision("default"), 3);
    let notifications = server.curl("/console/notifications").send().text();
    assert!(notifications.contains("has to wait for the freeze of default"), "{notifications}");
}

#[test]
fn change_that_is_due_behind_a_stop_is_reported() {
    let settings = "mail { to = ( \"postmaster@example.com\" ) server = \"127.0.0.1:1\" \
                    events = ( change_warning ) }\nrollout { freeze = yes }\n";
    let server = Server::start();
    let node = Machine::of(&server);
    server.git().clone_of("global").push_file("ecconfigd.conf", settings);
    schedule(&node, "", "due.txt");
    server.git().clone_of("default").push_file("bad.txt", "bad\n");
    node.ok("rollout abort");
    let server = restart_later(server, 24 * 60);
    wait_until_none_is_pending(&server);
    assert_eq!(server.curl("/subclusters/default/rollout").send().json()["state"], "stopped");
    let notifications = server.curl("/console/notifications").send().text();
    assert!(notifications.contains("has to wait for the stop in default"), "{notifications}");
}

#[test]
fn line_is_changed_and_changed_back_while_others_edit_its_file() {
    let server = Server::start();
    let node = Machine::of(&server);
    node.commit_file("relay.txt", "closed\n2\n3\n");
    node.write("relay.txt", "open\n2\n3\n");
    let open = name_in(&node.ok("commit --at +60m -m Open"));
    node.write("relay.txt", "ajar\n2\n3\n");
    let warning = node.warns("commit --quiet --at +63m -m Ajar");
    assert!(warning.contains(&format!("conflicts in relay.txt with change {open}")), "{warning}");
    let after = |options: &str| format!("commit --after {open} {options}");
    assert!(node.fails(1, &after("--at +61m")).contains("nothing would change"));
    assert!(node.fails(1, &after("--at +59m relay.txt")).contains("choose a later time"));
    let ajar = list(&server)[1]["name"].as_str().unwrap().to_owned();
    node.ok(&format!("changes cancel {ajar}"));
    name_in(&node.ok(&after("--at +61m relay.txt")));
    node.assert_clean();
    node.commit_file("relay.txt", "closed\n2\nthree\n");

    let server = restart_later(server, 61);
    wait_until_none_is_pending(&server);
    let content = |revision| server.bare("default", &["show", &format!("{revision}:relay.txt")]);
    assert_eq!([content("boot^"), content("boot")], ["open\n2\nthree\n", "closed\n2\nthree\n"]);
}

#[test]
fn follow_up_does_not_bring_back_what_was_pulled_and_then_reverted() {
    let server = Server::start();
    let node = Machine::of(&server);
    node.commit_file("relay.txt", "closed\n2\n3\n");
    node.write("relay.txt", "open\n2\n3\n");
    let open = name_in(&node.ok("commit --at +60m -m Open"));
    node.commit_file("relay.txt", "closed\n2\nbad\n");
    name_in(&node.ok(&format!("commit --after {open} --at +61m relay.txt")));
    node.ok("undo --yes 3");

    let server = restart_later(server, 61);
    wait_until_none_is_pending(&server);
    assert_eq!(server.bare("default", &["show", "boot:relay.txt"]), "closed\n2\n3\n");
}

#[test]
fn pending_change_neither_vanishes_nor_returns_silently() {
    let mut server = Server::start();
    let node = Machine::of(&server);
    node.commit_file("new.txt", "new\n");
    node.ok("subcluster create west");
    let name = name_in(&node.ok("cherry-pick --yes --at +1h --subcluster west default:2"));
    let backup = server.root.join("backup.tar");
    succeeds(server.ecconfigd(&["backup", backup.to_str().unwrap()], ""));
    let printed = node.fails(1, "subcluster delete --yes west");
    let hint = printed.split_once("run `eccfg ").expect(&printed).1.split('`').next().unwrap();
    node.ok(&format!("{hint} --yes"));
    node.ok("subcluster delete --yes west");

    server.stop();
    std::fs::rename(server.state(""), server.root.join("var/old")).unwrap();
    let restored = server.ecconfigd(&["restore", backup.to_str().unwrap()], "");
    let printed = String::from_utf8_lossy(&restored.stderr);
    assert!(printed.contains(&format!("change {name} to west is scheduled again")), "{printed}");
}

#[test]
fn change_waits_for_its_time_and_needs_its_approvals_by_then() {
    let (server, node) = site("approval { paths = ( \"relay/*\" ) }");
    let commit = |options: &str| format!("commit --add-all -m Relay {options}");
    node.write("relay/unapproved.txt", "new\n");
    let at = format!("--at {}", format_utc("%FT%TZ", unix_now() + 20));
    let unapproved = name_in(&node.fails(11, &commit(&at)));
    node.write("relay/approved.txt", "new\n");
    let approved = name_in(&node.fails(11, &commit(&at)));
    assert!(
        node.fails(1, &node.reviewed(&format!("{SECOND} approve --now {approved}")))
            .contains("only the author")
    );
    let printed = succeeds(node.run(&node.reviewed(&format!("{SECOND} approve {approved}"))));
    assert!(
        printed.contains("Scheduled for: ") && printed.contains("It stays scheduled"),
        "{printed}"
    );
    assert_eq!(server.revision("default"), 1);

    std::thread::sleep(std::time::Duration::from_secs(10));
    wait_until_none_is_pending(&server);
    assert_cancelled(&server, &unapproved, "0 of 1 required approvals");
    assert_eq!(server.bare("default", &["ls-tree", "--name-only", "boot:relay"]), "approved.txt\n");

    // An undo can be scheduled too.
    node.write("free.txt", "new\n");
    node.ok(&commit(""));
    name_in(&node.ok("undo --yes --at +1h 3"));
    assert_eq!(server.revision("default"), 3);
    let server = restart_later(server, 60);
    wait_until_none_is_pending(&server);
    assert!(!server.bare("default", &["ls-tree", "boot"]).contains("free.txt"));
}

#[test]
fn rename_blocks_the_scheduled_removal_of_a_file() {
    let server = Server::start();
    let node = Machine::of(&server);
    node.commit_file("relay.txt", "open\n");
    let name = name_in(&node.ok("undo --yes --at +60m 2"));
    node.ok("mv relay.txt renamed.txt");
    let warning = node.warns("commit --quiet -m Rename");
    assert!(node.ok("changes").contains("blocked"));
    assert!(warning.contains(&format!("blocks waiting change {name}")), "{warning}");

    let server = restart_later(server, 60);
    wait_until_none_is_pending(&server);
    assert_cancelled(&server, &name, "relay.txt has changed");
}

#[test]
fn change_cannot_build_on_one_in_another_repository() {
    let server = Server::start();
    let node = Machine::of(&server);
    let earlier = schedule(&node, "", "global/defined.txt");
    node.write("used.txt", "used\n");
    let printed = node.fails(1, &format!("commit --add-all --at +25h --after {earlier} -m Use"));
    assert!(printed.contains("cannot build on change"), "{printed}");
}

#[test]
fn follow_up_can_remove_a_file_that_the_earlier_change_adds() {
    let server = Server::start();
    let node = Machine::of(&server);
    let earlier = schedule(&node, "", "relay.txt");
    let close = format!("commit --at +25h --after {earlier} relay.txt");
    assert!(node.fails(1, &format!("{close} typo.txt")).contains("typo.txt"));
    let name = name_in(&node.ok(&close));
    assert!(node.ok(&format!("changes {name}")).contains("\n-scheduled\n"));
}

#[test]
fn change_keeps_its_id_after_it_is_committed() {
    for settings in ["rollout { freeze = yes }", "# none"] {
        let server = Server::start();
        let node = Machine::of(&server);
        node.write("due.txt", "due\n");
        let name = name_in(&node.ok("commit --add-all --at +60m -m Due"));
        server
            .git()
            .clone_of("global")
            .push_file("ecconfigd.conf", format!("{settings}\nnodes {{ confirm = 1 }}\n"));
        server.git().clone_of("default").push_file("other.txt", "other\n");
        let server = restart_later(server, 61);
        wait_until_none_is_pending(&server);
        let target = server.curl(&format!("/subclusters/default/undo?id={name}")).send().json();
        assert_eq!(target["undo"]["revision"], 3);
        succeeds(Machine::of(&server).run(&format!("undo --yes {name}")));
        assert_eq!(server.curl("/config/default/boot/due.txt").send().status, 404);
    }
}
