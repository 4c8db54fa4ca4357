//! Rollouts on a site that sets only a short bake time. The search in `ecconfigd_fleet` covers the decisions themselves.

use std::fs;
use std::process::{Child, Stdio};

use nix::sys::signal::Signal;

use crate::fixture::machine::Machine;
use crate::fixture::watch::Watch;
use crate::fixture::{Clone, Options, Server, checked_json, eventually, succeeds, text};

/// Three mail servers without timers. Each records the content of `a.conf` that it loads, rejects the word `bad`, and
/// hangs with the word `fatal`.
struct Site {
    server: Server,
    clone: Clone,
    nodes: Vec<Machine>,
}

impl Site {
    fn new(bake: u32) -> Self {
        let server = Server::with(Options {
            default_plan: true,
            without_validation: true,
            ..Options::default()
        });
        let clone = server.git().clone_of("default");
        clone.push_file("a.conf", "first\n");
        let settings = format!("rollout {{ bake = {bake} }}\nnodes {{ confirm = 30 }}\n");
        server.git().clone_of("global").push_file("ecconfigd.conf", settings);
        let nodes = (1..4).map(|number| Machine::named(&server, &format!("mta{number}"))).collect();
        let site = Self { server, clone, nodes };
        (0..3).for_each(|node| {
            _ = succeeds(site.start(node, "pull --auto").wait_with_output().unwrap())
        });
        site
    }

    fn command(&self, node: usize, line: &str) -> std::process::Command {
        let machine = &self.nodes[node];
        let reload = format!(
            "cd '{}'; cat '{}' >>loaded; if grep -q fatal loaded; then sleep 20; fi; ! tail -n 1 loaded | grep bad",
            machine.root.display(),
            machine.conf.join("a.conf").display(),
        );
        let mut command = machine.eccfg(&[]);
        command.args(shlex::split(line).unwrap()).env("ECCFG_RELOAD", reload);
        command
    }

    fn start(&self, node: usize, line: &str) -> Child {
        self.command(node, line).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    }

    fn watch(&self) -> Vec<Watch<'_>> {
        let watch = |node| Watch::of(&self.nodes[node], &mut self.command(node, "watch --debug"));
        let watches = Vec::from_iter((0..3).map(watch));
        for watch in &watches {
            let log = watch.machine.root.join("watch.err");
            eventually("the watch polls", || fs::read_to_string(&log).unwrap().contains("poll "));
        }
        watches
    }

    /// How many mail servers have ever loaded this content.
    fn count_loads(&self, word: &str) -> usize {
        let loads = |node: &Machine| fs::read_to_string(node.root.join("loaded")).unwrap();
        self.nodes.iter().filter(|node| loads(node).contains(word)).count()
    }

    fn status(&self) -> serde_json::Value {
        checked_json("eccfg rollout status", &self.nodes[0].ok("rollout status --format json"))
    }
}

#[test]
fn good_change_reaches_all_nodes_and_a_bad_one_only_the_first() {
    let site = Site::new(1);
    let _watches = site.watch();
    site.clone.push_file("a.conf", "second\n");
    assert!(site.nodes[0].ok("rollout wait").contains("is complete (3 of 3 nodes)"));

    site.clone.push_file("a.conf", "bad\n");
    assert!(site.nodes[0].fails(1, "rollout wait").contains("stopped in wave 1 of 2"));
    assert_eq!([site.count_loads("second"), site.count_loads("bad")], [3, 1]);
    let refusal = site.nodes[0].fails(1, "rollout retry --accept");
    assert!(refusal.contains("nothing to accept"), "{refusal}");
}

#[test]
fn node_that_goes_silent_in_its_trial_is_not_taken_for_one_that_was_down() {
    let site = Site::new(1);
    let mut watches = site.watch();
    site.clone.push_file("a.conf", "fatal\n");
    eventually("a mail server loads it", || site.count_loads("fatal") == 1);
    watches.iter_mut().for_each(|watch| _ = watch.stop(Signal::SIGKILL));

    // The wave would skip a node that has not fetched the release after 10 seconds.
    let status = site.status();
    let [until, started] =
        [&status["waiting"]["until"], &status["started"]].map(|time| time.as_u64().unwrap());
    assert!(until - started >= 120, "{status}");
}

