//! A node reverts without a server, disk space or a running mail server, and in spite of local edits.

mod file_operations;

use std::fs;
use std::process::{Command, Output};

use crate::fixture::machine::{ECCFG, HealthyPeer, Machine};
use crate::fixture::{Clone, Server, eventually, private_mounts, succeeds, text};

const WAVES: &str = "rollout { waves = ( \"100%\" ) bake = 600 }";
const KILL_AGENT: &str = "kill -KILL $AGENT";
/// For [`Site::on_small_disk`]: leaves plenty of space until the mail server loads `a1`, and none afterwards.
const FLOOD_ON_A1: &str = r#"
    mount -o remount,size=16m opt || exit
    export ECCFG_RELOAD="cd $PWD; sh ./mail-server; ! grep -q a1 loaded || cat /dev/zero >opt/flood || true""#;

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
! grep -q flood loaded || cat /dev/zero >opt/flood || true
"#;

/// A server, and a node that has loaded `a.txt` and `b.txt`.
struct Site {
    server: Server,
    clone: Clone,
    node: Machine,
}

impl Site {
    fn new(settings: &str) -> Self {
        let site = Self::before_first_pull(settings);
        succeeds(site.pull());
        site
    }

    fn before_first_pull(settings: &str) -> Self {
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
            find opt -name ballast -exec truncate -s 2M {} +
            cp -a opt copy && mount -t tmpfs -o size=6m small opt && cp -a --sparse=never copy/. opt || exit
            pull() { ECCFG_PROBE=off "$0" --root "$PWD" pull --auto; }
        "#;
        let mut command = Command::new(&wrapper[0]);
        command.args(&wrapper[1..]).args(["sh", "-c", &format!("{setup}{script}"), ECCFG]);
        Some(text(&command.current_dir(&self.node.root).output().unwrap()))
    }
}

#[test]
fn revert_sets_aside_only_the_edits_that_have_not_worked() {
    let site = Site::new("");
    site.node.write("b.txt", "hotfix\n");
    site.node.write("c.txt", "untracked\n");
    site.deploy("a2");
    site.node.write("b.txt", "hotfix\nbad draft\n");
    site.node.write("c.txt", "bad line\n");
    site.node.write("d.txt", "bad file\n");

    let printed = site.deploy("a3");
    assert_eq!(site.loaded(), "a2 hotfix untracked", "{printed}");
    assert_eq!(site.set_aside("b.txt"), ["hotfix\nbad draft\n"]);
    assert_eq!(site.set_aside("d.txt"), ["bad file\n"]);
    assert_eq!(site.node.ok("status"), "M    b.txt\n?    c.txt\n");
    let details = site.node.node_details();
    assert!(
        details.contains("uncommitted edits to b.txt, c.txt, d.txt may be the cause"),
        "{details}"
    );
}

#[test]
fn revert_keeps_an_edit_that_was_loaded_by_hand() {
    let site = Site::new("");
    site.node.write("b.txt", "hotfix\n");
    site.reload_by_hand();
    let printed = site.deploy("hang");
    assert!(printed.contains("timed out after 2 s"), "{printed}");
    assert_eq!(site.loaded(), "a1 hotfix");
}

#[test]
fn edits_return_if_they_are_not_the_cause() {
    let site = Site::new(WAVES);
    site.deploy("a2");
    site.node.write("b.txt", "hotfix\n");
    site.node.write("c.txt", "key\n");
    site.poison("^a");
    let printed = text(&site.pull());
    assert_eq!(site.loaded(), "a1 hotfix key", "{printed}");
    assert!(site.set_aside("b.txt").is_empty());
}

#[test]
fn revert_does_not_bring_back_a_discarded_edit() {
    let site = Site::new("");
    site.node.write("b.txt", "temporary\n");
    site.deploy("a2");
    site.node.write("b.txt", "b1\nrefused\n");
    site.deploy("a3");
    assert_eq!(site.loaded(), "a2 b1");
}

#[test]
fn crashed_mail_server_is_restarted_and_does_not_see_the_change_again() {
    let site = Site::new("");
    let _peer = HealthyPeer::of(&site.server);
    site.deploy("crash");
    assert_eq!(site.loaded(), "a1 b1");
    assert!(!site.node.root.join("down").exists());

    site.clone.push_file("b.txt", "b2\n");
    let printed = text(&site.pull());
    assert!(
        printed.contains("skipped, because it has the change with which revision 3"),
        "{printed}"
    );
    assert_eq!(site.loads("crash"), 1);
    site.deploy("fixed");
    assert_eq!(site.loaded(), "fixed b2");
}

#[test]
fn conflicting_edit_does_not_keep_a_stopped_release_live() {
    let site = Site::new(WAVES);
    site.deploy("a2");
    site.node.write("a.txt", "draft\n");
    site.node.write("b.txt", "hotfix\n");
    site.node.ok("rollout abort");
    succeeds(site.pull());
    assert_eq!(site.loaded(), "a1 hotfix");
    assert_eq!(site.set_aside("a.txt"), ["draft\n"]);
    assert!(site.node.node_details().contains("Set aside:"));
}

