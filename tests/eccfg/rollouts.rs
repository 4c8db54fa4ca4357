//! Rollouts in waves: a good revision reaches all nodes, and a bad one only the first wave.

use std::process::Output;

use crate::fixture::{Clone, Server, eventually, text};
use crate::machine::Machine;

/// A server with three nodes in two waves: mta1, then the others. Their mail servers reject a configuration that
/// contains `bad`.
struct Site {
    server: Server,
    clone: Clone,
    nodes: Vec<Machine>,
}

impl Site {
    fn new(rollout: &str) -> Self {
        Self::with_settings(&format!("rollout {{ waves = ( \"canary\" ) {rollout} }}"))
    }

    fn with_settings(rollout: &str) -> Self {
        let server = Server::start();
        let settings = format!(
            "validation {{ errors = off warnings = off }}\nnodes {{ confirm = 1 }}\n\
             group \"canary\" {{ nodes = ( \"mta1\" ) }}\n\
             {rollout}\n"
        );
        let clone = server.git().clone_of("default");
        clone.push_file("a.conf", "first\n");
        let nodes: Vec<Machine> = (1..4)
            .map(|number| {
                let node = Machine::new(&server);
                node.bootstrap(&format!("--node-name mta{number}"));
                node
            })
            .collect();
        let global = server.git().clone_of("global");
        global.push_file("ecconfigd.conf", settings);
        let site = Self { server, clone, nodes };
        site.pull_all();
        site
    }

    fn pull(&self, node: usize) -> Output {
        let conf = self.nodes[node].conf.join("a.conf");
        let reload = format!("! grep -q bad '{}'", conf.display());
        self.nodes[node].eccfg(&["pull", "--auto"]).env("ECCFG_RELOAD", reload).output().unwrap()
    }

    fn pull_all(&self) {
        (0..self.nodes.len()).for_each(|node| _ = self.pull(node));
    }

    /// The content of `a.conf` on each node.
    fn files(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.read("a.conf").trim().to_owned()).collect()
    }

    fn status(&self) -> String {
        self.nodes[0].run("rollout").stdout.iter().map(|&byte| byte as char).collect()
    }
}

#[test]
fn good_revision_reaches_remaining_nodes_after_the_first_wave() {
    let site = Site::new("bake = 0");
    site.clone.push_file("a.conf", "second\n");
    assert!(site.server.curl("/config/default/boot/a.conf").send().text() == "second\n");
    // The others wait until the first node has it.
    site.pull(1);
    site.pull(2);
    assert_eq!(site.files(), ["first", "first", "first"]);
    eventually("the first wave updates", || {
        site.pull(0);
        site.files()[0] == "second"
    });
    eventually("the second wave updates", || {
        site.pull_all();
        site.files() == ["second", "second", "second"]
    });
    eventually("the rollout completes", || {
        site.status() == "Rollout of revision 3 is complete (3 of 3 nodes).\n"
    });
    site.nodes[0].ok("rollout wait --timeout 10");
}

#[test]
fn a_bad_revision_stops_at_the_first_wave() {
    let site = Site::new("bake = 0");
    site.clone.push_file("a.conf", "bad\n");
    eventually("the first node rejects it", || site.pull(0).status.code() == Some(9));
    eventually("the rollout stops", || {
        site.pull_all();
        site.status().contains("stopped in wave 1 of 2.\n  mta1: reload failed")
    });
    assert_eq!(site.files(), ["first", "first", "first"]);
    let printed = site.nodes[1].fails(1, "rollout wait");
    assert!(printed.contains("rollout of revision 3 stopped"), "{printed}");

    site.clone.push_file("a.conf", "fixed\n");
    eventually("the fix reaches all nodes", || {
        site.pull_all();
        site.files() == ["fixed", "fixed", "fixed"]
    });
}

#[test]
fn abort_reverts_the_updated_nodes() {
    let site = Site::new("bake = 0");
    site.clone.push_file("a.conf", "second\n");
    eventually("the first node has the revision", || {
        site.nodes[0].run("rollout pause");
        site.pull(0);
        site.files()[0] == "second" || {
            site.nodes[0].run("rollout resume");
            false
        }
    });
    site.nodes[0].run("rollout pause");
    site.nodes[0].ok("rollout abort");
    let output = site.pull(0);
    assert!(text(&output).contains("its rollout was stopped"), "{}", text(&output));
    assert_eq!(site.files()[0], "first");
    site.nodes[0].ok("rollout retry");
    eventually("the retry reaches all nodes", || {
        site.pull_all();
        site.files() == ["second", "second", "second"]
    });
}

