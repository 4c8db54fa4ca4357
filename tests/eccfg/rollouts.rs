//! Rollouts from the command line to the nodes. The search in `ecconfigd_fleet` covers the decisions themselves.

use std::process::{Command, Output, Stdio};

use ecconfigd_base::time::{format_utc, unix_now};

use crate::fixture::machine::Machine;
use crate::fixture::page::KillOnDrop;
use crate::fixture::{
    Clone, Options, Server, checked_json, eventually, scratch_dir, succeeds, text,
};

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

    fn without_waves() -> Self {
        Self::with_settings("rollout { bake = 0 }")
    }

    fn with_settings(rollout: &str) -> Self {
        let server = Server::start();
        let settings = format!(
            "nodes {{ confirm = 1 }}\n\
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
        self.nodes[0].ok("rollout")
    }

    /// Commits revision 3, and returns once mta1 has rejected it and the rollout has stopped.
    fn stop(&self) {
        self.clone.push_file("a.conf", "bad\n");
        eventually("the rollout stops", || {
            self.pull(0);
            self.status().contains("stopped")
        });
    }

    /// Runs a command on mta2, while the nodes pull as their timers would.
    fn run_while_pulling(&self, line: &str) -> Output {
        let arguments = shlex::split(line).unwrap();
        let mut command = self.nodes[1].eccfg(&[]);
        command.args(arguments);
        self.output_while_pulling(command)
    }

    fn output_while_pulling(&self, mut command: Command) -> Output {
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        eventually(&format!("{command:?}"), || {
            self.pull_all();
            child.try_wait().unwrap().is_some()
        });
        child.wait_with_output().unwrap()
    }

    /// The runbook's commands that follow `start`.
    fn runbook(&self, start: &str) -> String {
        let (_, runbook) = include_str!("../../docs/rollouts.md").split_once("## Runbook").unwrap();
        let block = runbook.split_once(start).unwrap().1.split("```").nth(1).unwrap();
        block.strip_prefix("sh\n").unwrap().replace(" 14", " 3")
    }

    /// Runs those commands on a node that has never had the stopped revision.
    fn follow_runbook(&self, start: &str) -> String {
        let mut printed = String::new();
        for line in self.runbook(start).lines() {
            let command = line.strip_prefix("eccfg ").unwrap();
            if command.starts_with("undo") {
                let (code, shown) =
                    self.nodes[1].interact(command, &[("Undo these changes? (y/n) ", "y")]);
                assert_eq!(code, Some(0), "{shown}");
                continue;
            }
            let is_wait = command == "rollout wait";
            let output =
                if is_wait { self.run_while_pulling(command) } else { self.nodes[1].run(command) };
            assert_eq!(
                output.status.code(),
                Some(line.contains("status 1").into()),
                "{line}: {}",
                text(&output)
            );
            printed += &text(&output);
        }
        printed
    }
}

#[test]
fn stop_of_own_and_global_changes_ends_with_a_retry_in_global() {
    let site = Site::new("bake = 600");
    let global = site.server.git().clone_of("global");
    succeeds(site.clone.git(&["pull"]));
    site.clone.push_file("new.conf", "# stopped\n");
    global.push_file("shared.conf", "# stopped too\n");
    site.nodes[1].ok("rollout abort");
    let status = site.status();
    assert!(status.contains("run `eccfg undo`"), "{status}");

    global.write("shared.conf", "# fixed\n");
    global.commit("Fix");
    succeeds(global.git(&["push", "-o", "retry"]));
    assert!(!site.status().contains("stopped"), "{}", site.status());
}

#[test]
fn change_to_both_repositories_passes_its_waves() {
    let site = Site::new("bake = 0");
    site.nodes[1].write("a.conf", "second\n");
    site.nodes[1].write("global/b.conf", "second\n");
    site.nodes[1].ok("commit --add-all -m Both");
    site.pull(2);
    assert_eq!(site.files()[2], "first");
    let status = site.status();
    assert!(
        status.starts_with("Rollout of revision 3 with global revision 3 is in wave 1 of 2.\n"),
        "{status}"
    );
    assert!(
        status.contains("Waiting for:  mta1 ") && status.contains("global r3 | admin | Both"),
        "{status}"
    );
    checked_json("eccfg rollout status", &site.nodes[0].ok("rollout status --format json"));
    assert!(site.nodes[0].ok("rollout --subcluster global").contains("\ndefault "));
    let (code, shown) = site.nodes[0].interact("rollout wait --timeout 1", &[]);
    assert!(
        code == Some(1)
            && shown.contains("wave 1 of 2: loaded on 0 of 3 nodes")
            && shown.contains("timed out"),
        "{shown}"
    );
    assert!(site.nodes[0].fails(1, "rollout promote 2").contains("would apply to revision 3"));
    assert!(
        site.nodes[0].fails(1, "rollout wait 4").contains("revision 4 of default does not exist")
    );

    assert!(
        succeeds(site.run_while_pulling("rollout wait")).ends_with("is complete (3 of 3 nodes).\n")
    );
    assert_eq!(site.files(), ["second"; 3]);
    assert_eq!(site.status(), "Rollout of revision 3 is complete (3 of 3 nodes).\n");
    assert!(site.nodes[0].ok("rollout history").lines().nth(1).unwrap().ends_with("  complete"));

    site.nodes[2].ok("undo --yes 3");
    site.pull(0);
    assert!(
        site.files()[0] == "first" && !site.nodes[0].has("global/b.conf"),
        "an undo skips the waves"
    );
}

