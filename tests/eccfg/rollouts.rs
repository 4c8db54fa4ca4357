//! Revisions go out in waves: a good one reaches all nodes, and a bad one the first wave at most.

use std::process::Output;

use crate::fixture::{Clone, Server, eventually, text};
use crate::machine::Machine;

/// A server with two waves, first mta1 and then the others, and three nodes. The mail server of a node refuses a
/// configuration that says `bad`.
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

    /// What each node has.
    fn files(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.read("a.conf").trim().to_owned()).collect()
    }

    fn status(&self) -> String {
        self.nodes[0].run("rollout").stdout.iter().map(|&byte| byte as char).collect()
    }
}

#[test]
fn a_good_revision_reaches_the_others_after_the_first_wave() {
    let site = Site::new("bake = 0");
    site.clone.push_file("a.conf", "second\n");
    assert!(site.server.curl("/config/default/boot/a.conf").send().text() == "second\n");
    // Until the first node has it, the others keep what they have.
    site.pull(1);
    site.pull(2);
    assert_eq!(site.files(), ["first", "first", "first"]);
    eventually("the first node has its turn", || {
        site.pull(0);
        site.files()[0] == "second"
    });
    eventually("the others have theirs", || {
        site.pull_all();
        site.files() == ["second", "second", "second"]
    });
    eventually("it is over", || site.status() == "Revision 3 is for all nodes.\n");
    site.nodes[0].ok("rollout wait --timeout 10");
}

#[test]
fn a_bad_revision_stops_at_the_first_wave() {
    let site = Site::new("bake = 0");
    site.clone.push_file("a.conf", "bad\n");
    eventually("the first node refuses it", || site.pull(0).status.code() == Some(9));
    eventually("it stops", || {
        site.pull_all();
        site.status().contains("has stopped in wave 1 of 2: mta1: the mail server did not confirm")
    });
    assert_eq!(site.files(), ["first", "first", "first"]);
    let told = site.nodes[1].fails(1, "rollout wait");
    assert!(told.contains("has stopped"), "{told}");

    site.clone.push_file("a.conf", "mended\n");
    eventually("the next one reaches all", || {
        site.pull_all();
        site.files() == ["mended", "mended", "mended"]
    });
}

