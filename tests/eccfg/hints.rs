//! Provokes the common failures, runs the commands in their hints exactly as printed, and checks that they help.

use crate::fixture::machine::{HealthyPeer, Machine};
use crate::fixture::{Clone, Server, run_with_input, succeeds, text};

/// A file with this content fails the checks that the tests install.
const POISON: &str = "# poison\n";
const CAUSE: &str = "Reconfigure failed: cannot bind 10.0.4.17:587: Address already in use";

/// The arguments of the `eccfg` commands in the hint that contains `topic`.
#[track_caller]
fn hinted(output: &str, topic: &str) -> Vec<String> {
    let hint = output.lines().find(|line| line.starts_with("hint: ") && line.contains(topic));
    let hint = hint.unwrap_or_else(|| panic!("no hint about {topic:?}: {output}"));
    let quoted = hint.split('`').skip(1).step_by(2);
    let commands: Vec<_> =
        quoted.filter_map(|command| Some(command.strip_prefix("eccfg ")?.to_owned())).collect();
    assert!(!commands.is_empty(), "no command in {hint}");
    commands
}

/// Runs a command on a terminal and confirms its prompt.
#[track_caller]
fn run_and_confirm(machine: &Machine, command: &str) -> (Option<i32>, String) {
    machine.interact(command, &[("(y/n) ", "y")])
}

/// A node at revision 2 of `default` and of `global`.
struct Site {
    server: Server,
    default: Clone,
    global: Clone,
    node: Machine,
}

impl Site {
    fn new() -> Self {
        let server = Server::start();
        let [default, global] = ["default", "global"].map(|name| server.git().clone_of(name));
        let settings = "nodes { confirm = 1 }\nrollout { bake = 0 }\n";
        global.push_file("ecconfigd.conf", settings);
        default.push_file("a.conf", "# good\n");
        let node = Machine::named(&server, "mta1");
        node.ok("pull");
        Self { server, default, global, node }
    }

    /// A command that fails while any file of the working copy contains [`POISON`].
    fn detect_poison(&self) -> String {
        let conf = self.node.conf.display();
        format!("if grep -rqs poison {conf}/ $ECCFG_TREE; then echo {CAUSE}; exit 1; fi")
    }

    fn failing_on_poison(variable: &str) -> Self {
        let site = Self::new();
        site.node.write_etc("environment", &format!("{variable}='{}'\n", site.detect_poison()));
        site
    }

    /// Follows the hint that undoes the rejected revisions. Afterwards, no node receives the bad content.
    #[track_caller]
    fn assert_undo_helps(&self, output: &str, expected: &[&str]) {
        let commands = hinted(output, "on all nodes");
        assert_eq!(commands, expected);
        let results: Vec<_> =
            commands.iter().map(|command| run_and_confirm(&self.node, command)).collect();
        assert!(
            results.iter().all(|(_, shown)| shown.contains("Committed revision")),
            "{results:?}"
        );
        assert_eq!(results.last().unwrap().0, Some(0), "{results:?}");
        assert_eq!(self.node.node_states("nodes"), ["ok"]);
        let other = Machine::named(&self.server, "mta2");
        assert!(other.files().iter().all(|path| other.read(path) != POISON));
    }

    /// Returns the output of a pull that local edits to `a.conf` have aborted.
    fn provoke_conflict(&self) -> String {
        self.default.push_file("a.conf", "# theirs\n");
        self.node.write("a.conf", "# mine\n");
        self.node.fails(1, "pull")
    }
}

#[test]
fn failed_health_check_is_undone_on_all_nodes() {
    let site = Site::failing_on_poison("ECCFG_HEALTH");
    let peer = HealthyPeer::of(&site.server);
    site.default.push_file("a.conf", POISON);
    let output = site.node.run("pull");
    let expected = format!(
        "error: revision 3 failed its health check on this node\n  {CAUSE}\n\
         note: reverted to revision 2\n\
         hint: to undo it on all nodes, run `eccfg undo 3`\n\
         hint: to try it again, run `eccfg rollout retry --subcluster default`\n"
    );
    assert_eq!(String::from_utf8_lossy(&output.stderr), expected);
    assert_eq!(site.node.fails(9, "pull"), expected, "the stored failure reads the same");
    peer.remove();
    site.assert_undo_helps(&expected, &["undo 3"]);
}

#[test]
fn failed_check_is_undone_on_all_nodes() {
    let site = Site::failing_on_poison("ECCFG_CHECK");
    site.default.push_file("a.conf", POISON);
    let output = site.node.fails(9, "pull");
    assert!(output.contains("note: this node stays on revision 2\n"), "{output}");
    site.assert_undo_helps(&output, &["undo 3"]);
}