#[test]
fn withdrawn_revision_can_be_rolled_back_from_the_node_that_committed_it() {
    let site = Site::new("bake = 0");
    site.nodes[0].commit_file("a.conf", "bad\n");
    eventually("the node reverts", || {
        let printed = text(&site.pull(0));
        assert!(!printed.contains("older or unrelated"), "{printed}");
        site.files()[0] == "first"
    });
    site.nodes[0].ok("rollback --yes 2");
    assert_eq!(site.server.curl("/config/default/boot/a.conf").send().text(), "first\n");
}

#[test]
fn undoing_a_revision_reports_waves_and_freezes() {
    for (command, rollout, expected) in [
        ("rollback --yes 1", "waves = ( \"50%\" )", "in waves. To follow it, run `eccfg rollout`."),
        ("revert-revision --yes 2", "freeze = yes", "Rollouts of default are frozen."),
    ] {
        let server = Server::start();
        let node = Machine::of(&server);
        node.commit_file("a.txt", "new\n");
        let settings = format!("rollout {{ {rollout} }}\n");
        server.git().clone_of("global").push_file("ecconfigd.conf", settings);
        let printed = node.ok(command);
        assert!(printed.contains(expected), "{printed}");
    }
}

#[test]
fn new_node_starts_with_the_stable_revision() {
    let site = Site::new("bake = 0");
    site.clone.push_file("a.conf", "second\n");
    let node = Machine::of(&site.server);
    assert_eq!(node.read("a.conf"), "first\n");
}

#[test]
fn commit_on_a_node_of_the_first_wave_is_tested_there() {
    let site = Site::new("bake = 0");
    site.nodes[0].write("a.conf", "bad\n");
    site.nodes[0].ok("commit -m Bad");
    eventually("its mail server rejects it", || site.pull(0).status.code() == Some(7));
    eventually("the rollout stops", || {
        site.pull_all();
        site.status().contains("stopped in wave 1 of 2.\n  mta1: ")
    });
    assert_eq!(site.files()[1..], ["first", "first"]);
}

#[test]
fn failure_during_the_bake_time_stops_the_rollout() {
    let site = Site::new("bake = 3600");
    site.clone.push_file("a.conf", "second\n");
    eventually("the first node has the revision", || {
        site.pull(0);
        site.files()[0] == "second"
    });
    site.pull(0);
    assert!(site.status().contains("is in wave 1 of 2"), "{}", site.status());
    site.nodes[0].write_etc("environment", "ECCFG_HEALTH='echo out of memory; false'\n");
    eventually("the rollout stops", || {
        site.pull_all();
        site.status().contains("out of memory")
    });
    assert_eq!(site.files()[1..], ["first", "first"]);
}

#[test]
fn stopped_rollout_can_be_retried() {
    let site = Site::new("bake = 0");
    site.clone.push_file("a.conf", "second\n");
    let failing_pull = |node: &Machine| {
        let mut pull = node.eccfg(&["pull", "--auto"]);
        pull.env("ECCFG_RELOAD", "grep -q first \"$FILE\"").env("FILE", node.conf.join("a.conf"));
        pull.output().unwrap()
    };
    let mut printed = String::new();
    eventually("the first node rejects it", || {
        let output = failing_pull(&site.nodes[0]);
        printed = text(&output);
        output.status.code() == Some(9)
    });
    assert!(printed.contains("`eccfg rollout retry --subcluster default`"), "{printed}");
    eventually("the rollout stops", || site.status().contains("stopped in wave"));
    assert!(site.status().ends_with("run `eccfg rollout retry --subcluster default`\n"));
    site.nodes[1].ok("rollout retry --subcluster default");
    eventually("the retry reaches all nodes", || {
        site.pull_all();
        site.files() == ["second", "second", "second"]
    });
}