#[test]
fn an_administrator_stops_a_revision_and_its_nodes_go_back() {
    let site = Site::new("bake = 0");
    site.clone.push_file("a.conf", "second\n");
    eventually("the first node has it", || {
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
    assert!(text(&output).contains("was withdrawn"), "{}", text(&output));
    assert_eq!(site.files()[0], "first");
    site.nodes[0].ok("rollout retry");
    eventually("it reaches all the second time", || {
        site.pull_all();
        site.files() == ["second", "second", "second"]
    });
}

#[test]
fn a_withdrawn_revision_is_undone_where_it_was_made_without_coming_back_first() {
    let site = Site::new("bake = 0");
    site.nodes[0].commit_file("a.conf", "bad\n");
    eventually("the node goes back", || {
        let told = text(&site.pull(0));
        assert!(!told.contains("another history"), "{told}");
        site.files()[0] == "first"
    });
    site.nodes[0].ok("rollback --yes 2");
    assert_eq!(site.server.curl("/config/default/boot/a.conf").send().text(), "first\n");
}

#[test]
fn a_new_node_begins_with_what_the_others_run() {
    let site = Site::new("bake = 0");
    site.clone.push_file("a.conf", "second\n");
    let node = Machine::of(&site.server);
    assert_eq!(node.read("a.conf"), "first\n");
}

#[test]
fn what_is_committed_in_the_first_wave_is_tried_there_too() {
    let site = Site::new("bake = 0");
    site.nodes[0].write("a.conf", "bad\n");
    site.nodes[0].ok("commit -m Bad");
    eventually("its mail server refuses it", || site.pull(0).status.code() == Some(7));
    eventually("it stops", || {
        site.pull_all();
        site.status().contains("has stopped in wave 1 of 2: mta1: ")
    });
    assert_eq!(site.files()[1..], ["first", "first"]);
}

#[test]
fn a_mail_server_that_breaks_later_stops_the_revision_as_well() {
    let site = Site::new("bake = 3600");
    site.clone.push_file("a.conf", "second\n");
    eventually("the first node has it", || {
        site.pull(0);
        site.files()[0] == "second"
    });
    site.pull(0);
    assert!(site.status().contains("is in wave 1 of 2"), "{}", site.status());
    site.nodes[0].write_etc("environment", "ECCFG_HEALTH='echo out of memory; false'\n");
    eventually("it stops", || {
        site.pull_all();
        site.status().contains("out of memory")
    });
    assert_eq!(site.files()[1..], ["first", "first"]);
}

#[test]
fn after_a_refusal_it_can_begin_again() {
    let site = Site::new("bake = 0");
    site.clone.push_file("a.conf", "second\n");
    let full = |node: &Machine| {
        let mut pull = node.eccfg(&["pull", "--auto"]);
        pull.env("ECCFG_RELOAD", "grep -q first \"$FILE\"").env("FILE", node.conf.join("a.conf"));
        pull.status().unwrap().code()
    };
    eventually("the first node refuses it", || full(&site.nodes[0]) == Some(9));
    eventually("it stops", || site.status().contains("has stopped"));
    site.nodes[1].ok("rollout retry");
    eventually("it reaches all the second time", || {
        site.pull_all();
        site.files() == ["second", "second", "second"]
    });
}

#[test]
fn who_has_the_password_of_all_nodes_cannot_stop_it() {
    let site = Site::new("bake = 3600");
    site.clone.push_file("a.conf", "second\n");
    eventually("it goes out", || site.status().contains("is in wave 1 of 2"));
    let commit = site.clone.rev("HEAD");
    let report = format!("name=default&node=zzz&commit=&refused={commit}&error=x");
    let question = site.server.curl_as("ecuser", &format!("/subclusters?{report}"));
    assert_eq!(question.method("POST").status, 200);
    eventually("the first node has it", || {
        site.pull(0);
        site.files()[0] == "second"
    });
    assert!(site.status().contains("is in wave 1 of 2"), "{}", site.status());
}

#[test]
fn a_node_that_is_held_takes_nothing_and_is_not_waited_for() {
    let site = Site::new("bake = 0");
    assert!(site.nodes[1].ok("nodes hold mta3").contains("mta3 keeps what it has"));
    site.clone.push_file("a.conf", "second\n");
    eventually("the others have it, and it is over", || {
        site.pull_all();
        site.status() == "Revision 3 is for all nodes.\n"
    });
    assert_eq!(site.files(), ["second", "second", "first"]);
    let listed = site.nodes[1].ok("nodes default");
    assert!(listed.lines().last().unwrap().ends_with("  held"), "{listed}");
    assert!(site.nodes[1].ok("nodes wait").contains("All 2 nodes"), "it is not waited for");
    site.nodes[1].ok("nodes unhold mta3");
    site.pull(2);
    assert_eq!(site.files()[2], "second");
    site.nodes[1].ok("nodes hold mta3");
    site.nodes[1].ok("nodes forget mta3");
    site.pull(2);
    assert!(!site.nodes[1].run("nodes default").stdout.ends_with(b"held\n"), "it is another one");
    assert!(site.nodes[1].fails(1, "nodes hold mta9").contains("no node mta9 has asked yet"));
}

#[test]
fn a_mail_server_that_was_down_before_says_nothing_of_a_revision() {
    let site = Site::new("bake = 0");
    site.clone.push_file("a.conf", "second\n");
    let told = |status: Option<i32>| assert_eq!(status, Some(7), "the mail server did not reload");
    eventually("it is the turn of mta1", || {
        let output = site.nodes[0].pull_while_down("false");
        let is_there = site.files()[0] == "second";
        is_there.then(|| told(output.status.code())).is_some()
    });
    site.nodes[0].pull_while_down("false");
    assert!(site.status().contains("is in wave 1 of 2"), "{}", site.status());
    eventually("it goes on when the mail server is back", || {
        site.pull_all();
        site.files() == ["second"; 3]
    });
}

#[test]
fn nothing_goes_out_while_it_is_frozen() {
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
fn who_is_in_a_hurry_skips_the_waves() {
    let site = Site::new("bake = 0");
    site.nodes[2].write("a.conf", "urgent\n");
    site.nodes[2].ok("commit --now -m Urgent");
    site.pull_all();
    assert_eq!(site.files(), ["urgent", "urgent", "urgent"]);

    site.nodes[2].write("a.conf", "mine\n");
    site.nodes[2].ok("commit -m Mine");
    site.pull(2);
    assert_eq!(site.files()[2], "mine", "who commits has it first");
    let mut pull = site.nodes[1].eccfg(&["pull", "--now"]);
    assert!(pull.env("ECCFG_RELOAD", "true").status().unwrap().success());
    assert_eq!(site.files()[1], "mine");
}

#[test]
fn a_commit_has_waves_of_its_own_where_the_settings_have_none() {
    let site = Site::with_settings("");
    site.nodes[2].write("a.conf", "second\n");
    let told = site.nodes[2].fails(1, "commit --waves canery -m Second");
    assert!(told.contains("the wave \"canery\" is neither a share"), "{told}");
    assert!(site.nodes[2].fails(1, "commit --bake 5 -m Second").contains("has no waves"));
    site.nodes[2].ok("commit --waves canary,100% --bake 3600 -m Second");
    eventually("the first wave has it", || {
        site.pull_all();
        site.files()[0] == "second"
    });
    site.pull_all();
    assert_eq!(site.files()[1], "first");
    let listed = site.nodes[0].fails(1, "nodes default");
    assert!(listed.contains("  canary  ok\n") && listed.contains("  pending\n"), "{listed}");
    site.server.wait_for_log("gave a revision of default waves of its own");
    site.nodes[2].commit_file("a.conf", "third\n");
    eventually("the next one has none", || site.status().contains("there are no waves"));
    site.pull_all();
    assert_eq!(site.files(), ["third"; 3]);
}

#[test]
fn a_push_says_how_long_its_waves_are_watched() {
    let site = Site::new("bake = 3600");
    site.clone.write("a.conf", "second\n");
    site.clone.commit("Second");
    assert!(site.clone.git(&["push", "-o", "bake=0"]).status.success());
    eventually("all nodes have it", || {
        site.pull_all();
        site.files() == ["second"; 3]
    });
}

#[test]
fn a_script_waits_for_its_own_revision_whatever_becomes_of_others() {
    let site = Site::new("bake = 3600");
    site.clone.push_file("a.conf", "second\n");
    eventually("it goes out", || site.status().contains("is in wave 1 of 2"));
    let (code, shown) = site.nodes[0].answers("rollout wait 3 --timeout 1", &[]);
    assert!(code == Some(1) && shown.contains("the time is over"), "{shown}");
    site.nodes[0].ok("rollout abort");
    assert_eq!(site.nodes[0].ok("rollout wait r2"), "Revision 2 is for all nodes.\n");
    assert!(site.nodes[0].fails(1, "rollout wait 4").contains("there is no revision 4"));
    let frozen = "validation { errors = off }\nrollout \"default\" { freeze = yes }\n";
    site.server.git().clone_of("global").push_file("ecconfigd.conf", frozen);
    site.clone.push_file("a.conf", "third\n");
    assert_eq!(site.status(), "Revision 4 is about to go out.\n");
}

#[test]
fn a_node_that_follows_a_restored_history_waits_for_its_turn_there_too() {
    let site = Site::with_settings("");
    site.clone.push_file("a.conf", "lost\n");
    site.pull_all();
    site.clone.git(&["reset", "--hard", "HEAD~"]);
    site.server.bare("default", &["update-ref", "refs/heads/boot", &site.clone.rev("HEAD")]);
    site.server.signal(nix::sys::signal::Signal::SIGHUP);
    eventually("the server has gone back", || site.status().starts_with("Revision 2 "));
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
    server.wait_for_log("revision 3 of default goes out");
    // The leader looks at all subclusters in turn, so it has decided about this one by then.
    server.git().clone_of("global").push_file("b.conf", "b\n");
    server.wait_for_log("revision 3 of global goes out");
    assert_eq!(server.curl("/subclusters/default/rollout").send().json()["state"], "running");
}

#[test]
fn an_error_in_the_settings_does_not_end_a_freeze() {
    let site = Site::with_settings("rollout \"default\" { freeze = yes }");
    site.clone.push_file("a.conf", "second\n");
    let global = site.server.git().clone_of("global");
    global.write("ecconfigd.conf", global.read("ecconfigd.conf") + "metrics { alow = ( ) }\n");
    site.server.commit_by_hand("global", &global);
    site.clone.push_file("a.conf", "third\n");
    site.pull_all();
    assert_eq!(site.files(), ["first"; 3]);
}