#[test]
fn second_failure_in_one_update_stops_the_rollout_before_the_revert() {
    let site = Site::new(600);
    site.clone.push_file("a.conf", "leak\n");
    succeeds(site.start(1, "pull --now").wait_with_output().unwrap());
    site.clone.push_file("a.conf", "leak and more\n");
    let settings = "rollout { bake = 600 } nodes { confirm = 2 }";
    site.server.git().clone_of("global").push_file("ecconfigd.conf", settings);

    // Both releases are now unhealthy. After the second, the checks hang, so the update cannot report at its end.
    let health = format!(
        "cd '{}'; if grep -q more loaded && ! tail -n 1 loaded | grep -q more; then kill -STOP $PPID; fi; ! tail -n 1 loaded | grep leak",
        site.nodes[1].root.display()
    );
    let mut pull = site.command(1, "pull --auto");
    let mut pull = Watch::of(&site.nodes[1], pull.env("ECCFG_HEALTH", health));
    eventually("the rollout stops", || site.status()["state"] == "stopped");
    pull.stop(Signal::SIGKILL);
    assert_eq!(site.count_loads("more"), 1);
}

#[test]
fn manual_pulls_each_get_the_change_and_the_first_gives_the_verdict() {
    let site = Site::new(3);
    site.clone.push_file("a.conf", "second\n");
    // With a password, the node still has to ask for its place with its key.
    let pulls = [0, 1, 2].map(|node| site.start(node, "pull --username admin"));
    let printed = pulls.map(|pull| succeeds(pull.wait_with_output().unwrap()));
    let first = printed.iter().filter(|text| text.contains("This node goes first."));
    assert_eq!((first.count(), site.count_loads("second")), (1, 3), "{printed:?}");
}

#[test]
fn manual_pulls_fail_if_the_first_node_does() {
    let site = Site::new(3);
    site.clone.push_file("a.conf", "bad\n");
    let pulls = [0, 1, 2].map(|node| site.start(node, "pull"));
    let outputs = pulls.map(|pull| pull.wait_with_output().unwrap());
    let printed = outputs.each_ref().map(text);
    assert_eq!(
        outputs.iter().filter(|output| output.status.code() == Some(9)).count(),
        1,
        "{printed:?}"
    );
    assert!(printed.iter().all(|text| text.contains("rollout")), "{printed:?}");
    assert_eq!(site.count_loads("bad"), 1);
}

#[test]
fn commit_with_wait_tries_the_change_on_its_own_node() {
    let site = Site::new(1);
    site.nodes[0].ok("nodes hold mta2");
    site.nodes[0].ok("nodes hold mta1");
    site.nodes[2].write("a.conf", "second\n");
    let printed = succeeds(site.start(2, "commit --wait -m Second").wait_with_output().unwrap());
    assert!(printed.contains("is complete (1 of 1 nodes)"), "{printed}");
}

#[test]
fn pause_holds_the_nodes_that_have_not_fetched_an_urgent_change() {
    let site = Site::new(30);
    site.clone.write("a.conf", "second\n");
    site.clone.commit("Second");
    succeeds(site.clone.git(&["push", "-o", "now"]));
    let pull = |node| succeeds(site.start(node, "pull --auto").wait_with_output().unwrap());
    pull(0);
    site.nodes[0].ok("rollout pause");
    (0..3).for_each(|node| _ = pull(node));
    assert_eq!(
        (site.nodes[0].read("a.conf").as_str(), site.count_loads("second")),
        ("second\n", 1)
    );

    site.nodes[0].ok("rollout resume");
    (0..3).for_each(|node| _ = pull(node));
    assert_eq!(site.count_loads("second"), 3);
}

#[test]
fn edited_node_is_skipped_and_named_by_the_wait() {
    let site = Site::new(1);
    let _watches = site.watch();
    site.nodes[0].write("a.conf", "edited\n");
    site.nodes[1].write("a.conf", "edited\n");
    site.clone.push_file("a.conf", "second\n");
    let printed = site.nodes[2].fails(13, "rollout wait");
    assert!(
        printed.contains("not in effect on 2 of 3 nodes") && printed.contains("mta1, mta2"),
        "{printed}"
    );
    assert_eq!(site.count_loads("second"), 1);
}
