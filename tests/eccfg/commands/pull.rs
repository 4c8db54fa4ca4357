//! `eccfg pull`.

use std::fs;
use std::process::Command;

use crate::fixture::conflict::ConflictingPair;
use crate::fixture::machine::Machine;
use crate::fixture::{Server, succeeds, text};

#[test]
fn up_to_date_pull_prints_ok_and_records_only_the_time_of_its_health_check() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let all = || {
        let mut find = Command::new("find");
        find.arg(&machine.root).args(["!", "-name", "health-checked"]);
        succeeds(find.args(["-printf", "%p %i %s %T@ %C@\n"]).output().unwrap())
    };
    // The first pull scans for local changes and caches the result for five minutes.
    machine.ok("pull");
    let before = all();
    assert_eq!(machine.ok("pull"), "OK: default at revision 1, global at revision 1.\n");
    assert_eq!(machine.ok("pull --quiet"), "");
    assert_eq!(all(), before);
}

#[test]
fn quiet_pull_prints_nothing() {
    let server = Server::start();
    let machine = Machine::of(&server);
    server.git().clone_of("default").push_file("new.conf", "new\n");
    assert_eq!(machine.ok("pull --quiet"), "");
    assert_eq!(machine.read("new.conf"), "new\n");
}

#[test]
fn debug_logs_each_step_with_its_duration() {
    let server = Server::start();
    let machine = Machine::of(&server);
    server.git().clone_of("default").push_file("new.conf", "new\n");
    let printed = machine.warns("pull --debug");
    for step in ["connect", "poll", "fetch", "scan", "merge", "build", "swap", "ECCFG_RELOAD"] {
        assert!(printed.contains(step), "{step}: {printed}");
    }
    assert!(printed.lines().all(|line| line.contains("ms") || line.contains("s ")), "{printed}");
    assert!(!printed.contains(&machine.password), "{printed}");
}

#[test]
fn merge_strategies_are_mutually_exclusive() {
    let server = Server::start();
    let machine = Machine::of(&server);
    for line in ["pull --mine --theirs", "pull --mine --manual", "pull -theirs -manual"] {
        machine.fails(2, line);
    }
}

#[test]
fn warns_when_the_current_directory_is_in_the_old_tree() {
    let server = Server::start();
    let machine = Machine::of(&server);
    server.git().clone_of("default").push_file("new.conf", "new\n");
    let here = machine.conf.join("default");
    let output = machine.eccfg(&["pull"]).current_dir(&here).output().unwrap();
    let printed = text(&output);
    assert!(printed.contains("OK") && printed.contains("has been invalidated"), "{printed}");
    assert!(printed.contains(&format!("    cd {}\n", here.display())), "{printed}");
    let output = machine.eccfg(&["pull"]).current_dir(&here).output().unwrap();
    assert!(!text(&output).contains("invalidated"), "{}", text(&output));
}

#[test]
fn warns_about_the_current_directory_even_if_no_file_changed() {
    let server = Server::start();
    let one = Machine::of(&server);
    let two = Machine::of(&server);
    one.commit_file("new.conf", "new\n");
    two.write("new.conf", "new\n");
    let output = two.eccfg(&["pull"]).current_dir(&two.conf).output().unwrap();
    assert!(text(&output).contains("has been invalidated"), "{}", text(&output));
    two.assert_clean();
}

#[test]
fn failed_reload_is_reported_after_the_files_are_updated() {
    let server = Server::start();
    let machine = Machine::of(&server);
    server.git().clone_of("default").push_file("new.conf", "new\n");
    let output = machine.pull_while_down("echo no such listener >&2; exit 3");
    assert_eq!(output.status.code(), Some(7));
    let printed = text(&output);
    assert!(
        printed.contains("the files are in place") && printed.contains("no such listener"),
        "{printed}"
    );
    assert_eq!(machine.read("new.conf"), "new\n");
    machine.assert_clean();
}