#[test]
fn stopped_change_holds_back_other_commits_until_it_is_reverted() {
    let site = Site::new("bake = 0");
    site.stop();
    let status = site.follow_runbook("### 1.");
    assert!(status.contains("stopped in wave 1 of 2.\n  mta1: reload failed"), "{status}");
    assert!(status.contains("To undo it, run `eccfg undo 3`."), "{status}");
    assert!(site.follow_runbook("### 2.").contains("mta1"));
    site.nodes[2].write("b.conf", "other\n");
    let printed = site.nodes[2].fails(12, "commit --add-all --wait -m Other");
    assert!(printed.contains("Committed revision 4.\nThe change is held back"), "{printed}");
    let printed = site.nodes[2].fails(1, "rollout wait");
    assert!(
        printed.contains("error: rollout of revision 3 stopped in wave 1 of 2\n  mta1: "),
        "{printed}"
    );
    site.pull(1);
    assert!(site.files()[..2] == ["first"; 2] && !site.nodes[1].has("b.conf"));

    site.follow_runbook("**Undo**");
    assert!(site.files() == ["first"; 3] && site.nodes[0].has("b.conf"));
    assert!(site.nodes[1].fails(1, "rollout wait 3").contains("revision 3 of default was undone"));
    site.nodes[1].ok("rollout wait 4");
}

#[test]
fn changes_lists_what_waits_in_the_subclusters_that_the_caller_may_read() {
    let site = Site::new("bake = 3600");
    let node = &site.nodes[1];
    assert_eq!(node.ok("changes"), "No changes are waiting.\n");
    node.write("a.conf", "password = hidden\n");
    node.write("global/b.txt", "joint\n");
    succeeds(node.run("commit --add-all --yes -m Both"));
    node.ok("rollout abort");
    let clone = site.server.git().clone_of("default");
    clone.push_file("later.txt", "later\n");
    site.server.git().clone_of("global").push_file(
        "ecconfigd.conf",
        "# only the settings\n".to_owned() + &node.read("global/ecconfigd.conf"),
    );
    node.write("night.txt", "scheduled\n");
    node.ok("commit --add-all --at +24h -m Night");

    let listed = checked_json("eccfg changes", &node.ok("changes --format json"));
    let states =
        Vec::from_iter(listed.as_array().unwrap().iter().map(|change| &change["wait"]["state"]));
    assert_eq!(states, ["stopped", "queued", "scheduled"], "{listed}");
    let stopped = &site.server.bare("default", &["rev-parse", "boot^"])[..7];
    let table = node.ok("changes");
    assert!(table.contains(&format!("{stopped}  default+global  stopped")), "{table}");
    assert!(table.contains("waits for the stop in default"), "{table}");
    let shown = node.ok(&format!("changes {stopped}"));
    assert!(
        shown.contains("+++ b/global/b.txt\n") && shown.contains("+password = ********\n"),
        "{shown}"
    );
    let page = site.server.curl("/console/changes").send().text();
    assert!(
        ["Stopped", "Queued", "Scheduled", stopped].iter().all(|text| page.contains(text)),
        "{page}"
    );

    node.ok("subcluster create west");
    let request = serde_json::json!({ "name": "ci", "subclusters": ["west"] });
    let token = site.server.curl("/tokens").json("POST", request).json();
    let header = format!("Authorization: Bearer {}", token["token"].as_str().unwrap());
    let limited = site.server.curl_anonymous("/changes").header(&header).send().json();
    let changes = limited["changes"].as_array().unwrap();
    assert!(
        changes.len() == 1 && changes[0]["subclusters"] == serde_json::json!(["global"]),
        "{limited}"
    );
}

#[test]
fn stopped_change_can_be_fixed() {
    let site = Site::new("bake = 0");
    site.stop();
    let node = &site.nodes[1];
    assert!(node.warns("pull --now").contains("was stopped"));
    assert_eq!(site.files(), ["first"; 3]);

    let home = scratch_dir();
    let server = format!("--fingerprint {} {}", node.fingerprint, node.server);
    let mut directory = home.path().to_owned();
    for line in site.runbook("**Fix**").replace("cfg1.example.com", &server).lines() {
        let words = shlex::split(line).unwrap();
        match words[0].as_str() {
            "cd" => directory.push(&words[1]),
            "$EDITOR" => {
                assert_eq!(std::fs::read(directory.join("a.conf")).unwrap(), b"bad\n");
                std::fs::write(directory.join("a.conf"), "fixed\n").unwrap();
            }
            _ => {
                let mut command = node.eccfg(&[]);
                command
                    .args(&words[1..])
                    .current_dir(&directory)
                    .env("XDG_CONFIG_HOME", home.path());
                succeeds(site.output_while_pulling(command));
            }
        }
    }
    assert_eq!(site.files(), ["fixed"; 3]);
    site.nodes[1].ok("rollout wait 3");
}