#[test]
fn report_with_the_shared_password_cannot_stop_a_rollout() {
    let site = Site::new("bake = 3600");
    site.clone.push_file("a.conf", "second\n");
    eventually("the rollout starts", || site.status().contains("is in wave 1 of 2"));
    let commit = site.clone.rev("HEAD");
    let report = format!("name=default&node=zzz&commit=&refused={commit}&error=x");
    let poll = site.server.curl_as("ecuser", &format!("/subclusters?{report}"));
    assert_eq!(poll.method("POST").status, 200);
    eventually("the first node has the revision", || {
        site.pull(0);
        site.files()[0] == "second"
    });
    assert!(site.status().contains("is in wave 1 of 2"), "{}", site.status());
}

#[test]
fn held_node_is_neither_updated_nor_awaited() {
    let site = Site::new("bake = 0");
    assert!(site.nodes[1].ok("nodes hold mta3").contains("Node mta3 is held"));
    site.clone.push_file("a.conf", "second\n");
    eventually("the rollout completes without the held node", || {
        site.pull_all();
        site.status() == "Rollout of revision 3 is complete (2 of 3 nodes updated so far).\n"
    });
    assert_eq!(site.files(), ["second", "second", "first"]);
    let listed = site.nodes[1].ok("nodes default");
    assert!(listed.ends_with("  held\n\n3 nodes: 1 held, 2 ok\n"), "{listed}");
    assert!(site.nodes[1].ok("nodes wait").contains("All 2 nodes"), "the held node is skipped");
    site.nodes[1].ok("nodes unhold mta3");
    site.pull(2);
    assert_eq!(site.files()[2], "second");
    site.nodes[1].ok("nodes hold mta3");
    site.nodes[1].ok("nodes remove mta3");
    site.nodes[2].ok("register");
    site.pull(2);
    assert_eq!(site.nodes[1].node_states("nodes default"), ["ok"; 3], "removal ends the hold");
    assert!(site.nodes[1].fails(1, "nodes hold mta9").contains("unknown node \"mta9\""));
}

#[test]
fn mail_server_that_was_already_down_does_not_stop_a_rollout() {
    let site = Site::new("bake = 0");
    site.clone.push_file("a.conf", "second\n");
    let assert_reload_failed = |status: Option<i32>| assert_eq!(status, Some(7));
    eventually("mta1 updates", || {
        let output = site.nodes[0].pull_while_down("false");
        let is_updated = site.files()[0] == "second";
        is_updated.then(|| assert_reload_failed(output.status.code())).is_some()
    });
    site.nodes[0].pull_while_down("false");
    assert!(site.status().contains("is in wave 1 of 2"), "{}", site.status());
    eventually("the rollout continues when the mail server is back", || {
        site.pull_all();
        site.files() == ["second"; 3]
    });
}

#[test]
fn freeze_blocks_rollouts() {
    let site = Site::new("bake = 0 freeze = yes");
    site.clone.push_file("a.conf", "second\n");
    site.pull_all();
    assert_eq!(site.files(), ["first", "first", "first"]);
    site.nodes[0].write("b.conf", "urgent\n");
    site.nodes[0].ok("commit --add-all --now -m Urgent");
    site.pull_all();
    assert_eq!(site.files(), ["second", "second", "second"]);
}

#[test]
fn now_option_skips_the_waves() {
    let site = Site::new("bake = 0");
    site.nodes[2].write("a.conf", "urgent\n");
    site.nodes[2].ok("commit --now -m Urgent");
    site.pull_all();
    assert_eq!(site.files(), ["urgent", "urgent", "urgent"]);

    site.nodes[2].write("a.conf", "mine\n");
    site.nodes[2].ok("commit -m Mine");
    site.pull(2);
    assert_eq!(site.files()[2], "mine", "the committing node has it first");
    let mut pull = site.nodes[1].eccfg(&["pull", "--now"]);
    assert!(pull.env("ECCFG_RELOAD", "true").status().unwrap().success());
    assert_eq!(site.files()[1], "mine");
}

