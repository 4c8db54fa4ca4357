//! Rollouts over HTTP and plain git: assignments, commands, and the notices after a push.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::fixture::secrets::{create_key, encrypt};
use crate::fixture::{Clone, Report, Server, checked_json, eventually, succeeds, text};
use crate::long_poll::LongPoll;
use crate::svn_export::Export;

const ROLLOUT: &str = "/subclusters/default/rollout";
const POLL: &str = "/subclusters?name=default&name=global";

/// Commits a file, and returns what the push printed.
#[track_caller]
fn push(clone: &Clone, path: &str, content: &str, options: &[&str]) -> String {
    clone.write(path, content);
    clone.commit(&format!("Change {path}"));
    let output = clone.git(&[&["push", "origin", "boot"], options].concat());
    let printed = text(&output);
    succeeds(output);
    printed
}

fn assignment(server: &Server, node: &str) -> Value {
    let heads = server.curl(&format!("{POLL}&rollouts={node}&newest=1&consistent")).send().json();
    let assignment = heads[0]["assignment"].clone();
    assert_eq!(heads[0]["commit"], assignment["release"]["own"]["commit"]);
    assert_eq!(heads[1]["commit"], assignment["release"]["global"]["commit"]);
    assert!(heads[1]["assignment"].is_null());
    assignment
}

fn id(release: &Value) -> Value {
    json!({ "own": release["own"]["commit"], "global": release["global"]["commit"] })
}

/// Reports that a node runs the stable release, and possibly that another one has failed.
fn report(server: &Server, node: &str, failed: Option<&Value>) {
    report_of(server, node, "stable", failed).send(server);
}

/// A node's report. `runs` is the path of its current release within its assignment.
fn report_of(server: &Server, node: &str, runs: &str, failed: Option<&Value>) -> Report {
    let assigned = assignment(server, node);
    let current = id(assigned.pointer(&format!("/{runs}")).unwrap());
    let generation = &assigned["generation"];
    let agent = json!({
        "handled": { "epoch": assigned["epoch"], "generation": generation, "release": id(&assigned["release"]) },
        "failed": failed.map(|release| json!({ "release": id(release), "attempt": 0, "generation": generation })),
        "current": current, "loaded": current, "health": "healthy", "has_mail_server": true, "updates": "watch",
    });
    Report::of(node).with("agent", agent)
}

fn status(server: &Server) -> Value {
    checked_json("eccfg rollout status", &server.curl(ROLLOUT).send().text())
}

/// A server with waves, and the nodes mta1, which is the canary, and mta2.
fn start() -> Server {
    let server = Server::start();
    let settings =
        "group \"canary\" { nodes = ( \"mta1\" ) }\nrollout { waves = ( \"canary\" ) }\n";
    let printed = push(&server.git().clone_of("global"), "ecconfigd.conf", settings, &[]);
    assert!(!printed.contains("Rollout:"), "{printed}");
    eventually("rollouts are enabled", || status(&server)["state"] == "complete");
    ["mta1", "mta2"].into_iter().for_each(|node| report(&server, node, None));
    server
}

#[test]
fn subversion_gets_no_revision_that_is_rolling_out_or_stopped() {
    for (name, has_waves, is_stopped) in [
        ("default", true, false),
        ("default", true, true),
        ("global", true, false),
        ("global", true, true),
        ("default", false, false),
    ] {
        let mut server = if has_waves { start() } else { Server::start() };
        report(&server, "mta1", None);
        let stable = server.revision(name);
        push(&server.git().clone_of(name), "a.conf", "a\n", &[]);
        if is_stopped {
            report(&server, "mta1", Some(&assignment(&server, "mta1")["release"]));
            eventually("the rollout stops", || status(&server)["state"] == "stopped");
        }
        server.stop();

        let export = Export::of(&server, &[]);

        let dump = export.dump(name);
        let last = dump.lines().rfind(|line| line.starts_with("Revision-number: "));
        assert_eq!(last.unwrap(), format!("Revision-number: {stable}"));
        let warning = format!("omitted revision {} of subcluster {name}", stable + 1);
        assert!(export.printed.contains(&warning), "{}", export.printed);
    }
}