#[test]
fn edits_on_the_stable_release_can_replace_the_stopped_change() {
    let site = Site::new("bake = 0");
    site.stop();
    let node = &site.nodes[1];
    node.write("a.conf", "fixed\n");
    let printed = node.fails(1, "commit --yes -m Fix");
    assert!(printed.contains("changes first, run `eccfg undo 3`"), "{printed}");

    node.ok("undo --yes");
    assert!(node.ok("commit -m Fix").contains("Committed revision 5."));
    node.assert_clean();
    succeeds(site.run_while_pulling("rollout wait"));
    assert_eq!(site.files(), ["fixed"; 3]);

    node.ok("undo --yes 5");
    assert_eq!(site.server.bare("default", &["show", "boot:a.conf"]), "first\n");
}

#[test]
fn only_the_option_retry_retries_a_stop() {
    let site = Site::new("bake = 0");
    site.nodes[2].commit_file("a.conf", "second\n");
    site.nodes[1].ok("rollout abort");
    let node = &site.nodes[1];
    node.write("b.txt", "1\n");
    let output = node.run("commit --add-all --yes --quiet --format json -m Other");
    assert!(text(&output).contains("The change is held back"), "{}", text(&output));
    let result: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert!(output.status.code() == Some(12) && result["held_back"] == true, "{result}");

    node.write("c.txt", "1\n");
    let (code, shown) = node.interact("commit --add-all --retry -m Third", &[]);
    assert!(code == Some(0) && shown.contains("also rolls out revision 3 of default"), "{shown}");
    succeeds(site.run_while_pulling("rollout wait"));
    assert_eq!(site.files(), ["second"; 3]);
}

#[test]
fn aborted_change_can_be_retried() {
    let site = Site::new("bake = 0");
    site.nodes[2].commit_file("a.conf", "second\n");
    site.pull(0);
    let printed = text(&site.nodes[1].run("rollout pause 3"));
    assert!(printed.contains("is paused in wave 2 of 2"), "{printed}");
    assert!(printed.contains("updating  2 pending: mta2, mta3\n"), "{printed}");
    site.pull(1);
    assert_eq!(site.files()[1], "first", "the pause holds a node that has not fetched it");
    assert!(site.nodes[1].ok("rollout abort").contains("aborted by admin"));
    site.pull_all();
    assert_eq!(site.files(), ["first"; 3], "the committing node reverts too");

    assert!(site.follow_runbook("**Retry**").contains("r3 | admin | Change a.conf"));
    assert_eq!(site.files(), ["second"; 3]);
}

#[test]
fn without_waves_a_change_that_fails_on_most_nodes_stops_until_it_is_retried() {
    let site = Site::without_waves();
    site.clone.push_file("a.conf", "bad\n");
    site.pull(0);
    assert!(site.status().starts_with("Rollout of revision 3 is going to all nodes at once."));
    site.pull(1);
    eventually("the rollout stops", || site.status().contains("stopped"));

    site.clone.write("a.conf", "fixed\n");
    site.clone.commit("Fix it");
    assert!(text(&site.clone.git(&["push"])).contains("The change is held back"));
    site.pull_all();
    assert_eq!(site.files(), ["first"; 3]);

    site.clone.write("b.conf", "other\n");
    site.clone.commit("Retry it");
    succeeds(site.clone.git(&["push", "-o", "retry"]));
    site.pull_all();
    assert_eq!(site.files(), ["fixed"; 3]);
}

#[test]
fn without_waves_the_committing_node_tries_its_commit_and_counts_toward_the_stop() {
    let site = Site::without_waves();
    site.nodes[0].write("a.conf", "bad\n");
    site.nodes[0].ok("commit -m Bad");
    assert!(!site.pull(0).status.success());
    assert_eq!(site.files(), ["first"; 3]);
    site.pull(1);
    eventually("the rollout stops", || site.status().contains("stopped"));
}

#[test]
fn change_to_the_settings_causes_no_reload() {
    let site = Site::without_waves();
    let reloads = site.nodes[0].conf.with_file_name("reloads");
    let pull = || {
        let reload = format!(
            "echo >>'{}'; ! grep -q bad '{}'",
            reloads.display(),
            site.nodes[0].conf.join("a.conf").display()
        );
        site.nodes[0].eccfg(&["pull", "--auto"]).env("ECCFG_RELOAD", reload).output().unwrap();
        std::fs::read(&reloads).map_or(0, |lines| lines.len())
    };
    let global = site.server.git().clone_of("global");
    global.push_file("ecconfigd.conf", "nodes { confirm = 2 }\n");
    assert_eq!(pull(), 0);
    assert_eq!(site.nodes[0].read("global/ecconfigd.conf"), "nodes { confirm = 2 }\n");

    site.clone.push_file("a.conf", "bad\n");
    let with_revert = pull();
    global.push_file("ecconfigd.conf", "nodes { confirm = 1 }\n");
    assert_eq!(pull(), with_revert, "the node loaded the files again that had failed on it");
}

