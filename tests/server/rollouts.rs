//! Rollouts over HTTP and plain git: assignments, commands, and the notices after a push.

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
    let heads = server.curl(&format!("{POLL}&rollouts={node}&consistent")).send().json();
    let assignment = heads[0]["assignment"].clone();
    assert_eq!(heads[0]["commit"], assignment["release"]["own"]["commit"]);
    assert_eq!(heads[1]["commit"], assignment["release"]["global"]["commit"]);
    assert!(heads[1]["assignment"].is_null());
    assignment
}

fn id(release: &Value) -> Value {
    json!({ "own": release["own"]["commit"], "global": release["global"]["commit"] })
}

/// Reports that a node runs the stable release.
fn report(server: &Server, node: &str) {
    report_of(server, node, "stable").send(server);
}

/// Reports that a node has rejected the release that it is assigned.
fn reject(server: &Server, node: &str) {
    report_of(server, node, "stable").with("agent.handled.obstacle", "rejected").send(server);
}

/// The report of a node that has been healthy for the bake time. `runs` names a release in its assignment.
fn report_of(server: &Server, node: &str, runs: &str) -> Report {
    let assigned = assignment(server, node);
    let current = id(&assigned[runs]);
    let handled = json!({
        "epoch": assigned["epoch"], "generation": assigned["generation"],
        "retries": assigned["retries"].as_u64().unwrap_or(0), "release": id(&assigned["release"]),
    });
    let agent = json!({
        "handled": handled, "checked_out": current, "loaded": current, "health": "healthy",
        "healthy_for": assigned["bake"], "stable_works": true, "has_mail_server": true, "updates": "watch",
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
    ["mta1", "mta2"].into_iter().for_each(|node| report(&server, node));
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
        report(&server, "mta1");
        let stable = server.revision(name);
        push(&server.git().clone_of(name), "a.conf", "a\n", &[]);
        if is_stopped {
            reject(&server, "mta1");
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
    report(&server, "mta1");
    global.push_file("a.conf", "a\n");
    report_of(&server, "mta1", "release").send(&server);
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
    expect(push(&clone, "a.conf", "b\n", &[]), &["is paused by admin", "it follows revision 2"]);

    let changed = command("promote", &first);
    assert_eq!(changed.status, 409);
    expect(String::from_utf8(changed.body).unwrap(), &[r#""code":"rollout-changed""#]);
    let resumed = command("resume", &first).json();
    assert_eq!((&resumed["state"], &resumed["revision"]), (&json!("running"), &json!(3)));
    let aborted = command("abort", &resumed["release"]).json();
    assert_eq!(aborted["state"], "stopped");
    let printed = push(&clone, "b.conf", "b\n", &["-o", "now"]);
    expect(printed, &["is held back", "aborted by admin", "eccfg rollout retry"]);
    let withdrawn = &assignment(&server, "mta1")["withdrawn"]["own"];
    assert_eq!(*withdrawn, json!([{ "first": 2, "last": u32::MAX }]));
    let printed = push(&clone, "a.conf", "c\n", &["-o", "retry"]);
    expect(printed, &["in waves", "this also rolls out revision 4"]);
    assert_eq!(assignment(&server, "mta2")["release"]["own"]["revision"], 1);
    let printed = push(&clone, "c.conf", "c\n", &["-o", "now"]);
    expect(printed, &["this urgent change cannot overtake revision 5", "eccfg rollout promote"]);
    assert_eq!(assignment(&server, "mta2")["release"]["own"]["revision"], 1);
    assert_eq!(command("promote", &status(&server)["release"]).status, 200);
    assert_eq!(assignment(&server, "mta2")["release"]["own"]["revision"], 6);

    let printed = push(&clone, "a.conf", "unconfirmed\n", &[]);
    expect(printed, &["waits for the rollout of revision 6"]);
    let printed = push(&clone, "a.conf", "c\n", &[]);
    assert!(!printed.contains("Rollout:"), "all nodes have these files: {printed}");
    for node in ["mta1", "mta2"] {
        report_of(&server, node, "release").send(&server);
    }
    eventually("the release is stable", || status(&server)["state"] == "complete");
    push(&clone, "a.conf", "d\n", &[]);
    assert!(!push(&clone, "a.conf", "c\n", &[]).contains("Rollout:"));
    let history = server.curl(&format!("{ROLLOUT}/history")).send().text();
    assert_eq!(checked_json("eccfg rollout history", &history)[0]["outcome"], "undone");

    push(&clone, "a.conf", "e\n", &[]);
    push(&clone, "b.conf", "e\n", &[]);
    push(&clone, "a.conf", "c\n", &[]);
    let printed = push(&clone, "c.conf", "e\n", &[]);
    assert!(!printed.contains("rolls out revision 11"), "a push has reverted it: {printed}");
    expect(printed, &["also rolls out revision 12"]);
}

#[test]
fn author_learns_of_a_file_that_the_first_wave_does_not_read() {
    let server = start();
    let clone = server.git().clone_of("default");
    clone.write("mta1/own.conf", "#\n");
    let printed = push(&clone, "mta2/own.conf", "#\n", &[]);
    assert!(
        printed.contains("no node in the first wave of default reads mta2/own.conf"),
        "{printed}"
    );
    assert!(!printed.contains("reads mta1/own.conf"), "{printed}");
}

#[test]
fn node_joins_the_wave_with_a_post_and_a_stop_ends_its_long_poll() {
    let server = start();
    push(&server.git().clone_of("default"), "a.conf", "a\n", &[]);
    let join = || server.curl_as("ecuser", &format!("{POLL}&rollouts=mta2&join"));
    assert_eq!(join().send().json()[0]["revision"], 1);
    assert_eq!(join().method("POST").json()[0]["revision"], 2);
    assert_eq!(
        server.curl(&format!("{POLL}&rollouts=mta2&stable")).send().json()[0]["revision"],
        1
    );

    let report = report_of(&server, "mta2", "release");
    let query = "?name=default&name=global&rollouts=mta2";
    let mut poll = LongPoll::with_report(&server, query, Some(report));
    let abort = json!({ "command": "abort", "release": id(&status(&server)["release"]) });
    assert_eq!(server.curl(ROLLOUT).json("POST", abort).status, 200);
    assert_eq!(poll.response().json()[0]["revision"], 1);
}

#[test]
fn token_cannot_abort_a_shared_rollout_or_read_why_it_stopped_elsewhere() {
    let server = start();
    server.curl("/subclusters/west").method("PUT").json();
    let wanted = json!({ "name": "ci", "subclusters": ["west"] });
    // Without a node, `west` would complete its rollouts at once.
    report_of(&server, "west1", "stable").with("subcluster", "west").send(&server);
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

    reject(&server, "mta1");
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
    reject(&server, "mta1");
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
fn page_of_a_complete_rollout_names_the_failed_nodes() {
    let server = start();
    push(&server.git().clone_of("default"), "a.conf", "a\n", &["-o", "now"]);
    reject(&server, "mta2");
    report_of(&server, "mta1", "release").send(&server);
    eventually("the rollout completes", || status(&server)["state"] == "complete");
    let page = server.curl("/console/rollout?s=default").send().text();
    assert!(page.contains("This revision has failed on"), "{page}");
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
    assert_eq!(before[0]["is_held"], true);
    assert_eq!(before[1]["release"]["own"]["revision"], 1);
    send("west", "DELETE");
    send("west/undelete", "PUT");
    assert_eq!(["held", "other"].map(assigned), before);
    assert_eq!(state()["state"], "stopped");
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