#[test]
fn export_requires_a_choice_for_a_secret_that_is_still_rolling_out() {
    let mut server = start();
    let recipient = create_key(server.curl("/subclusters/default/secret-keys"), None);
    server.git().clone_of("default").push_file("a.key.age", encrypt(&recipient, "plaintext\n"));
    server.stop();

    let refused = Export::refusal(&server, &[]);
    let dump = Export::of(&server, &["--secrets", "decrypt"]).dump("default");

    assert!(refused.contains("because it has secrets"), "{refused}");
    assert!(!dump.contains("plaintext"), "{dump}");
}

#[test]
fn subversion_gets_nothing_while_subclusters_differ_in_global() {
    let mut server = Server::start();
    server.curl("/subclusters/west").method("PUT");
    let global = server.git().clone_of("global");
    global.push_file("ecconfigd.conf", "rollout \"west\" { freeze = yes }\n");
    report(&server, "mta1", None);
    global.push_file("a.conf", "a\n");
    report_of(&server, "mta1", "release", None).send(&server);
    eventually("default completes", || {
        assignment(&server, "mta1")["stable"]["global"]["revision"] == 3
    });
    server.stop();
    let refused = Export::refusal(&server, &[]);
    assert!(refused.contains("different revisions of global"), "{refused}");
}