#[test]
fn freeze_holds_back_everything_but_an_undo_and_now() {
    let site = Site::new("bake = 3600 freeze = yes");
    site.nodes[0].commit_file("a.conf", "second\n");
    site.pull(1);
    assert_eq!(site.files()[1], "first");
    assert!(site.status().starts_with("Rollout of revision 3 is frozen.\n"), "{}", site.status());
    site.clone.git(&["pull"]);
    site.clone.write("a.conf", "urgent\n");
    site.clone.commit("Urgent");
    succeeds(site.clone.git(&["push", "-o", "now"]));
    site.pull(1);
    assert_eq!(site.files()[1], "first", "an urgent change must not take the frozen one along");
    site.nodes[1].promote();
    site.pull_all();
    assert_eq!(site.files(), ["urgent"; 3]);
    site.nodes[0].ok("rollback --yes 2");
    site.pull_all();
    assert_eq!(site.files(), ["first"; 3]);
}

/// Settings without waves, and with a daily window of an hour that opens at this time.
fn window_at(opens: i64, zone: &str) -> String {
    // India is five and a half hours ahead of UTC all year.
    let [from, to] = [opens, opens + 3600].map(|time| format_utc("%R", time + 19_800));
    format!("rollout {{ windows = ( \"{from}-{to}\" ) time_zone = \"{zone}\" }}")
}

#[test]
fn change_waits_for_the_maintenance_window() {
    let opens = (unix_now() / 60 + 120) * 60;
    let mut site = Site::with_settings(&window_at(opens, "Asia/Kolkata"));
    let summary = format_utc("opens %a %F %R IST", opens + 19_800);
    site.nodes[0].write("a.conf", "second\n");
    let notice = site.nodes[0].ok("commit -m Second");
    assert!(notice.contains(&format!("window of default, which {summary}.")), "{notice}");
    site.pull(1);
    assert_eq!(site.files()[1], "first");
    let status = site.status();
    assert!(status.contains(&summary) && status.contains("(Asia/Kolkata)"), "{status}");
    let status = checked_json("eccfg rollout status", &site.nodes[0].ok("rollout --format json"));
    assert_eq!([&status["window"]["opens"], &status["waiting"]["until"]], [opens; 2]);
    assert!(site.nodes[1].fails(1, "rollout wait --timeout 1").contains(&summary));

    let global = site.server.git().clone_of("global");
    global.write("ecconfigd.conf", window_at(opens, "Asia/Kolkatta"));
    global.commit("Misspell the zone");
    let rejected = text(&global.git(&["push", "-o", "force-invalid=typo"]));
    assert!(
        rejected.contains("unknown time zone") && site.server.revision("global") == 2,
        "{rejected}"
    );
    site.server.commit_unchecked("global", &global);
    eventually("the rollout is blocked", || site.status().contains("cannot read time zone"));
    site.server.wait_for_log("cannot read time zone Asia/Kolkatta");
    global.push_file("ecconfigd.conf", window_at(unix_now(), "Asia/Kolkata"));
    eventually("the open window releases the change", || {
        site.pull(1);
        site.files()[1] == "second"
    });
}

#[test]
#[ignore = "slow: run by .ci/run"]
fn leader_starts_the_rollout_when_the_window_opens() {
    let opens = (unix_now() + 80) / 60 * 60;
    // Without nodes, the rollout completes as soon as it starts.
    let server = Server::start();
    server.git().clone_of("global").push_file("ecconfigd.conf", window_at(opens, "Asia/Kolkata"));
    server.git().clone_of("default").push_file("a.conf", "first\n");
    // A request would wake the planner.
    std::thread::sleep(std::time::Duration::from_secs((opens - unix_now() - 2).cast_unsigned()));
    let complete = "revision 2 of default with global revision 2 is complete";
    assert!(!server.log().contains(complete));
    server.wait_for_log(complete);
}

#[test]
fn wait_without_waves_reports_what_the_nodes_run() {
    let site = Site::without_waves();
    site.nodes[1].ok("nodes hold mta3");
    site.nodes[1].write("a.conf", "second\n");
    let printed = succeeds(site.run_while_pulling("commit --wait -m Second"));
    assert!(
        printed.ends_with("is complete (2 of 2 nodes).\nSkipped because held: mta3\n"),
        "{printed}"
    );
    site.clone.git(&["pull"]);
    site.clone.push_file("a.conf", "bad\n");
    site.pull(0);
    site.nodes[1].ok("pull");
    assert!(site.nodes[1].fails(13, "rollout wait").contains("on 1 of 2 nodes\n  failed: mta1\n"));
}