#[test]
fn node_without_a_server_keeps_its_release_after_the_bake_time() {
    let mut site = Site::new(&WAVES.replace("600", "0"));
    site.deploy("a2");
    assert!(site.server.stop().success());
    site.poison("a2");
    site.pull();
    assert_eq!(site.loaded(), "a2 b1");
}

#[test]
fn revert_without_a_server_names_the_revisions() {
    let mut site = Site::new(WAVES);
    site.deploy("a2");
    assert!(site.server.stop().success());
    // As after a crash between the end of the trial and the record of its result.
    let file = site.node.etc(".eccfg/conf/state.json");
    let mut state: serde_json::Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    let memory = &mut state["memory"];
    memory["trial"] = memory["installed"].clone();
    memory["installed"] = memory["last_stable"].clone();
    fs::write(&file, state.to_string()).unwrap();

    let printed = text(&site.pull());

    assert!(printed.contains("OK: default at revision 2, global at revision 2."), "{printed}");
}

#[test]
fn change_that_fills_the_disk_is_reverted_and_remembered() {
    for is_own_commit in [false, true] {
        let site = Site::new("");
        let _peer = HealthyPeer::of(&site.server);
        if is_own_commit {
            site.node.commit_file("a.txt", "flood\n");
        } else {
            site.clone.push_file("a.txt", "flood\n");
        }
        let Some(printed) = site.on_small_disk("pull; cat loaded; rm opt/flood; pull") else {
            return;
        };
        assert!(
            printed.contains("is full after the reload") && printed.contains("a1\nb1\n"),
            "{printed}"
        );
        assert_eq!(site.loads("flood"), 1);
    }
}

#[test]
fn disk_that_fills_during_a_revert_does_not_rule_out_the_stable_release() {
    let site = Site::new(WAVES);
    site.deploy("a2");
    site.clone.push_file("a.txt", "bad\n");
    eventually("the second candidate is assigned", || {
        site.node.ok("rollout").contains("revision 4")
    });
    // The failed trial returns to the first candidate, from which the stable release gets a trial too.
    let script = format!("{FLOOD_ON_A1}; pull; rm opt/flood && echo flooded; pull");
    let Some(printed) = site.on_small_disk(&script) else { return };
    assert_eq!(site.loads("bad"), 1, "{printed}");
    assert_eq!(site.loaded(), "a1 b1", "{printed}");
    assert!(printed.contains("flooded") && !printed.contains("revision 2 failed"), "{printed}");
}

#[test]
fn first_release_that_fills_the_disk_fails_its_trial() {
    let site = Site::before_first_pull("");
    let Some(printed) = site.on_small_disk(&format!("{FLOOD_ON_A1}; pull")) else { return };
    assert!(printed.contains("is full after the reload"), "{printed}");
}

#[test]
fn candidate_is_reverted_on_a_full_disk_without_a_server() {
    let mut site = Site::new(WAVES);
    site.deploy("a2");
    site.node.write("b.txt", "edited\n");
    assert!(site.server.stop().success());
    site.poison("a2");
    let Some(printed) =
        site.on_small_disk("find opt -name ballast -delete; cat /dev/zero >opt/flood; pull")
    else {
        return;
    };
    assert_eq!(site.loaded(), "a1 edited", "{printed}");
}

#[test]
fn node_reports_that_its_disk_is_read_only() {
    let site = Site::new(WAVES);
    site.deploy("a2");
    site.poison("a2");
    let Some(printed) = site.on_small_disk("mount -o remount,bind,ro opt; pull") else { return };
    let details = site.node.node_details();
    assert!(details.contains("Read-only file system"), "{printed}{details}");
    eventually("the rollout stops", || site.node.ok("rollout").contains("stopped"));
}

#[test]
fn undo_restarts_a_mail_server_that_died_after_its_trial() {
    let site = Site::new("");
    site.deploy("a2");
    site.node.ok("rollout wait");
    fs::write(site.node.root.join("down"), "").unwrap();
    site.clone.push_file("a.txt", "a1\n");
    eventually("the mail server runs again", || {
        site.pull();
        site.loaded() == "a1 b1"
    });
}

#[test]
fn stable_release_is_undone_while_it_keeps_filling_the_disk() {
    // One file is swapped alone, and two take a new tree.
    for other_file in ["b1\n", "b2\n"] {
        let site = Site::new("");
        site.use_commands(&["reload", "health", "check"]);
        site.clone.write("b.txt", other_file);
        site.deploy("a2");
        site.node.ok("rollout wait");
        site.clone.write("b.txt", "b1\n");
        site.clone.push_file("a.txt", "a1\n");
        let script = "touch writing; cat /dev/zero >opt/flood; pull; echo status $?";
        let Some(printed) = site.on_small_disk(script) else { return };
        assert_eq!(site.loaded(), "a1 b1", "{printed}");
        assert!(printed.contains("status 0"), "{printed}");
    }
}