#[test]
fn commit_can_request_waves_when_the_settings_have_none() {
    let site = Site::with_settings("");
    site.nodes[2].write("a.conf", "second\n");
    let printed = site.nodes[2].fails(1, "commit --waves canery -m Second");
    assert!(printed.contains("invalid wave \"canery\""), "{printed}");
    assert!(site.nodes[2].fails(1, "commit --bake 5 -m Second").contains("requires waves"));
    site.nodes[2].ok("commit --waves canary,100% --bake 3600 -m Second");
    eventually("the first wave has the revision", || {
        site.pull_all();
        site.files()[0] == "second"
    });
    site.pull_all();
    assert_eq!(site.files()[1], "first");
    let listed = site.nodes[0].fails(1, "nodes default");
    assert!(listed.contains("  ok\n") && listed.contains("  pending\n"), "{listed}");
    assert!(site.nodes[0].ok("nodes mta1").contains("\nGroups:       canary\n"));
    site.server.wait_for_log("set custom waves for a revision of default");
    site.nodes[2].commit_file("a.conf", "third\n");
    eventually("the next revision has no waves", || {
        site.status().contains("no waves are configured")
    });
    site.pull_all();
    assert_eq!(site.files(), ["third"; 3]);
}

#[test]
fn push_option_sets_the_bake_time() {
    let site = Site::new("bake = 3600");
    site.clone.write("a.conf", "second\n");
    site.clone.commit("Second");
    assert!(site.clone.git(&["push", "-o", "bake=0"]).status.success());
    eventually("all nodes have the revision", || {
        site.pull_all();
        site.files() == ["second"; 3]
    });
}

#[test]
fn wait_follows_the_named_revision_regardless_of_later_ones() {
    let site = Site::new("bake = 3600");
    site.clone.push_file("a.conf", "second\n");
    eventually("the rollout starts", || site.status().contains("is in wave 1 of 2"));
    let (code, shown) = site.nodes[0].interact("rollout wait 3 --timeout 1", &[]);
    assert!(code == Some(1) && shown.contains("timed out"), "{shown}");
    site.nodes[0].ok("rollout abort");
    assert_eq!(site.nodes[0].ok("rollout wait r2"), "Rollout of revision 2 is complete.\n");
    assert!(
        site.nodes[0].fails(1, "rollout wait 4").contains("revision 4 of default does not exist")
    );
    let frozen = "validation { errors = off }\nrollout \"default\" { freeze = yes }\n";
    site.server.git().clone_of("global").push_file("ecconfigd.conf", frozen);
    site.clone.push_file("a.conf", "third\n");
    assert_eq!(site.status(), "Rollout of revision 4 is pending.\n");
}

#[test]
fn node_that_follows_a_restored_history_still_waits_for_its_wave() {
    let site = Site::with_settings("");
    site.clone.push_file("a.conf", "lost\n");
    site.pull_all();
    site.clone.git(&["reset", "--hard", "HEAD~"]);
    site.server.bare("default", &["update-ref", "refs/heads/boot", &site.clone.rev("HEAD")]);
    site.server.signal(nix::sys::signal::Signal::SIGHUP);
    eventually("the server is back at revision 2", || site.status().starts_with("Revision 2 "));
    site.clone.push_file("a.conf", "second\n");
    site.clone.write("a.conf", "third\n");
    site.clone.commit("Third");
    assert!(site.clone.git(&["push", "-o", "waves=canary"]).status.success());
    site.pull(1);
    assert_eq!(site.files()[1], "second");
}

#[test]
fn a_server_that_has_lost_all_reports_does_not_skip_the_waves() {
    let Site { mut server, .. } = Site::new("bake = 0");
    server.kill();
    let _ = std::fs::remove_file(server.state("nodes"));
    let server = server.start_again(crate::fixture::Options::default());
    server.git().clone_of("default").push_file("a.conf", "bad\n");
    server.wait_for_log("started rollout of revision 3 of default");
    // The leader handles the subclusters in sequence, so it has decided on this one by then.
    server.git().clone_of("global").push_file("b.conf", "b\n");
    server.wait_for_log("started rollout of revision 3 of global");
    assert_eq!(server.curl("/subclusters/default/rollout").send().json()["state"], "running");
}

#[test]
fn an_error_in_the_settings_does_not_end_a_freeze() {
    let site = Site::with_settings("rollout \"default\" { freeze = yes }");
    site.clone.push_file("a.conf", "second\n");
    let global = site.server.git().clone_of("global");
    global.write("ecconfigd.conf", global.read("ecconfigd.conf") + "metrics { alow = ( ) }\n");
    site.server.commit_unchecked("global", &global);
    site.clone.push_file("a.conf", "third\n");
    site.pull_all();
    assert_eq!(site.files(), ["first"; 3]);
}
