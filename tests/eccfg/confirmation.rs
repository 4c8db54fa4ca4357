//! The mail server must reload a new revision and stay healthy. Otherwise the node reverts by itself.
//!
//! `ECCONFIGD_TEST_ROUNDS` sets how many times a pull is killed at a random moment, and `ECCONFIGD_TEST_SEED` the
//! seed.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::{Command, Output};
use std::thread;
use std::time::Duration;

use crate::fixture::machine::{HealthyPeer, Machine};
use crate::fixture::watch::Watch;
use crate::fixture::{Clone, Random, Server, eventually, rounds, text};
use crate::merge_like_git::random::RandomChoice;
use crate::update_stages::{UpdateStage, WatchedProcess, without_timeout};

/// A node with a fake mail server. A reload copies `default/a.conf` out of the working copy, and fails if the file
/// contains `refused`. The health check fails if the copy contains `sick`.
struct Site {
    server: Server,
    clone: Clone,
    machine: Machine,
    /// The configuration that the mail server is running.
    runs: PathBuf,
}

impl Site {
    /// The mail server has this many seconds to become healthy.
    fn new(seconds: u8) -> Self {
        let server = Server::start();
        let settings = format!("nodes {{ confirm = {seconds} }}\nrollout {{ bake = 0 }}\n");
        server.git().clone_of("global").push_file("ecconfigd.conf", settings);
        let clone = server.git().clone_of("default");
        clone.push_file("default/a.conf", "first\n");
        let machine = Machine::of(&server);
        machine.store_password(&server);
        let runs = machine.root.join("runs");
        let site = Self { server, clone, machine, runs };
        assert!(site.reload().status().unwrap().success());
        site.healthy_if("! grep -q sick $runs");
        assert!(site.pull("").status.success());
        site
    }

    fn script(&self, script: &str) -> String {
        let conf = self.machine.conf.join("default/a.conf");
        format!("conf='{}'; runs='{}'; {script}", conf.display(), self.runs.display())
    }

    fn reload_command(&self) -> String {
        self.script("grep -q refused $conf && echo 'Reconfigure failed: line 1' || cp $conf $runs")
    }

    fn reload(&self) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", &self.reload_command()]);
        command
    }

    fn healthy_if(&self, script: &str) {
        let script = self.script(script);
        let quoted = shlex::try_quote(&script).unwrap();
        self.machine.write_etc("environment", &format!("ECCFG_HEALTH={quoted}\n"));
    }

    fn pull(&self, options: &str) -> Output {
        let line: Vec<&str> = "pull".split(' ').chain(options.split_whitespace()).collect();
        self.machine.eccfg(&line).env("ECCFG_RELOAD", self.reload_command()).output().unwrap()
    }

    /// The file on disk, which must match the running configuration.
    #[track_caller]
    fn live(&self) -> String {
        let live = self.machine.read("default/a.conf");
        assert_eq!(fs::read_to_string(&self.runs).unwrap(), live);
        live
    }
}

#[test]
fn revision_that_fails_to_load_is_reverted_and_not_retried() {
    let site = Site::new(60);
    let peer = HealthyPeer::of(&site.server);
    site.machine.write("default/mine", "mine\n");
    for (path, other) in [("default/a.conf", "1"), ("default/b.conf", "2")] {
        site.clone.write(path, other);
        site.clone.push_file("default/a.conf", format!("refused {other}\n"));
        let output = site.pull("");
        let printed = text(&output);
        assert_eq!(output.status.code(), Some(9), "{printed}");
        assert!(printed.contains("failed to load on this node"), "{printed}");
        assert!(printed.contains("Reconfigure failed: line 1"), "{printed}");
        assert_eq!(site.live(), "first\n");
        site.machine.assert_no_leftovers();
        let listed = site.machine.fails(1, "nodes default");
        assert!(listed.contains("failed to load"), "{listed}");
        assert!(listed.contains("Reconfigure failed"), "{listed}");
        let again = site.pull("--auto");
        assert_eq!(
            (again.status.code(), text(&again)),
            (Some(0), String::new()),
            "the timer does not repeat the error"
        );
        assert_eq!(site.pull("").status.code(), Some(9), "a manual pull repeats the error");
        assert_eq!(site.pull("--retry").status.code(), Some(9));
        site.clone.push_file("default/a.conf", "first\n");
        assert_eq!(site.pull("--auto").status.code(), Some(0));
    }
    assert_eq!(site.machine.read("default/mine"), "mine\n");
    peer.pull();
    site.machine.ok("nodes default");
}