#[test]
fn revision_that_fails_to_load_is_undone_on_all_nodes() {
    let site = Site::new();
    site.default.push_file("a.conf", POISON);
    let mut pull = site.node.eccfg(&["pull"]);
    let output = text(&pull.env("ECCFG_RELOAD", site.detect_poison()).output().unwrap());
    assert!(output.contains("error: revision 3 failed to load on this node\n"), "{output}");
    site.assert_undo_helps(&output, &["undo 3"]);
}

#[test]
fn failed_revision_of_global_is_undone_in_global() {
    let site = Site::failing_on_poison("ECCFG_CHECK");
    site.global.push_file("shared.conf", POISON);
    let output = site.node.fails(9, "pull");
    assert!(output.contains("error: global revision 3 failed"), "{output}");
    site.assert_undo_helps(&output, &["undo --global 3"]);
}

#[test]
fn revisions_that_arrived_together_are_all_undone() {
    let site = Site::failing_on_poison("ECCFG_CHECK");
    site.default.push_file("a.conf", POISON);
    site.default.push_file("b.conf", "# harmless\n");
    let output = site.node.fails(9, "pull");
    assert!(output.contains("to undo the 2 new revisions"), "{output}");
    site.assert_undo_helps(&output, &["rollback 2"]);
}

#[test]
fn revisions_that_stop_together_are_all_undone() {
    let site = Site::failing_on_poison("ECCFG_CHECK");
    site.global.push_file("ecconfigd.conf", "rollout { waves = ( \"100%\" ) bake = 600 }\n");
    site.node.ok("pull");
    site.default.push_file("b.conf", "# harmless\n");
    site.node.ok("pull");
    site.default.push_file("a.conf", POISON);
    let output = site.node.fails(9, "pull");
    site.assert_undo_helps(&output, &["rollback 2"]);
}

#[test]
fn node_that_is_far_behind_does_not_suggest_a_rollback() {
    let site = Site::failing_on_poison("ECCFG_CHECK");
    for number in 0..3 {
        site.default.push_file("b.conf", format!("# {number}\n"));
    }
    site.default.push_file("a.conf", POISON);
    let output = site.node.fails(9, "pull");
    assert!(!output.contains("to undo"), "{output}");
    assert!(
        site.node.fails(1, &hinted(&output, "other nodes")[0]).contains("mta1: revision 6 failed")
    );
}

#[test]
fn release_that_changes_both_subclusters_is_undone_in_both() {
    let site = Site::failing_on_poison("ECCFG_CHECK");
    site.default.push_file("b.conf", "# harmless\n");
    site.global.push_file("shared.conf", POISON);
    let output = site.node.fails(9, "pull");
    assert!(output.contains("error: revision 3 with global revision 3 failed"), "{output}");
    site.assert_undo_helps(&output, &["undo 3", "undo --global 3"]);
}

#[test]
fn rejected_revision_is_retried_after_the_node_is_fixed() {
    let site = Site::failing_on_poison("ECCFG_CHECK");
    let _peer = HealthyPeer::of(&site.server);
    site.default.push_file("a.conf", POISON);
    let output = site.node.fails(9, "pull");
    site.node.write_etc("environment", "");
    site.node.ok(&hinted(&output, "try it again")[0]);
    site.node.ok("pull");
    assert_eq!(site.node.read("a.conf"), POISON);
}

#[test]
fn revision_that_stopped_on_the_only_node_is_retried_after_the_node_is_fixed() {
    let site = Site::failing_on_poison("ECCFG_CHECK");
    site.default.push_file("a.conf", POISON);
    let output = site.node.fails(9, "pull");
    site.node.fails(1, "rollout wait");
    site.node.write_etc("environment", "");
    assert!(site.node.warns("pull").contains("a change to default was stopped"));
    site.node.ok(&hinted(&output, "try it again")[0]);
    site.node.ok("pull");
    assert_eq!(site.node.read("a.conf"), POISON);
}

#[test]
fn failed_node_in_the_list_leads_to_the_output_of_its_command() {
    let site = Site::failing_on_poison("ECCFG_CHECK");
    site.default.push_file("a.conf", POISON);
    site.node.fails(9, "pull");
    assert!(site.node.fails(1, "nodes wait").contains(CAUSE));
    for command in ["nodes", "nodes --failed"] {
        let details = site.node.fails(1, &hinted(&site.node.fails(1, command), "details")[0]);
        assert!(
            details.contains(&format!("exited with status 1\nOutput:\n  {CAUSE}\n")),
            "{details}"
        );
    }
}