#[test]
fn next_pull_retries_a_failed_reload() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let clone = server.git().clone_of("default");
    clone.push_file("new.conf", "new\n");
    let fails = || machine.pull_while_down("false").status.code();
    assert_eq!((fails(), fails()), (Some(7), Some(7)), "the second pull also reports the failure");
    machine.ok("pull");
    assert_eq!(machine.reloads(), 1);
    machine.ok("pull");
    assert_eq!(machine.reloads(), 1, "the reload is no longer pending");
    clone.push_file("new.conf", "newer\n");
    machine.write_etc("cluster.boot", "cluster_name=default\nreload_config_on_update=false\n");
    machine.ok("pull");
    assert_eq!(machine.reloads(), 1, "cluster.boot disables the reload");
}

#[test]
fn next_pull_reloads_after_a_conflict_is_resolved() {
    let pair = ConflictingPair::new();
    let two = &pair.two;
    two.fails(1, "pull --manual");
    two.write("both.conf", "both\n");
    two.write("new.conf", "both\n");
    two.ok("resolve both.conf gone.conf left.conf new.conf");
    two.ok("pull");
    assert_eq!(two.reloads(), 1);
    two.ok("pull");
    assert_eq!(two.reloads(), 1);
}

#[test]
fn reload_command_is_read_from_the_environment_file() {
    let server = Server::start();
    let machine = Machine::of(&server);
    server.git().clone_of("default").push_file("new.conf", "new\n");
    let marker = machine.root.join("marker");
    machine.write_etc("environment", &format!("ECCFG_RELOAD='touch {}'\n", marker.display()));
    let mut command = machine.eccfg(&["pull"]);
    assert!(command.env_remove("ECCFG_RELOAD").output().unwrap().status.success());
    assert!(marker.exists());
}

#[test]
fn cluster_boot_can_disable_the_reload() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write_etc("cluster.boot", "cluster_name=default\nreload_config_on_update=false\n");
    server.git().clone_of("default").push_file("new.conf", "new\n");
    machine.ok("pull");
    assert_eq!((machine.read("new.conf").as_str(), machine.reloads()), ("new\n", 0));
}

#[test]
fn automatic_pulls_obey_cluster_boot() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.store_password(&server);
    let clone = server.git().clone_of("default");
    clone.push_file("new.conf", "1\n");
    machine.write_etc("cluster.boot", "cluster_name=default\nautoupdate=false\n");
    assert!(machine.ok("pull --auto").contains("autoupdate=false"));
    assert!(!machine.has("new.conf"));
    machine.write_etc("cluster.boot", "cluster_name=default\nautoupdate=ifunchanged\n");
    machine.write("default/common.conf", "changed\n");
    assert!(machine.ok("pull --auto").contains("autoupdate=ifunchanged"));
    assert!(!machine.has("new.conf"));
    machine.ok("revert default/common.conf");
    machine.write("unknown.conf", "unknown\n");
    machine.ok("pull --auto --quiet");
    assert_eq!(machine.read("new.conf"), "1\n");
    machine.write("default/common.conf", "changed\n");
    machine.write_etc("cluster.boot", "cluster_name=default\nautoupdate=true\n");
    clone.push_file("new.conf", "2\n");
    machine.ok("pull --auto");
    assert_eq!(
        (machine.read("new.conf"), machine.read("default/common.conf")),
        ("2\n".into(), "changed\n".into())
    );
    machine.write_etc("cluster.boot", "cluster_name=default\nautoupdate=false\n");
    clone.push_file("new.conf", "3\n");
    machine.ok("pull");
    assert_eq!(machine.read("new.conf"), "3\n", "a manual pull ignores autoupdate");
}

#[test]
fn automatic_pull_without_a_password_suggests_store_password() {
    let server = Server::start();
    let machine = Machine::of(&server).without_key();
    let printed = machine.fails(3, "pull --auto");
    assert!(printed.contains("eccfg store-password"), "{printed}");
}