#[test]
fn revision_is_reverted_if_the_mail_server_is_not_healthy_in_time() {
    let site = Site::new(1);
    let _peer = HealthyPeer::of(&site.server);
    for (health, reason) in [
        ("if grep sick $runs; then exit 3; fi", "sick"),
        ("if grep -q sick $runs; then sleep 50; fi", "timed out after 1 s"),
    ] {
        site.healthy_if(health);
        site.clone.push_file("default/a.conf", format!("sick {reason}\n"));
        let output = site.pull("");
        let printed = text(&output);
        assert_eq!(output.status.code(), Some(9), "{printed}");
        assert!(printed.contains("failed its health check on this node"), "{printed}");
        assert!(printed.contains(reason), "{printed}");
        assert_eq!(site.live(), "first\n");
    }
}

#[test]
fn undo_or_abort_ends_the_wait_for_a_healthy_mail_server() {
    for (update, when_sick, end) in [
        (&["watch"][..], "exit 1", "undo --yes"),
        (&["pull", "--auto"], "sleep 600", "rollout abort"),
    ] {
        let site = Site::new(255);
        let administrator = Machine::named(&site.server, "desk");
        site.healthy_if(&format!("if grep -q sick $runs; then {when_sick}; fi"));
        site.clone.push_file("default/a.conf", "sick\n");
        let mut agent = site.machine.eccfg(update);
        let _agent = Watch::of(&site.machine, agent.env("ECCFG_RELOAD", site.reload_command()));
        let runs = |content: &str| fs::read_to_string(&site.runs).unwrap() == content;
        eventually("the mail server loads the change", || runs("sick\n"));

        administrator.ok(end);

        eventually("the mail server has its files again", || runs("first\n"));
    }
}

#[test]
fn a_node_that_rejected_the_newest_revision_still_reports_its_health() {
    let site = Site::new(60);
    let _peer = HealthyPeer::of(&site.server);
    site.clone.push_file("default/a.conf", "refused\n");
    assert_eq!(site.pull("").status.code(), Some(9));
    for (health, is_running) in [("true", true), ("false", false), ("true", true)] {
        site.healthy_if(health);
        assert!(site.pull("--auto").status.success());
        let nodes = site.server.curl("/nodes?subcluster=default").send().json();
        assert_eq!(nodes[0]["running"], is_running, "{health}: {nodes}");
    }
}

#[test]
fn slow_mail_server_gets_time_to_become_healthy() {
    let site = Site::new(60);
    site.healthy_if("grep -q first $runs || if mkdir $runs.1 || mkdir $runs.2; then false; fi");
    site.clone.push_file("default/a.conf", "second\n");
    let output = site.pull("");
    assert!(output.status.success(), "{}", text(&output));
    assert!(text(&output).contains("Waiting up to 60 s"), "{}", text(&output));
    assert_eq!(site.live(), "second\n");
    site.machine.assert_clean();
}

#[test]
fn already_unhealthy_mail_server_does_not_reject_the_new_files() {
    let site = Site::new(1);
    site.healthy_if("echo is down; false");
    site.clone.push_file("default/a.conf", "second\n");
    let output = site.pull("");
    assert_eq!(output.status.code(), Some(7), "{}", text(&output));

    site.healthy_if("true");
    assert!(site.pull("--auto").status.success());
    assert_eq!(site.live(), "second\n");
}