#[test]
fn commit_with_wait_reloads_this_node_and_fails_on_a_conflict_elsewhere() {
    let site = Site::without_waves();
    site.nodes[0].write("a.conf", "local edit\n");
    site.nodes[1].write("a.conf", "second\n");
    let loaded = site.nodes[1].conf.with_file_name("loaded");
    let reload =
        format!("cp '{}' '{}'", site.nodes[1].conf.join("a.conf").display(), loaded.display());
    let mut commit = site.nodes[1].eccfg(&["commit", "--wait", "--timeout", "0", "-m", "Second"]);
    let printed = text(&commit.env("ECCFG_RELOAD", reload).output().unwrap());
    assert!(printed.contains("waiting for mta1, mta3 to load the release"), "{printed}");
    assert_eq!(std::fs::read_to_string(loaded).unwrap(), "second\n");
    site.pull(0);
    let printed = site.nodes[1].fails(13, "commit --wait --timeout 10 -m Again");
    assert!(
        printed.contains("on 2 of 3 nodes\n  failed: mta1\n  not updated: mta3\n"),
        "{printed}"
    );
}

#[test]
fn held_node_is_neither_updated_nor_awaited() {
    let site = Site::new("bake = 0");
    assert!(site.nodes[1].ok("nodes hold mta3 -m repair").contains("Node mta3 is held"));
    site.clone.push_file("a.conf", "second\n");
    eventually("the rollout completes without the held node", || {
        site.pull_all();
        site.status() == "Rollout of revision 3 is complete (2 of 3 nodes, 1 held).\n"
    });
    assert_eq!(site.files(), ["second", "second", "first"]);
    let listed = site.nodes[1].ok("nodes default");
    let end = "  held\n\nmta3: held by admin: repair\n\n3 nodes: 1 held, 2 ok\n";
    assert!(listed.ends_with(end), "{listed}");
    let waited = site.nodes[1].ok("nodes wait");
    assert!(waited.contains("2 of 3 nodes") && waited.ends_with("held: mta3\n"), "{waited}");
    assert!(site.nodes[1].fails(1, "nodes --behind").contains("mta3"));
    for line in ["pull --dry-run", "pull"] {
        let printed = text(&site.nodes[2].run(line));
        assert!(printed.contains("this node is held") && !printed.contains("a.conf"), "{printed}");
    }
    site.nodes[1].ok("nodes unhold mta3");
    site.pull(2);
    assert_eq!(site.files()[2], "second");
    site.nodes[1].ok("nodes hold mta3");
    site.nodes[1].ok("nodes remove --yes mta3");
    site.nodes[2].ok("register");
    site.pull(2);
    assert_eq!(site.nodes[1].node_states("nodes default"), ["ok"; 3], "removal ends the hold");
    assert!(site.nodes[1].fails(1, "nodes hold mta9").contains("unknown node \"mta9\""));
}

#[test]
fn new_node_starts_with_the_stable_revision() {
    let site = Site::new("bake = 0");
    site.clone.push_file("a.conf", "second\n");
    let node = Machine::of(&site.server);
    assert_eq!(node.read("a.conf"), "first\n");
}

#[test]
fn node_that_follows_a_restored_history_still_waits_for_its_wave() {
    let mut site = Site::without_waves();
    site.clone.push_file("a.conf", "lost\n");
    site.pull_all();
    site.clone.git(&["reset", "--hard", "HEAD~"]);
    site.server.import_commits("default", &site.clone);
    eventually("the nodes are ahead", || site.status().contains("--allow-older"));
    succeeds(site.nodes[1].run("rollout retry --allow-older"));
    site.server.git().clone_of("global").push_file("ecconfigd.conf", "rollout { freeze = yes }\n");
    site.clone.push_file("a.conf", "second\n");
    site.clone.push_file("a.conf", "third\n");
    site.pull(1);
    assert_eq!(site.files()[1], "first");
}

#[test]
fn server_that_has_lost_all_reports_does_not_skip_the_waves() {
    let mut site = Site::new("bake = 0");
    site.server.kill();
    let _ = std::fs::remove_file(site.server.state("nodes"));
    let arguments = vec!["--listen".into(), site.server.address.to_string()];
    site.server = site.server.start_again(Options { arguments, ..Options::default() });
    site.clone.push_file("a.conf", "second\n");

    for (missing, next_node) in [(3, 2), (2, 1), (1, 1)] {
        eventually("the rollout waits for the nodes that have not reported", || {
            let status = site.server.curl("/subclusters/default/rollout").send().json();
            let waiting = &status["waiting"];
            waiting["for"] == "missing-nodes" && waiting["nodes"]["count"] == missing
        });
        succeeds(site.pull(next_node));
    }
    eventually("the canary has the release", || {
        site.pull(0);
        site.files()[0] == "second"
    });
    assert_eq!(site.files(), ["second", "first", "first"]);
}

#[test]
fn an_error_in_the_settings_does_not_end_a_freeze() {
    let mut site = Site::with_settings("rollout \"default\" { freeze = yes }");
    site.clone.push_file("a.conf", "second\n");
    let global = site.server.git().clone_of("global");
    global.write("ecconfigd.conf", global.read("ecconfigd.conf") + "metrics { alow = ( ) }\n");
    site.server.commit_unchecked("global", &global);
    site.clone.push_file("a.conf", "third\n");
    site.pull_all();
    assert_eq!(site.files(), ["first"; 3]);
}