#[test]
fn failed_reload_is_retried() {
    let site = Site::new();
    site.default.push_file("a.conf", "# new\n");
    let output = text(&site.node.pull_while_down("false"));
    let reloads = site.node.reloads();
    site.node.ok(&hinted(&output, "retry")[0]);
    assert_eq!(site.node.reloads(), reloads + 1);
    assert_eq!(site.node.node_states("nodes"), ["ok"]);
}

#[test]
fn conflicting_pull_is_completed_with_either_side() {
    for (index, content) in ["# mine\n", "# theirs\n"].into_iter().enumerate() {
        let site = Site::new();
        site.node.ok(&hinted(&site.provoke_conflict(), "one side")[index]);
        assert_eq!(site.node.read("a.conf"), content);
        assert!(site.node.ok("pull").contains("default at revision 3"));
    }
}

#[test]
fn conflicting_pull_is_merged_manually() {
    for (topic, index, content) in
        [("editor", 0, "# both\n"), ("one side", 0, "# mine\n"), ("one side", 1, "# theirs\n")]
    {
        let site = Site::new();
        let output = site.node.fails(1, &hinted(&site.provoke_conflict(), "by hand")[0]);
        assert!(site.node.read("a.conf").contains("<<<<<<<"));
        if topic == "editor" {
            site.node.write("a.conf", content);
        }
        site.node.ok(&hinted(&output, topic)[index]);
        assert_eq!(site.node.read("a.conf"), content);
        site.node.ok("pull");
    }
}

#[test]
fn commit_succeeds_after_resolving_the_conflict_that_blocked_it() {
    let site = Site::new();
    site.provoke_conflict();
    site.node.fails(1, "pull --manual");
    site.node.ok(&hinted(&site.node.fails(1, "commit -m Mine"), "--mine")[0]);
    assert!(site.node.ok("commit -m Mine").contains("Committed revision 4."));
}

#[test]
fn commit_from_an_outdated_copy_succeeds_after_the_pull() {
    let site = Site::new();
    let lines = "# 1\n# 2\n# 3\n# 4\n# 5\n# 6\n# 7\n# 8\n# 9\n";
    site.default.push_file("a.conf", lines);
    site.node.ok("pull");
    site.default.push_file("a.conf", lines.replace('1', "theirs"));
    site.node.write("a.conf", lines.replace('9', "mine"));
    site.node.ok(&hinted(&site.node.fails(1, "commit -m Mine"), "merge")[0]);
    assert!(site.node.ok("commit -m Mine").contains("Committed revision 5."));
}

#[test]
fn untracked_and_missing_files_are_committed() {
    let site = Site::new();
    site.node.write("b.conf", "# new\n");
    site.node.remove("a.conf");
    site.node.ok(&hinted(&site.node.fails(8, "commit -m Both"), "--add-all")[0]);
    assert_eq!(site.server.revision("default"), 3);
    site.node.assert_clean();
}

#[test]
fn bootstrap_succeeds_after_trusting_the_server() {
    let server = Server::start();
    let machine = Machine::new(&server);
    let bootstrap = format!("bootstrap {}", machine.server);
    machine.ok(&hinted(&machine.fails(5, &bootstrap), "eccfg trust")[0]);
    machine.ok(&bootstrap);
    machine.assert_clean();
}

#[test]
fn server_with_an_untrusted_key_is_reachable_after_trusting_it() {
    let first = Server::start();
    let second = Server::start();
    let mut machine = Machine::of(&first);
    machine.password = second.password("admin");
    machine.write_etc("cluster.boot", &format!("cluster_name=default\nrepo={}\n", second.address));
    let trust = &hinted(&machine.fails(5, "pull --allow-older"), "eccfg trust")[0];
    assert_eq!(run_and_confirm(&machine, trust).0, Some(0));
    succeeds(machine.run("pull --allow-older"));
}

#[test]
fn automatic_pull_succeeds_after_storing_the_password() {
    let server = Server::start();
    let machine = Machine::of(&server).without_key();
    let store = &hinted(&machine.fails(3, "pull --auto"), "store")[0];
    let mut command = machine.eccfg(&store.split(' ').collect::<Vec<_>>());
    succeeds(run_with_input(&mut command, format!("{}\n", server.password("ecuser"))));
    machine.ok("pull --auto");
}

#[test]
fn automatic_pull_succeeds_after_replacing_a_revoked_key() {
    let site = Site::new();
    site.node.ok("nodes revoke mta1");
    site.node.ok(&hinted(&site.node.fails(3, "pull --auto"), "register")[0]);
    site.node.ok("pull --auto");
}