#[test]
fn killed_trial_is_reverted_by_the_next_pull_without_a_server() {
    let mut site = Site::new(2);
    let marker = site.machine.root.join("health-checked");
    site.healthy_if(&format!("! grep -q sick $runs || {{ touch '{}'; false; }}", marker.display()));
    site.clone.push_file("default/a.conf", "sick\n");
    let mut pull = without_timeout(&site.machine, &["pull"]);
    let mut pull = pull.env("ECCFG_RELOAD", site.reload_command()).spawn().unwrap();
    eventually("the health check runs", || marker.exists());
    assert_eq!(site.live(), "sick\n");
    pull.kill().unwrap();
    pull.wait().unwrap();
    assert!(site.server.stop().success());
    let output = site.pull("--auto");
    assert_eq!(output.status.code(), Some(4), "{}", text(&output));
    assert_eq!(site.live(), "first\n");
    site.machine.assert_no_leftovers();
}

#[test]
fn node_and_mail_server_agree_after_a_kill_at_any_step() {
    let site = Site::new(1);
    let peer = HealthyPeer::of(&site.server);
    let mut kills = 0;
    for verdict in ["healthy", "refused"] {
        for step in 1.. {
            let old = site.live();
            let new = format!("{verdict} {step}\n");
            // Every other round swaps the whole tree instead of a single file.
            if step % 2 == 0 {
                site.clone.write("default/b.conf", &new);
            }
            site.clone.push_file("default/a.conf", &new);
            peer.pull();
            let reload = site.reload_command();
            let mut pull =
                WatchedProcess::begin_with(&site.machine, &["pull"], &[("ECCFG_RELOAD", &reload)]);
            let has_exited = !pull.wait_for_changes(step);
            pull.child.kill().unwrap();
            let killed = text(&pull.child.wait_with_output().unwrap());
            // Without a retry, the node would stop trying after three rejected releases.
            let output = site.pull(if verdict == "healthy" { "" } else { "--retry" });
            let expected = if verdict == "healthy" { (Some(0), new) } else { (Some(9), old) };
            let found = (output.status.code(), site.live());
            assert_eq!(found, expected, "{killed}, then {}", text(&output));
            site.machine.assert_no_leftovers();
            if has_exited {
                break;
            }
            kills += 1;
        }
    }
    assert!(kills > 10, "{kills}");
}

#[test]
fn node_and_slow_mail_server_agree_after_kills_at_random_moments() {
    let rounds = rounds(8, 20);
    let mut random = Random::new();
    let site = Site::new(1);
    let peer = HealthyPeer::of(&site.server);
    site.healthy_if("sleep 0.02; ! grep -q sick $runs");
    let reload = format!("sleep 0.03; {}; sleep 0.03", site.reload_command());
    let mut outcomes = BTreeMap::new();
    for round in 0..rounds {
        let old = site.live();
        let verdict = random.pick(&["healthy", "healthy", "refused", "sick"]);
        let new = format!("{verdict} {round}\n");
        if random.happens(0.5) {
            site.clone.write("default/b.conf", &new);
        }
        site.clone.push_file("default/a.conf", &new);
        peer.pull();
        let variables = [("ECCFG_RELOAD", &reload)];
        let mut pull = WatchedProcess::begin_with(&site.machine, &["pull"], &variables);
        pull.wait_for(UpdateStage::Building);
        // The moment must be random, so there is no condition to wait for.
        thread::sleep(Duration::from_millis(random.below(250) as u64));
        let has_exited = pull.child.try_wait().unwrap().is_some();
        pull.child.kill().unwrap();
        pull.child.wait().unwrap();
        let is_live = site.machine.read("default/a.conf") == new;
        *outcomes.entry((*verdict, has_exited, is_live)).or_insert(0) += 1;
        let output = site.pull("--retry");
        let expected = if *verdict == "healthy" { (Some(0), new) } else { (Some(9), old) };
        assert_eq!((output.status.code(), site.live()), expected, "{}", text(&output));
        site.machine.assert_no_leftovers();
    }
    println!("{rounds} kills; (verdict, finished, new file was live): {outcomes:?}");
}

#[test]
fn change_that_arrives_during_a_start_gets_a_trial_afterward() {
    let site = Site::new(3);
    site.healthy_if("! mkdir $runs.started && ! grep -q sick $runs");
    site.clone.push_file("default/a.conf", "sick\n");

    assert_eq!(site.pull("--auto").status.code(), Some(9));
    assert_eq!(site.live(), "first\n");
}