#[test]
fn stop_whose_lines_a_job_keeps_changing_can_be_ended_as_the_error_says() {
    let site = Site::new("bake = 600");
    let node = &site.nodes[1];
    site.clone.push_file("a.conf", "second\n");
    site.clone.push_file("job.txt", "1\n");
    node.ok("rollout abort");
    site.clone.push_file("job.txt", "2\n");
    let printed = node.fails(1, "undo --yes");
    assert!(printed.contains("`eccfg rollback --subcluster default 2`"), "{printed}");
    node.ok("undo --retry 3 --yes");
    let reverted = site.server.bare("default", &["rev-parse", "boot~3"]);
    assert!(!node.ok("changes").contains(&reverted[..7]));
    site.pull(0);
    assert!(site.files()[0] == "first" && site.nodes[0].has("job.txt"));
}

#[test]
fn waits_follow_a_change_to_global_that_stops_in_another_subcluster() {
    let server = Server::start();
    let node = Machine::of(&server);
    node.ok("subcluster create west");
    let settings = "rollout { bake = 0 }\nrollout \"west\" { waves = ( \"50%\" ) freeze = yes }\n";
    node.commit_file("global/ecconfigd.conf", settings);
    server.git().clone_of("global").push_file("shared.txt", "bad\n");
    node.ok("pull");
    assert!(node.run("rollout wait").status.success());
    node.ok("rollout abort --subcluster west");
    assert!(node.fails(1, "rollout wait").contains("aborted by admin"));

    node.write("global/ecconfigd.conf", format!("# a comment\n{settings}"));
    assert!(node.ok("commit --wait -m Settings").contains("The settings are in effect."));
}

#[test]
fn author_of_a_joint_change_learns_where_it_waits() {
    let server = Server::start();
    let node = Machine::of(&server);
    node.ok("subcluster create west");
    node.commit_file("global/ecconfigd.conf", "rollout { freeze = yes }\n");
    server.git().clone_of("west").push_file("waiting.txt", "waiting\n");
    node.write("own.txt", "urgent\n");
    node.write("global/shared.txt", "urgent\n");
    let printed = node.warns("commit --quiet --add-all --now -m Urgent");
    assert!(
        printed.contains("warning: this urgent change cannot overtake revision 2 of west"),
        "{printed}"
    );
    assert!(printed.contains("Rollouts of west are frozen."), "{printed}");
}

/// Stops a change to `west` and `global`, and deletes `west`.
fn stop_in_deleted_subcluster() -> (Server, Machine) {
    let server = Server::start();
    let node = Machine::of(&server);
    node.ok("subcluster create west");
    node.commit_file("global/ecconfigd.conf", "rollout { freeze = yes }\n");
    let west = Machine::new(&server);
    west.bootstrap("--clustername west --node-name west1");
    west.write("own.txt", "bad\n");
    west.write("global/shared.txt", "bad\n");
    west.ok("commit --add-all -m Both");
    west.ok("rollout abort");
    succeeds(node.run("subcluster delete --yes west"));
    (server, node)
}

#[test]
fn stop_does_not_refer_to_a_new_subcluster_with_the_same_name() {
    let (_server, node) = stop_in_deleted_subcluster();
    node.ok("subcluster create west");
    assert!(node.ok("changes").contains("stopped"));
    assert!(node.ok("rollout").contains("undo --global 3"));
}

#[test]
fn half_of_a_stopped_change_stays_stopped_while_its_subcluster_is_deleted() {
    let (_server, node) = stop_in_deleted_subcluster();
    assert!(node.ok("changes").contains("stopped"));
    let revert = "undo --global 3";
    assert!(node.ok("rollout").contains(revert));
    node.ok(&format!("{revert} --yes"));
    node.ok("subcluster undelete west");
    assert!(node.ok("rollout --subcluster west").contains("stopped"));
    node.ok("rollout retry --subcluster west");
}

#[test]
fn revert_ends_a_stop_although_one_half_was_undone_by_hand() {
    let server = Server::start();
    server.git().clone_of("default").push_file("own.txt", "1\n2\n3\n4\n5\n");
    let node = Machine::of(&server);
    node.commit_file("global/ecconfigd.conf", "rollout { freeze = yes }\n");
    node.write("own.txt", "bad\n2\n3\n4\n5\n");
    node.write("global/shared.txt", "bad\n");
    node.ok("commit --add-all -m Both");
    node.ok("rollout abort");
    server.git().clone_of("default").push_file("own.txt", "1\n2\n3\n4\nlater\n");
    succeeds(node.run("undo --yes 3"));
    assert!(node.ok("rollout").contains("frozen"));
}

/// The lines of a command's output that follow its revision number, or the end of its preview.
fn forecast_of(printed: &str) -> Vec<&str> {
    let starts = [
        "The change",
        "Rollouts of",
        "The rollout of",
        "note: this also",
        "note: it follows",
        "hint: ",
    ];
    Vec::from_iter(
        printed.lines().filter(|line| starts.iter().any(|start| line.starts_with(start))),
    )
}

