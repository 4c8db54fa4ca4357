//! A node reverts without a server, disk space or a running mail server, and in spite of local edits.

mod blame;
mod file_operations;
mod services;

use std::fs;
use std::process::{Command, Output};

use ecconfigd_base::skip::skip_test;

use crate::fixture::machine::{ECCFG, HealthyPeer, Machine};
use crate::fixture::{Clone, Server, eventually, private_mounts, succeeds, text};

const WAVES: &str = "rollout { waves = ( \"100%\" ) bake = 600 }";
/// A change is stable as soon as the node has loaded it.
const NO_BAKE: &str = "rollout { bake = 0 }";
const DIRECT: &str = "rollout { waves = ( ) bake = 0 }";
const KILL_AGENT: &str = "kill -KILL $AGENT";

/// A reload reads the `*.txt` files into `loaded`, and words in them have effects. While `writing` exists, the disk
/// fills up during each check and reload.
const MAIL_SERVER: &str = r#"
cd "${0%/*}"
case $1 in
health) ! [ -e down ] && ! grep -f poison loaded; exit ;;
restart) rm -f down ;;
check) ! [ -e writing ] || cat /dev/zero >>opt/flood; ! grep invalid "$ECCFG_TREE"/*.txt; exit ;;
esac
! [ -e writing ] || cat /dev/zero >>opt/flood
! [ -e down ] || exit 1
cat opt/msys/ecelerity/etc/conf/*.txt | tee -a ever >loaded
! grep refused loaded || exit 1
! grep -q crash loaded || touch down
! grep -q hang loaded || sleep 100
"#;

/// A server, and a node that has loaded `a.txt` and `b.txt`.
struct Site {
    server: Server,
    clone: Clone,
    node: Machine,
}

impl Site {
    fn new(settings: &str) -> Self {
        let server = Server::start();
        let clone = server.git().clone_of("default");
        clone.write("a.txt", "a1\n");
        clone.push_file("b.txt", "b1\n");
        let settings = format!("nodes {{ confirm = 2 }}\n{settings}\n");
        server.git().clone_of("global").push_file("ecconfigd.conf", settings);
        let node = Machine::named(&server, "mta1");
        fs::write(node.root.join("mail-server"), MAIL_SERVER).unwrap();
        let site = Self { server, clone, node };
        site.use_commands(&["reload", "health", "restart"]);
        site.poison("bad");
        site.reload_by_hand();
        succeeds(site.pull());
        site
    }

    /// Sets the variables for these commands of the script, and no others.
    fn use_commands(&self, names: &[&str]) {
        let script = self.node.root.join("mail-server");
        let lines = names.iter().map(|name| {
            format!("ECCFG_{}='sh {} {name}'\n", name.to_uppercase(), script.display())
        });
        self.node.write_etc("environment", &lines.collect::<String>());
    }

    /// Makes the mail server unhealthy while it has loaded this word.
    fn poison(&self, word: &str) {
        fs::write(self.node.root.join("poison"), format!("{word}\n")).unwrap();
    }

    fn reload_by_hand(&self) {
        succeeds(Command::new("sh").arg(self.node.root.join("mail-server")).output().unwrap());
    }

    fn pull(&self) -> Output {
        self.node.eccfg(&["pull", "--auto"]).env_remove("ECCFG_RELOAD").output().unwrap()
    }

    /// Runs a pull whose reload is this shell command. In it, `$AGENT` is the process ID of eccfg.
    fn pull_with_reload(&self, reload: &str) {
        let script = r#"AGENT=$$ exec "$0" --root "$PWD" pull --auto"#;
        let mut command = Command::new("sh");
        command.args(["-c", script, ECCFG]).current_dir(&self.node.root);
        let output =
            command.env("ECCFG_PROBE", "off").env("ECCFG_RELOAD", reload).output().unwrap();
        assert!(!output.status.success(), "{}", text(&output));
    }

    /// Commits a word to `a.txt`, and returns the output of the pull that loads it.
    fn deploy(&self, word: &str) -> String {
        self.clone.push_file("a.txt", format!("{word}\n"));
        let mut printed = String::new();
        eventually("the node loads the change", || {
            printed = text(&self.pull());
            self.loads(word) > 0
        });
        printed
    }

    fn loaded(&self) -> String {
        fs::read_to_string(self.node.root.join("loaded")).unwrap().trim().replace('\n', " ")
    }

    fn loads(&self, word: &str) -> usize {
        fs::read_to_string(self.node.root.join("ever")).unwrap().matches(word).count()
    }

    /// The contents that reverts have set aside for a path.
    fn set_aside(&self, path: &str) -> Vec<String> {
        let directories =
            fs::read_dir(self.node.etc(".eccfg/conf/set-aside")).into_iter().flatten();
        directories
            .filter_map(|entry| fs::read_to_string(entry.unwrap().path().join(path)).ok())
            .collect()
    }

    /// Runs a script with a copy of the node's `opt` on a small disk. `None` without private mounts.
    fn on_small_disk(&self, script: &str) -> Option<String> {
        let wrapper = private_mounts()?;
        let setup = r#"
            cp -a opt copy && mount -t tmpfs -o size=6m small opt && cp -a --sparse=never copy/. opt || exit
            pull() { ECCFG_PROBE=off "$0" --root "$PWD" pull --auto; }
        "#;
        let mut command = Command::new(&wrapper[0]);
        command.args(&wrapper[1..]).args(["sh", "-c", &format!("{setup}{script}"), ECCFG]);
        Some(text(&command.current_dir(&self.node.root).output().unwrap()))
    }
}

#[test]
fn new_edits_fail_alone_and_the_release_goes_on_without_them() {
    let site = Site::new("");
    site.node.write("b.txt", "hotfix\n");
    site.node.write("c.txt", "untracked\n");
    site.deploy("a2");
    site.node.write("b.txt", "hotfix\nbad draft\n");
    site.node.write("c.txt", "bad line\n");
    site.node.write("d.txt", "bad file\n");

    let printed = site.deploy("a3");

    assert!(printed.contains("failed with the uncommitted edits"), "{printed}");
    assert_eq!(site.loaded(), "a3 hotfix untracked", "{printed}");
    assert_eq!(site.set_aside("b.txt"), ["hotfix\nbad draft\n"]);
    assert_eq!(site.set_aside("d.txt"), ["bad file\n"]);
    assert_eq!(site.node.ok("status"), "M    b.txt\n?    c.txt\n");
}

#[test]
fn revert_keeps_an_edit_to_the_file_that_the_release_has_changed() {
    let site = Site::new("");
    site.deploy("a2\n\n\n\nend");
    site.node.write("a.txt", "a2\n\n\n\nhotfix\n");

    site.clone.push_file("a.txt", "hang\n\n\n\nend\n");
    let printed = text(&site.pull());

    assert!(printed.contains("timed out after 2 s"), "{printed}");
    assert_eq!(site.loaded(), "a2    hotfix b1");
    assert!(site.set_aside("a.txt").is_empty(), "{printed}");
}

#[test]
fn edits_that_were_never_loaded_return_after_a_revert() {
    let site = Site::new(WAVES);
    site.deploy("a2");
    site.node.write("b.txt", "draft\n");
    site.node.write("c.txt", "key\n");
    site.poison("a2");

    let printed = text(&site.pull());

    assert_eq!(site.loaded(), "a1 b1", "{printed}");
    assert_eq!(site.node.ok("status"), "M    b.txt\n?    c.txt\n");
    assert!(site.set_aside("b.txt").is_empty());
}

#[test]
fn file_that_each_reload_generates_prevents_neither_a_snapshot_nor_a_release() {
    let site = Site::new("");
    let script = format!("{MAIL_SERVER}date +%N >>opt/msys/ecelerity/etc/conf/generated\n");
    fs::write(site.node.root.join("mail-server"), script).unwrap();
    site.deploy("a2");
    site.reload_by_hand();
    site.deploy("a3");

    let printed = site.deploy("refused");

    assert_eq!(site.loaded(), "a3 b1", "{printed}");
    assert_eq!(site.loads("refused"), 1);
}

#[test]
fn crashed_mail_server_is_restarted() {
    let site = Site::new("");
    site.deploy("crash");
    assert_eq!(site.loaded(), "a1 b1");
    assert!(!site.node.root.join("down").exists());
}

#[test]
fn crashed_mail_server_without_a_restart_command_keeps_its_snapshot() {
    let site = Site::new("");
    let _peer = HealthyPeer::of(&site.server);
    site.use_commands(&["reload", "health"]);
    let printed = site.deploy("crash");
    assert!(printed.contains("the mail server is down"), "{printed}");

    site.clone.push_file("b.txt", "b2\n");
    site.pull();
    assert_eq!([site.node.read("a.txt"), site.node.read("b.txt")], ["a1\n", "b1\n"]);
    fs::remove_file(site.node.root.join("down")).unwrap();
    site.pull();
    assert_eq!(site.loaded(), "a1 b1");
    assert_eq!(site.loads("crash"), 1);
}

#[test]
fn edits_do_not_keep_a_stopped_release_live() {
    // The first conflicts with the stable release, and the second fails the check.
    for (path, edit) in [("a.txt", "draft\n"), ("b.txt", "invalid\n")] {
        let site = Site::new(WAVES);
        site.use_commands(&["reload", "check"]);
        site.deploy("a2");
        site.node.write(path, edit);
        site.node.ok("rollout abort");

        let printed = text(&site.pull());

        assert_eq!(site.loaded(), "a1 b1", "{printed}");
        assert_eq!(site.loads(edit.trim()), 0);
        let mut versions = site.set_aside(path);
        versions.push(site.node.read(path));
        assert!(versions.contains(&edit.to_owned()), "{printed}");
    }
}

#[test]
fn candidate_is_reverted_on_a_full_disk_without_a_server() {
    let mut site = Site::new(WAVES);
    site.deploy("a2");
    site.node.write("b.txt", "edited\n");
    assert!(site.server.stop().success());
    site.poison("a2");
    let script = "cat /dev/zero >opt/flood; pull; cat opt/*/*/etc/.eccfg/conf/set-aside/*/b.txt";
    let Some(printed) = site.on_small_disk(script) else { return };
    assert_eq!(site.loaded(), "a1 b1", "{printed}");
    assert!(printed.contains("edited\n"), "{printed}");
}

#[test]
fn service_is_reverted_while_var_is_full() {
    if !nix::unistd::geteuid().is_root() {
        return skip_test("installing the files of a service requires root");
    }
    let site = Site::new(WAVES);
    site.node.add_service("filter");
    site.clone.write("default/filter/rules", "good\n");
    site.deploy("a2");
    site.node.promote();
    site.clone.write("default/filter/rules", "stopped\n");
    site.deploy("a3");
    site.node.ok("rollout abort");
    let script = r#"cp -a var saved && mount -t tmpfs -o size=1m small var && cp -a saved/. var || exit
        cat /dev/zero >var/flood; pull; echo "installed: $(cat etc/filter/rules)""#;
    let Some(printed) = site.on_small_disk(script) else { return };
    assert!(printed.contains("installed: good\n"), "{printed}");
}

#[test]
fn watch_reverts_before_it_exits_over_a_revoked_key() {
    let site = Site::new(WAVES);
    site.deploy("a2");
    succeeds(site.node.run("nodes revoke mta1"));
    site.poison("a2");
    let output = site.node.eccfg(&["watch"]).env_remove("ECCFG_RELOAD").output().unwrap();
    assert!(text(&output).contains("was revoked"), "{}", text(&output));
    assert_eq!(site.loaded(), "a1 b1", "{}", text(&output));
}

#[test]
fn stable_release_is_undone_while_it_keeps_filling_the_disk() {
    let site = Site::new(NO_BAKE);
    site.use_commands(&["reload", "health", "check"]);
    site.deploy("a2");
    site.node.ok("rollout wait");
    let desk = Machine::new(&site.server);
    desk.write_etc("cluster.boot", "cluster_name=default\nnode_name=desk\nautoupdate=false\n");
    desk.bootstrap("");
    succeeds(desk.run("undo --yes 3"));
    let script = "touch writing; cat /dev/zero >opt/flood; pull";
    let Some(printed) = site.on_small_disk(script) else { return };
    assert_eq!(site.loaded(), "a1 b1", "{printed}");
}

#[test]
fn node_reports_that_its_disk_is_read_only() {
    let site = Site::new(WAVES);
    site.deploy("a2");
    site.poison("a2");
    let Some(printed) = site.on_small_disk("mount -o remount,bind,ro opt; pull") else { return };
    let details = site.node.node_details();
    assert!(details.contains("Read-only file system"), "{printed}{details}");
}

#[test]
fn interrupted_trial_is_repeated_once() {
    for (kills, loaded) in [(1, "a2 b1"), (2, "a1 b1")] {
        let site = Site::new(WAVES);
        site.clone.push_file("a.txt", "a2\n");
        (0..kills).for_each(|_| site.pull_with_reload(KILL_AGENT));

        let printed = text(&site.pull());

        assert_eq!(site.loaded(), loaded, "{printed}");
        let details = site.node.node_details();
        assert_eq!(details.contains("interrupted twice"), kills == 2, "{details}");
    }
}

#[test]
fn node_that_joins_during_a_wave_starts_with_the_stable_release() {
    let site = Site::new(WAVES);
    site.deploy("a2");

    let node = Machine::named(&site.server, "mta2");

    assert_eq!(node.read("a.txt"), "a1\n");
    node.ok("pull");
    assert_eq!(node.read("a.txt"), "a2\n");
}

#[test]
fn tree_that_could_not_be_copied_after_its_trial_is_copied_before_the_next() {
    let site = Site::new(NO_BAKE);
    let obstacle = site.node.etc(".eccfg/conf/set-aside");
    fs::remove_dir(&obstacle).unwrap();
    fs::write(&obstacle, "").unwrap();
    assert!(site.deploy("a2").contains("cannot keep a copy"));
    fs::remove_file(obstacle).unwrap();

    let printed = site.deploy("refused");

    assert!(printed.contains("reverted to revision 3"), "{printed}");
}

#[test]
fn health_is_reported_after_a_boot_and_without_automatic_updates() {
    let site = Site::new(NO_BAKE);
    let state = site.node.etc(".eccfg/conf/state.json");
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap();
    fs::write(&state, fs::read_to_string(&state).unwrap().replace(boot.trim(), "earlier")).unwrap();
    succeeds(site.pull());
    assert_eq!(site.node.node_states("nodes"), ["ok"]);

    site.node.write_etc("cluster.boot", "cluster_name=default\nnode_name=mta1\nautoupdate=false\n");
    site.poison("a1");
    // Otherwise the next check would be due in 20 seconds.
    fs::remove_file(site.node.etc(".eccfg/conf/health-checked")).unwrap();
    site.node.while_watching(|| {
        eventually("the node is unhealthy", || site.node.node_states("nodes") == ["unhealthy"]);
    });
}

#[test]
fn undo_of_the_first_commit_does_not_load_the_templates() {
    let site = Site::new(NO_BAKE);

    let printed = text(&site.node.run("undo --yes 2"));

    assert!(printed.contains("only the sample configuration"), "{printed}");
    assert_eq!(site.node.read("a.txt"), "a1\n");
}

#[test]
fn abort_of_the_first_commit_does_not_load_the_sample_after_other_commits() {
    let server = Server::start();
    server.git().clone_of("default").push_file("notes.txt", "unrelated\n");
    server.git().clone_of("global").push_file("ecconfigd.conf", "rollout { bake = 600 }\n");
    let node = Machine::new(&server);
    node.write("default/ecelerity.conf", "# The site's own\n");
    succeeds(node.run(&format!("bootstrap --fingerprint {} {}", node.fingerprint, node.server)));
    succeeds(node.run("commit --add-all -m 'Add the existing files'"));
    succeeds(node.run("pull"));

    succeeds(node.run("rollout abort"));
    succeeds(node.run("pull"));

    assert_eq!(node.read("default/ecelerity.conf"), "# The site's own\n");
}

#[test]
fn revert_runs_the_hook_that_the_health_depends_on() {
    let site = Site::new("");
    let root = site.node.root.display();
    let commands = format!(
        "ECCFG_RELOAD=true\nECCFG_HOOK='sh {root}/mail-server'\nECCFG_HEALTH='sh {root}/mail-server health'\n"
    );
    site.node.write_etc("environment", &commands);

    let printed = site.deploy("bad");

    assert_eq!(site.loaded(), "a1 b1", "{printed}");
}

#[test]
fn hook_that_succeeds_on_its_second_run_is_tested() {
    let site = Site::new("");
    let root = site.node.root.display();
    let hook = format!("mkdir {root}/first-run && exit 1; sh {root}/mail-server");
    let commands = format!(
        "ECCFG_RELOAD=true\nECCFG_HOOK='{hook}'\nECCFG_HEALTH='sh {root}/mail-server health'\n"
    );
    site.node.write_etc("environment", &commands);

    let printed = site.deploy("bad");

    assert_eq!(site.loaded(), "a1 b1", "{printed}");
    assert!(printed.contains("failed its health check"), "{printed}");
}