#[test]
fn several_servers_are_tried_in_order() {
    let server = Server::start();
    let machine = Machine::of(&server);
    server.git().clone_of("default").push_file("new.conf", "new\n");
    machine.write_etc("cluster.boot", "cluster_name=default\nrepo=127.0.0.1:1,auto\n");
    machine.ok("pull");
    assert_eq!(machine.read("new.conf"), "new\n");
    machine.write_etc("cluster.boot", "cluster_name=default\nrepo=127.0.0.1:1,127.0.0.1:2\n");
    let printed = machine.fails(4, "pull");
    assert!(printed.contains("127.0.0.1:1") && printed.contains("127.0.0.1:2"), "{printed}");
}

#[test]
fn invalid_cluster_boot_is_reported_with_its_line_number() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write_etc("cluster.boot", "cluster_name=default\nautoupdate=perhaps\n");
    let printed = machine.fails(1, "pull");
    assert!(printed.contains("cluster.boot: line 2: invalid value"), "{printed}");
}

#[test]
fn modes_and_untracked_files_are_preserved() {
    let server = Server::start_without_validation();
    let machine = Machine::of(&server);
    machine.chmod("default/common.conf", 0o600);
    machine.chmod("default/ecelerity.conf", 0o640);
    machine.chmod("default", 0o750);
    machine.chmod(".", 0o700);
    machine.write("default/key.pem", "key\n");
    machine.chmod("default/key.pem", 0o400);
    fs::create_dir_all(machine.conf.join("spool/empty")).unwrap();
    machine.chmod("spool/empty", 0o711);
    machine.write("vendor/.git/config", "[core]\n");
    machine.write("vendor/file", "file\n");
    nix::unistd::mkfifo(&machine.conf.join("fifo"), nix::sys::stat::Mode::S_IRWXU).unwrap();
    let clone = server.git().clone_of("default");
    clone.push_file("default/common.conf", "changed\n");
    assert_eq!(machine.ok("status"), "?    default/key.pem\n?    vendor/file\n");
    machine.ok("pull");
    let modes = [
        "default/common.conf",
        "default/ecelerity.conf",
        "default",
        ".",
        "default/key.pem",
        "spool/empty",
    ]
    .map(|path| machine.mode(path));
    assert_eq!(modes, [0o600, 0o640, 0o750, 0o700, 0o400, 0o711]);
    assert_eq!(machine.read("default/common.conf"), "changed\n");
    assert_eq!(machine.read("vendor/.git/config"), "[core]\n");
    assert!(machine.has("fifo"));
}

#[test]
fn new_node_directory_needs_a_restart() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write_etc("cluster.boot", "cluster_name=default\nnode_name=mta1\n");
    let clone = server.git().clone_of("default");
    clone.push_file("mta2/a.conf", "1\n");
    machine.ok("pull");
    clone.push_file("mta1/a.conf", "1\n");
    let expected = "restart the mail server to apply the new node directory mta1\n";
    assert!(machine.warns("pull").ends_with(expected));
    clone.push_file("mta1/b.conf", "1\n");
    machine.ok("pull");
}

#[test]
fn renames_are_followed() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let lines: String = (0..40).map(|number| format!("line {number}\n")).collect();
    clone.push_file("old.conf", &lines);
    let machine = Machine::of(&server);
    machine.write("old.conf", lines.replace("line 3\n", "mine\n"));
    succeeds(clone.git(&["mv", "old.conf", "new.conf"]));
    clone.push_file("new.conf", lines.replace("line 30\n", "theirs\n"));
    machine.ok("pull");
    assert!(!machine.has("old.conf"));
    let both = lines.replace("line 3\n", "mine\n").replace("line 30\n", "theirs\n");
    assert_eq!(machine.read("new.conf"), both);
    assert_eq!(machine.ok("status"), "M    new.conf\n");
}

#[test]
fn file_replaces_an_empty_directory() {
    let server = Server::start();
    let machine = Machine::of(&server);
    fs::create_dir_all(machine.conf.join("thing/empty")).unwrap();
    server.git().clone_of("default").push_file("thing", "file\n");
    machine.ok("pull");
    assert_eq!(machine.read("thing"), "file\n");
    assert_eq!(machine.mode("thing") & 0o111, 0);
    machine.assert_clean();
}