#[test]
fn dry_run_and_commit_give_the_same_forecast() {
    let site = Site::new("bake = 600");
    let node = &site.nodes[1];
    for (step, (preparation, expected)) in [
        ("rollout", "will roll out in waves"),
        ("rollout", "this also rolls out revision 3"),
        ("rollout pause", "is paused by admin"),
        ("rollout abort", "The change is held back"),
        ("undo --yes", "in waves"),
        ("freeze Holidays", "are frozen"),
    ]
    .into_iter()
    .enumerate()
    {
        assert!(node.run(preparation).status.success(), "{preparation}");
        let command = format!("put /dev/null {step}.txt");
        let preview = text(&node.run(&format!("{command} --dry-run")));
        let real = text(&node.run(&command));
        assert!(preview.contains(expected), "{preparation}: {preview}");
        assert_eq!(forecast_of(&preview), forecast_of(&real), "{preparation}");
    }
    let scheduled = text(&node.run("put --at +60m /dev/null later.txt"));
    assert!(scheduled.contains("for the freeze of default"), "{scheduled}");
    assert!(site.status().contains("(Holidays)"), "{}", site.status());
}

#[test]
fn undo_without_an_argument_never_brings_the_bad_change_back() {
    let site = Site::new("bake = 0");
    site.stop();
    let node = &site.nodes[1];
    node.ok("undo --yes");
    assert!(node.fails(1, "undo --yes").contains("revision 4 of default, is an undo"));
    assert_eq!(site.server.bare("default", &["show", "boot:a.conf"]), "first\n");
}

#[test]
fn answers_about_a_node_are_about_what_it_has_loaded() {
    let site = Site::without_waves();
    let [author, held, behind] = &site.nodes[..] else { unreachable!() };
    author.ok("nodes hold mta2 --reason Repairs");
    author.write("default/common.conf", author.read("default/common.conf") + "Max_Retries = 77\n");
    assert!(author.run("commit -m Retries").status.success());
    site.pull(0);
    assert!(author.ok("eval --node mta1 max_retries").contains("77"));
    assert!(!text(&author.run("eval --node mta2 max_retries")).contains("77"));
    assert!(text(&author.run("diff --effective mta1 mta2")).contains("77"));

    assert!(held.warns("status").contains("this node is held"));
    assert!(behind.warns("status").contains("this node is behind"));
    assert_eq!(text(&author.run("status")), "");
}

#[test]
fn failed_node_says_so_in_its_status() {
    let site = Site::new("bake = 0");
    site.stop();
    assert!(site.nodes[0].warns("status").contains("this node's status is failed"));
}

#[test]
fn undo_of_a_fix_does_not_send_the_stopped_change_to_all_nodes() {
    let site = Site::new("bake = 0");
    let node = &site.nodes[1];
    site.clone.push_file("a.conf", "aborted\n");
    node.ok("rollout abort");
    site.clone.write("a.conf", "fixed\n");
    site.clone.commit("Fix");
    succeeds(site.clone.git(&["push", "-o", "retry"]));
    succeeds(site.run_while_pulling("rollout wait"));
    for command in ["rollback --dry-run 3", "undo --yes"] {
        let printed = text(&node.run(command));
        assert!(printed.contains("revision 3 of default, whose rollout was stopped"), "{printed}");
        assert!(printed.contains("in waves"), "{printed}");
    }
    site.pull(2);
    assert_eq!(site.files()[2], "fixed");
}

#[test]
fn undo_of_a_quick_fix_follows_the_waves() {
    let site = Site::new("bake = 0");
    site.clone.push_file("a.conf", "wrong\n");
    site.clone.push_file("a.conf", "fixed\n");
    succeeds(site.run_while_pulling("rollout wait"));
    for command in ["undo --dry-run", "rollback --dry-run 3"] {
        let printed = text(&site.nodes[1].run(command));
        assert!(printed.contains("in waves"), "{printed}");
    }
}

#[test]
fn undo_is_urgent_only_with_a_record_of_the_files_that_it_returns_to() {
    let site = Site::new("bake = 0");
    let node = &site.nodes[1];
    let is_urgent = |line: &str| !node.ok(&format!("{line} --dry-run")).contains("in waves");
    site.clone.push_file("a.conf", "second\n");
    succeeds(site.run_while_pulling("rollout wait"));
    assert!(is_urgent("undo"));

    // The fix is in the other repository.
    site.clone.push_file("a.conf", "wrong\n");
    site.server.git().clone_of("global").push_file("fix.conf", "fixed\n");
    succeeds(site.run_while_pulling("rollout wait"));
    assert!(!is_urgent("undo"));

    // A later change in the other repository may need the one that is rolled back.
    site.clone.push_file("b.conf", "uses the fix\n");
    succeeds(site.run_while_pulling("rollout wait"));
    let revision = site.server.revision("global") - 1;
    let printed = text(&node.run(&format!("rollback --global --dry-run {revision}")));
    assert!(printed.contains("in waves"), "{printed}");

    // The revision has never had a rollout.
    succeeds(node.run("freeze Holidays"));
    site.clone.push_file("a.conf", "undone\n");
    let revision = site.server.revision("default");
    succeeds(node.run("undo --yes"));
    succeeds(node.run("unfreeze"));
    succeeds(site.run_while_pulling("rollout wait"));
    assert!(!is_urgent(&format!("rollback {revision}")));
}