#[test]
fn check_that_fails_with_space_left_still_fails_the_release() {
    let site = Site::new("");
    site.deploy("a2");
    site.node.ok("rollout wait");
    site.clone.push_file("a.txt", "a1\n");
    let script = "cat /dev/zero >opt/flood; export ECCFG_CHECK=false; pull; echo status $?";
    let Some(printed) = site.on_small_disk(script) else { return };
    assert!(printed.contains("status 9"), "{printed}");
}

#[test]
fn abort_does_not_load_a_draft_that_the_check_rejects() {
    let site = Site::new(WAVES);
    site.use_commands(&["reload", "check"]);
    site.deploy("a2");
    site.node.write("b.txt", "invalid\n");
    site.node.write("c.txt", "hotfix\n");
    site.node.ok("rollout abort");
    succeeds(site.pull());
    assert_eq!(site.loaded(), "a1 b1 hotfix");
    assert_eq!(site.loads("invalid"), 0);
    assert_eq!(site.set_aside("b.txt"), ["invalid\n"]);
}

#[test]
fn draft_that_fails_the_check_does_not_rule_out_the_stable_release() {
    let site = Site::new(WAVES);
    site.use_commands(&["reload", "health", "check"]);
    site.deploy("a2");
    site.node.ok("rollout abort");
    fs::write(site.node.root.join("down"), "").unwrap();
    (0..3).for_each(|_| _ = site.pull());
    site.node.write("b.txt", "invalid\n");
    assert_eq!(site.pull().status.code(), Some(9));

    site.node.write("b.txt", "b1\n");
    fs::remove_file(site.node.root.join("down")).unwrap();
    succeeds(site.pull());
    assert_eq!(site.loaded(), "a1 b1");
}

#[test]
fn mail_server_that_a_draft_has_crashed_can_be_started_by_hand() {
    let site = Site::new("");
    site.use_commands(&["reload", "health"]);
    site.node.write("b.txt", "crash\n");
    site.deploy("a2");
    assert_eq!(site.node.read("b.txt"), "b1\n");
    assert_eq!(site.set_aside("b.txt"), ["crash\n"]);
}

#[test]
fn retried_revert_does_not_load_a_new_draft_that_the_check_rejects() {
    let site = Site::new(WAVES);
    site.use_commands(&["reload", "health", "check"]);
    site.deploy("a2");
    site.node.ok("rollout abort");
    fs::write(site.node.root.join("down"), "").unwrap();
    site.pull();

    site.node.write("b.txt", "invalid\n");
    fs::remove_file(site.node.root.join("down")).unwrap();
    let printed = text(&site.pull());
    assert_eq!(site.loads("invalid"), 0, "{printed}");
    assert_eq!(site.loaded(), "a1 b1", "{printed}");
    assert_eq!(site.set_aside("b.txt"), ["invalid\n"]);
}

#[test]
fn node_whose_first_trial_was_unsuccessful_reverts_the_next_bad_release() {
    for settings in ["", WAVES] {
        for reload in ["false", KILL_AGENT] {
            let site = Site::before_first_pull(settings);
            site.pull_with_reload(reload);

            let printed = site.deploy("refused");

            assert_eq!(site.loaded(), "a1 b1", "{settings}, {reload}: {printed}");
        }
    }
}

#[test]
fn interrupted_first_trial_is_repeated() {
    let site = Site::before_first_pull(WAVES);
    site.pull_with_reload(KILL_AGENT);

    succeeds(site.pull());

    assert_eq!(site.loads("a1"), 2);
}

#[test]
fn interrupted_stable_release_can_be_retried_during_a_stop() {
    let site = Site::before_first_pull(WAVES);
    site.pull_with_reload(KILL_AGENT);
    site.poison("a1");
    let printed = text(&site.pull());
    assert!(printed.contains("eccfg pull --retry"), "{printed}");
    site.clone.push_file("a.txt", "a2\n");
    site.node.ok("rollout abort");
    site.poison("bad");

    site.node.ok("pull --retry");
}

#[test]
fn mail_server_that_starts_only_with_a_fix_is_restarted_in_the_same_pull() {
    let site = Site::new("");
    let _peer = HealthyPeer::of(&site.server);
    site.use_commands(&["reload", "health"]);
    site.deploy("crash");
    let script = MAIL_SERVER.replace("rm -f down", "grep -q fix opt/*/*/etc/conf/a.txt && rm down");
    fs::write(site.node.root.join("mail-server"), script).unwrap();
    site.use_commands(&["reload", "health", "restart"]);
    site.clone.push_file("a.txt", "fix\n");

    let printed = text(&site.pull());

    assert_eq!(site.loaded(), "fix b1", "{printed}");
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