#[test]
fn untracked_file_that_blocks_a_directory_is_not_lost() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("thing", "mine\n");
    machine.write("other/mine", "mine\n");
    let clone = server.git().clone_of("default");
    clone.write("thing/inside", "x\n");
    clone.push_file("other", "x\n");
    let printed = machine.fails(1, "pull");
    assert!(printed.contains("thing") || printed.contains("other"), "{printed}");
    for strategy in ["--mine", "--theirs", "--manual"] {
        machine.run(&format!("pull {strategy}"));
        let is_kept = machine.files().iter().any(|path| {
            path.starts_with("thing") && fs::read(machine.conf.join(path)).unwrap() == b"mine\n"
        });
        assert!(is_kept || strategy == "--theirs", "{strategy}: {:?}", machine.files());
        assert_eq!(machine.read("other/mine"), "mine\n", "{strategy}");
    }
}

#[test]
fn git_gc_and_worktree_prune_are_harmless() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let clone = server.git().clone_of("default");
    for number in 0..3 {
        clone.push_file("new.conf", format!("{number}\n"));
        machine.ok("pull");
        for directory in [".", "global"] {
            machine.git(directory, &["worktree", "prune"]);
            machine.git(directory, &["gc", "--quiet", "--prune=now"]);
        }
        machine.assert_clean();
    }
}

#[test]
fn works_from_a_deleted_current_directory() {
    let server = Server::start();
    let machine = Machine::of(&server);
    server.git().clone_of("default").push_file("new.conf", "new\n");
    let script = format!(
        "mkdir '{0}/gone' && cd '{0}/gone' && rmdir '{0}/gone' && \"$@\" pull && \"$@\" status new.conf",
        machine.root.display()
    );
    let eccfg = machine.eccfg(&[]);
    let mut shell = Command::new("sh");
    shell.args(["-c", &script, "sh"]).arg(eccfg.get_program()).args(eccfg.get_args());
    shell.envs(eccfg.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let output = shell.output().unwrap();
    assert!(output.status.success() && output.stderr.is_empty(), "{}", text(&output));
    assert_eq!(machine.reloads(), 1);
}

#[test]
fn manual_keeps_the_local_side_of_binary_files_and_symlinks_and_marks_them() {
    use std::os::unix::fs::symlink;
    let server = Server::start();
    let one = Machine::of(&server);
    let two = Machine::of(&server);
    one.write("binary", [0, 1]);
    symlink("old", one.conf.join("link")).unwrap();
    one.ok("commit --add-all -m Both");
    two.ok("pull");
    for (machine, byte, target) in [(&one, 2, "theirs"), (&two, 3, "mine")] {
        machine.write("binary", [0, byte]);
        machine.remove("link");
        symlink(target, machine.conf.join("link")).unwrap();
    }
    one.ok("commit -m Theirs");
    let printed = two.fails(1, "pull --manual");
    assert!(printed.contains("C    binary  (") && printed.contains("C    link  ("), "{printed}");
    assert_eq!(fs::read(two.conf.join("binary")).unwrap(), [0, 3]);
    assert_eq!(fs::read_link(two.conf.join("link")).unwrap().to_str(), Some("mine"));
    two.ok("resolve --revert link");
    assert_eq!(fs::read_link(two.conf.join("link")).unwrap().to_str(), Some("theirs"));
    two.ok("resolve binary");
    assert_eq!(two.ok("status"), "M    binary\n");
    two.ok("commit -m Mine");
    two.assert_clean();
}

#[test]
fn node_switches_to_the_subcluster_in_cluster_boot() {
    let server = Server::start_without_validation();
    let machine = Machine::of(&server);
    machine.write("default/common.conf", "mine\n");
    machine.write("own.conf", "own\n");
    machine.write_etc("cluster.boot", "cluster_name=west\n");
    assert!(machine.fails(1, "pull").contains("west"), "it does not exist yet");
    machine.ok("subcluster copy --with-history default west");
    machine.ok("register");
    // The subclusters share their history at first, and then diverge.
    machine.ok("pull");
    assert!(machine.ok("info").contains("Subcluster: west\n"));
    let west = server.git().clone_of("west");
    west.push_file("west.conf", "west\n");
    server.git().clone_of("default").push_file("default.conf", "default\n");
    machine.ok("pull");
    machine.ok("commit -m Mine default/common.conf");
    assert_eq!((server.revision("west"), server.revision("default")), (3, 2));
    machine.write_etc("cluster.boot", "cluster_name=default\n");
    machine.ok("register");
    let printed = machine.ok("pull");
    assert!(
        printed.contains("A    default.conf\n") && printed.contains("D    west.conf\n"),
        "{printed}"
    );
    assert_eq!(machine.ok("status"), "?    own.conf\n");
    assert_eq!(
        machine.git(".", &["config", "remote.origin.url"]).trim(),
        server.url("/config/default")
    );
    machine.ok("pull");
}

#[test]
fn switching_subclusters_preserves_local_changes() {
    let server = Server::start_without_validation();
    let machine = Machine::of(&server);
    machine.ok("subcluster create west");
    server.git().clone_of("west").push_file("default/common.conf", "west\n");
    machine.write("default/common.conf", "mine\n");
    machine.write_etc("cluster.boot", "cluster_name=west\n");
    machine.ok("register");
    assert!(machine.fails(1, "pull").contains("C    default/common.conf"));
    assert!(machine.ok("info").contains("Subcluster: default\n"));
    machine.write_etc("cluster.boot", "cluster_name=default\n");
    machine.ok("register");
    server.git().clone_of("default").push_file("new.conf", "new\n");
    machine.ok("pull");
    assert_eq!(
        (machine.read("default/common.conf"), machine.has("new.conf")),
        ("mine\n".into(), true)
    );
}

#[test]
fn node_does_not_switch_to_global_automatically() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write_etc("cluster.boot", "cluster_name=global\n");
    assert!(
        machine.fails(1, "pull").contains("move the working copy away and run `eccfg bootstrap")
    );
}