#[test]
fn rollback_is_not_urgent_behind_the_rollout_of_a_change_that_may_need_it() {
    let site = Site::new("bake = 0");
    let node = &site.nodes[1];
    site.clone.push_file("a.conf", "needed\n");
    succeeds(site.run_while_pulling("rollout wait"));
    site.server.git().clone_of("global").push_file("b.conf", "needs a.conf\n");
    let printed = text(&node.run("rollback --dry-run 2"));
    assert!(printed.contains("in waves") && !printed.contains("urgent"), "{printed}");
}

#[test]
fn urgent_commit_behind_an_undo_is_not_said_to_wait_for_the_freeze() {
    let site = Site::without_waves();
    let node = &site.nodes[1];
    site.clone.push_file("a.conf", "second\n");
    succeeds(site.run_while_pulling("rollout wait"));
    succeeds(node.run("freeze Holidays"));
    succeeds(node.run("undo --yes 3"));
    node.write("b.conf", "urgent\n");
    let printed = text(&node.run("commit --add-all --now -m Urgent"));
    assert!(printed.contains("waits for the rollout of revision 4"), "{printed}");
}

#[test]
fn scheduled_undo_is_urgent_only_with_now() {
    let site = Site::new("bake = 0");
    let node = &site.nodes[1];
    site.clone.push_file("a.conf", "second\n");
    succeeds(site.run_while_pulling("rollout wait"));
    succeeds(node.run("freeze Holidays"));
    let is_delayed = |line: &str| text(&node.run(line)).contains("freeze");
    assert!(is_delayed("undo --yes --at 02:00 3"));
    assert!(!is_delayed("undo --yes --now --at 03:00 3"));
}

#[test]
fn undo_of_a_stop_does_not_revert_an_undo_unasked() {
    let site = Site::without_waves();
    let node = &site.nodes[1];
    site.clone.push_file("a.conf", "wrong\n");
    succeeds(site.run_while_pulling("rollout wait"));
    node.ok("undo --yes");
    succeeds(site.clone.git(&["pull", "--quiet"]));
    site.clone.push_file("b.conf", "other\n");
    node.promote();
    node.ok("rollout abort");
    assert!(node.fails(1, "undo --yes").contains("revision 4 of default has stopped"));
    succeeds(node.run("undo --yes 5"));
    assert!(node.fails(1, "undo --yes").contains("revision 4 of default has stopped"));
    node.ok("rollout retry");
    succeeds(site.run_while_pulling("rollout wait"));
    assert_eq!(site.files(), ["first"; 3]);
    assert!(!node.conf.join("b.conf").exists());
}

#[test]
fn undo_is_urgent_after_a_stopped_change_was_reverted_by_hand() {
    let site = Site::new("bake = 0");
    let node = &site.nodes[1];
    site.clone.push_file("a.conf", "good\n");
    succeeds(site.run_while_pulling("rollout wait"));
    site.clone.push_file("a.conf", "aborted\n");
    node.ok("rollout abort");
    site.clone.push_file("a.conf", "good\n");
    site.clone.push_file("b.conf", "other\n");
    succeeds(site.run_while_pulling("rollout wait"));
    let printed = text(&node.run("undo --dry-run"));
    assert!(!printed.contains("stopped") && !printed.contains("in waves"), "{printed}");
}

#[test]
fn only_a_return_to_an_undone_change_follows_the_waves() {
    let site = Site::new("bake = 0");
    let node = &site.nodes[1];
    site.clone.push_file("a.conf", "undone\n");
    node.ok("undo --yes");
    succeeds(site.clone.git(&["pull", "--quiet"]));
    site.clone.push_file("b.conf", "other\n");
    succeeds(site.run_while_pulling("rollout wait"));
    for (command, is_in_waves) in [("rollback --dry-run 3", true), ("undo --dry-run", false)] {
        let printed = text(&node.run(command));
        assert_eq!(printed.contains("whose rollout was stopped"), is_in_waves, "{printed}");
        assert_eq!(printed.contains("in waves"), is_in_waves, "{printed}");
    }
}

#[test]
fn node_reports_a_release_whose_health_check_is_failing() {
    let site = Site::with_settings("nodes \"default\" { confirm = 5m }");
    let [node, other, _] = &site.nodes[..] else { unreachable!() };
    site.clone.push_file("a.conf", "sick\n");
    let health = format!("! grep -q sick '{}'", node.conf.join("a.conf").display());
    let _pull =
        KillOnDrop(node.eccfg(&["pull", "--auto"]).env("ECCFG_HEALTH", health).spawn().unwrap());
    let details = || text(&other.run("nodes mta1"));
    eventually("the node reports", || details().contains("failing for less than the confirm time"));
    assert!(!details().contains("healthy") && !site.status().contains("stopped"), "{}", details());
}