#[test]
fn push_tells_its_author_how_the_change_reaches_the_nodes() {
    let server = start();
    let clone = server.git().clone_of("default");
    let command = |command: &str, release: &Value| {
        server.curl(ROLLOUT).json("POST", json!({ "command": command, "release": id(release) }))
    };
    let expect = |printed: String, phrases: &[&str]| {
        assert!(phrases.iter().all(|phrase| printed.contains(phrase)), "{printed}");
    };
    expect(push(&clone, "a.conf", "a\n", &[]), &["Rollout: The change will roll out in waves."]);
    let first = status(&server)["release"].clone();
    assert_eq!(assignment(&server, "mta1")["release"], first);
    assert_eq!(assignment(&server, "mta2")["release"]["own"]["revision"], 1);
    assert_eq!(command("pause", &first).json()["state"], "paused");
    expect(
        push(&clone, "a.conf", "b\n", &[]),
        &["is paused by admin", "also rolls out revision 2"],
    );

    let changed = command("promote", &first);
    assert_eq!(changed.status, 409);
    expect(String::from_utf8(changed.body).unwrap(), &[r#""code":"rollout-changed""#]);
    assert_eq!(command("resume", &status(&server)["release"]).json()["state"], "running");
    let aborted = command("abort", &status(&server)["release"]).json();
    assert_eq!(aborted["state"], "stopped");
    let printed = push(&clone, "b.conf", "b\n", &["-o", "now"]);
    expect(printed, &["is held back", "aborted by admin", "eccfg rollout retry"]);
    assert_eq!(assignment(&server, "mta1")["is_stopped"], true);
    assert!(assignment(&server, "mta1")["newest"].is_null());
    let printed = push(&clone, "a.conf", "c\n", &["-o", "retry"]);
    expect(printed, &["in waves", "this also rolls out revision 4"]);
    assert_eq!(assignment(&server, "mta2")["release"]["own"]["revision"], 1);
    push(&clone, "c.conf", "c\n", &["-o", "now"]);
    assert_eq!(assignment(&server, "mta2")["release"]["own"]["revision"], 1);
    assert_eq!(command("promote", &status(&server)["release"]).status, 200);
    assert_eq!(assignment(&server, "mta2")["release"]["own"]["revision"], 6);

    push(&clone, "a.conf", "unconfirmed\n", &[]);
    let printed = push(&clone, "a.conf", "c\n", &[]);
    assert!(!printed.contains("Rollout:"), "all nodes have these files: {printed}");
    for node in ["mta1", "mta2"] {
        report_of(&server, node, "release", None).send(&server);
    }
    eventually("the release is stable", || status(&server)["state"] == "complete");
    push(&clone, "a.conf", "d\n", &[]);
    expect(push(&clone, "a.conf", "c\n", &[]), &["skips the waves"]);
    let history = server.curl(&format!("{ROLLOUT}/history")).send().text();
    assert_eq!(checked_json("eccfg rollout history", &history)[0]["outcome"], "undo");

    push(&clone, "a.conf", "e\n", &[]);
    push(&clone, "b.conf", "e\n", &[]);
    let printed = push(&clone, "a.conf", "c\n", &[]);
    assert!(!printed.contains("rolls out revision 11"), "the push has undone it: {printed}");
    expect(printed, &["also rolls out revision 12"]);
}

#[test]
fn stop_reaches_idle_nodes_after_those_that_must_revert() {
    let server = start();
    push(&server.git().clone_of("default"), "a.conf", "a\n", &[]);
    let abort = json!({ "command": "abort", "release": id(&status(&server)["release"]) });
    // mta3 has run `eccfg pull --now`.
    let nodes = [("mta2", "stable"), ("mta1", "release"), ("mta3", "newest")];
    let polls = nodes.map(|(node, runs)| {
        let report = report_of(&server, node, runs, None);
        LongPoll::with_report(
            &server,
            &format!("?name=default&name=global&rollouts={node}"),
            Some(report),
        )
    });
    let started = Instant::now();
    assert_eq!(server.curl(ROLLOUT).json("POST", abort).status, 200);
    for mut poll in polls {
        assert!(poll.response().json()[0]["assignment"]["reverted_at"].is_u64());
    }
    assert!(started.elapsed() >= Duration::from_millis(500));
    let log = server.log();
    let was_delayed = |node| log.contains(&format!("delaying the order to revert for {node:?}"));
    assert_eq!(nodes.map(|(node, _)| was_delayed(node)), [true, false, false], "{log}");
}

#[test]
fn token_cannot_abort_a_shared_rollout_or_read_why_it_stopped_elsewhere() {
    let server = start();
    server.curl("/subclusters/west").method("PUT").json();
    let wanted = json!({ "name": "ci", "subclusters": ["west"] });
    let created = server.curl("/tokens").json("POST", wanted).json();
    let token = created["token"].as_str().unwrap();
    let west = server.git().at(format!("https://ci:{token}@{}/config", server.address));
    push(&server.git().clone_of("global"), "a.conf", "a\n", &[]);
    let rollout = || {
        let curl = server.curl_anonymous("/subclusters/west/rollout");
        curl.header(&format!("Authorization: Bearer {token}"))
    };
    let abort = json!({ "command": "abort", "release": id(&rollout().send().json()["release"]) });
    assert_eq!(rollout().json("POST", abort).status, 403);

    report(&server, "mta1", Some(&assignment(&server, "mta1")["release"]));
    eventually("the rollout stops", || status(&server)["state"] == "stopped");
    let printed = push(&west.clone_of("west"), "a.conf", "a\n", &[]);
    assert!(printed.contains("(mta1: failed in subcluster default)"), "{printed}");

    let history = "/subclusters/west/rollout/history";
    let for_admin = server.curl(history).send().json();
    let reason = for_admin[0]["reason"].as_str().unwrap();
    assert!(reason.starts_with("in default: mta1: "), "{reason}");
    let request = server.curl_anonymous(history).header(&format!("Authorization: Bearer {token}"));
    let for_token = request.send().json();
    assert_eq!(for_token[0]["reason"], "in default: nodes failed");
    assert_eq!(for_token[0]["stopped_in"], "default");
}

#[test]
fn node_that_rejects_a_global_revision_is_failed_in_its_own_subcluster() {
    let server = start();
    let global = server.git().clone_of("global");
    assert!(push(&global, "a.conf", "a\n", &[]).contains("will roll out in waves"));
    let candidate = assignment(&server, "mta1")["release"].clone();
    report(&server, "mta1", Some(&candidate));
    eventually("the rollout stops", || status(&server)["state"] == "stopped");
    let nodes = server.curl("/nodes").send().json();
    let states: Vec<&Value> = nodes.as_array().unwrap().iter().map(|node| &node["state"]).collect();
    assert_eq!(states, ["failed", "pending"]);
    assert_eq!(nodes[0]["global"]["rejected"], candidate["global"]["revision"]);
    assert_eq!(nodes[0]["rejected"], Value::Null);
    let metrics = server.curl("/metrics").send().text();
    assert!(metrics.contains("ecconfigd_rollouts{subcluster=\"default\",state=\"stopped\"} 1\n"));
    let page = server.curl("/console/rollout?s=default").send().text();
    assert!(page.contains("1 node failed in wave 1") && page.contains("Retry rollout"), "{page}");
}

#[test]
fn undo_that_brings_the_files_back_is_rejected() {
    let server = start();
    let clone = server.git().clone_of("default");
    clone.push_file("a.conf", "bad\n");
    let abort = json!({ "command": "abort", "release": id(&status(&server)["release"]) });
    assert_eq!(server.curl(ROLLOUT).json("POST", abort).status, 200);
    succeeds(clone.git(&["revert", "--no-edit", "HEAD"]));
    clone.write("a.conf", "bad\n");
    clone.write("note", "note\n");
    clone.commit("Add a note");
    let claim = ["push", "-o", "undo=default:revision=2", "origin"];
    for target in ["HEAD:refs/heads/proposals/note", "boot"] {
        let printed = text(&clone.git(&[&claim[..], &[target]].concat()));
        assert!(printed.contains("does not undo the changes that it names"), "{printed}");
    }
    assert_eq!(assignment(&server, "mta2")["release"]["own"]["revision"], 1);
}

#[test]
fn undeleted_subcluster_keeps_its_stop_and_holds() {
    const WEST: &str = "/subclusters/west/rollout";
    let server = start();
    let send = |path: &str, method| {
        let reply = server.curl(&format!("/subclusters/{path}")).method(method);
        assert!(reply.status < 300, "{reply:?}");
    };
    let state = || server.curl(WEST).send().json();
    let command = |body: Value| assert_eq!(server.curl(WEST).json("POST", body).status, 200);
    let abort = || command(json!({ "command": "abort", "release": id(&state()["release"]) }));
    let assigned = |node: &str| {
        let poll = format!("/subclusters?name=west&rollouts={node}");
        server.curl(&poll).send().json()[0]["assignment"].clone()
    };
    // The freeze keeps the changes from completing in a subcluster without nodes.
    let global = server.git().clone_of("global");
    let waves = global.read("ecconfigd.conf");
    global.push_file("ecconfigd.conf", format!("{waves}rollout \"west\" {{ freeze = yes }}\n"));
    send("west", "PUT");
    let release = id(&assigned("held")["release"]);
    let [own, shared] = ["own", "global"].map(|half| release[half].as_str().unwrap());
    Report::of("held").with("subcluster", "west").running(own, shared).send(&server);
    command(json!({ "command": "hold", "node": "held" }));
    let west = server.git().clone_of("west");
    west.push_file("a.conf", "a\n");
    abort();
    let before = ["held", "other"].map(assigned);
    assert_eq!(before[0]["kind"], "held");
    assert_eq!(before[1]["release"]["own"]["revision"], 1);
    send("west", "DELETE");
    send("west/undelete", "PUT");
    assert_eq!(["held", "other"].map(assigned), before);
    assert_eq!(state()["state"], "stopped");

    // The stop of a change to `global` ends while the subcluster is deleted.
    command(json!({ "command": "retry", "release": id(&state()["release"]) }));
    global.push_file("b.conf", "b\n");
    report(&server, "mta1", Some(&status(&server)["release"]));
    eventually("the change to global stops", || state()["state"] == "stopped");
    send("west", "DELETE");
    succeeds(global.git(&["rm", "b.conf"]));
    global.push_file("ecconfigd.conf", "\n");
    eventually("the stop has ended", || status(&server)["state"] != "stopped");
    send("west/undelete", "PUT");
    assert_eq!(state()["state"], "paused");
    assert_eq!(assigned("other")["release"]["own"]["revision"], 1);
}

#[test]
fn retry_of_an_earlier_stop_is_rejected() {
    let server = start();
    let clone = server.git().clone_of("default");
    push(&clone, "a.conf", "a\n", &[]);
    let release = id(&status(&server)["release"]);
    let aborted =
        server.curl(ROLLOUT).json("POST", json!({ "command": "abort", "release": release })).json();
    let time = aborted["stop"]["time"].as_u64().unwrap();

    let request = json!({ "command": "retry", "release": release, "stop_time": time - 1 });
    assert_eq!(server.curl(ROLLOUT).json("POST", request).status, 409);
}