#[test]
fn file_and_directory_with_the_same_name_conflict() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    clone.push_file("there/a.conf", "old\n");
    let machine = Machine::of(&server);
    machine.remove("there/a.conf");
    fs::remove_dir(machine.conf.join("there")).unwrap();
    machine.write("there", "mine\n");
    machine.write("tag", "mine\n");
    clone.write("tag", "theirs\n");
    clone.push_file("there/a.conf", "theirs\n");
    let printed = machine.fails(1, "pull");
    assert!(
        printed.contains("C    there  (a file on one side, a directory on the other)\n"),
        "{printed}"
    );
    assert!(printed.contains("C    tag  (added both locally and upstream)\n"), "{printed}");
    let printed = machine.fails(1, "pull --manual");
    assert!(
        printed.contains("there: it is a directory on one side and a file on the other"),
        "{printed}"
    );
    assert_eq!(machine.read("there"), "mine\n");
    machine.ok("pull --theirs");
    machine.assert_clean();
    assert_eq!(machine.read("there/a.conf"), "theirs\n");
}

#[test]
fn dry_run_shows_what_would_change_and_changes_nothing() {
    let server = Server::start();
    let one = Machine::of(&server);
    let two = Machine::of(&server);
    assert_eq!(two.ok("pull --dry-run"), "Already up to date.\n");
    one.commit_file("default/new.conf", "new\n");
    let printed = two.ok("pull --dry-run");
    assert_eq!(
        printed,
        "A    default/new.conf\nDry run: no files were changed. To apply these changes, run `eccfg pull`.\n"
    );
    two.write("default/new.conf", "mine\n");
    let printed = two.fails(1, "pull --dry-run");
    assert!(
        printed.contains("C    default/new.conf  (added both locally and upstream)"),
        "{printed}"
    );
    assert!(printed.contains("`eccfg diff --server`"), "{printed}");
    assert!(two.ok("pull --dry-run --theirs").contains("U    default/new.conf"));
    assert_eq!(two.read("default/new.conf"), "mine\n");
    assert!(two.ok("info").contains("\nRevision: 1\n"));
    two.ok("pull --theirs");
    two.assert_clean();
}
