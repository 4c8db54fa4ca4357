//! The configuration check on the node, and what happens to files that fail it.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::net::UnixDatagram;
use std::process::Command;

use crate::fixture::machine::{ECCFG, HealthyPeer, Machine};
use crate::fixture::{Clone, Server, private_mounts, scaled, scratch_dir, shortened, text};

/// Configures a check that rejects files containing `broken`, plus further settings.
pub fn check_with(machine: &Machine, command: &str, settings: &str) {
    // grep exits with 1 if it finds nothing, and with 2 on a read error.
    let search = "grep -rn --include='*.conf' broken \"$ECCFG_TREE\"; test $? = 1";
    let record = machine.root.join("checked");
    let command =
        format!("echo \"$ECCFG_TREE\" >>'{}'; {command} {{ {search}; }}", record.display());
    let command = shlex::try_quote(&command).unwrap();
    machine.write_etc("environment", &format!("ECCFG_CHECK={command}\n{settings}\n"));
}

/// The paths of the trees that were checked.
fn checked(machine: &Machine) -> Vec<String> {
    let record = fs::read_to_string(machine.root.join("checked")).unwrap_or_default();
    record.lines().map(str::to_owned).collect()
}

/// A server, a clone to push from, and a machine with a working copy.
fn site() -> (Server, Clone, Machine) {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    clone.push_file("x.conf", "1\n");
    let machine = Machine::of(&server);
    machine.store_password(&server);
    (server, clone, machine)
}

#[test]
fn rejected_files_never_go_live_and_the_reason_is_reported() {
    let (_server, clone, machine) = site();
    check_with(&machine, "test -e \"$ECCFG_TREE/mine\" &&", "");
    machine.write("mine", "mine\n");
    let inode = || fs::metadata(&machine.conf).unwrap().ino();
    let before = inode();
    clone.write("new.conf", "new\n");
    clone.push_file("x.conf", "broken\n");
    let printed = machine.fails(9, "pull");
    let reason = "revision 3 failed its configuration check";
    assert!(printed.contains(reason) && printed.contains("x.conf:1:broken"), "{printed}");
    assert_eq!((machine.read("x.conf"), machine.read("mine")), ("1\n".into(), "mine\n".into()));
    assert!(!machine.has("new.conf"));
    assert_eq!((inode(), machine.reloads()), (before, 0));
    machine.assert_no_leftovers();
    let printed = machine.fails(1, "nodes default");
    assert!(printed.contains("  failed\n") && printed.contains(reason), "{printed}");
    assert!(machine.node_details().contains("x.conf:1:broken"), "{}", machine.node_details());
    machine.ok("revert x.conf");
    assert!(machine.fails(1, "nodes default").contains(reason), "it is still rejected");
    assert_eq!(checked(&machine)[0], machine.etc(".conf.new").to_str().unwrap());
}

#[test]
fn manual_pull_logs_a_rejection_to_the_journal() {
    let Some(wrapper) = private_mounts() else { return };
    let (_server, clone, machine) = site();
    check_with(&machine, "", "");
    clone.push_file("x.conf", "broken\n");
    let directory = scratch_dir();
    let journal = UnixDatagram::bind(directory.path().join("socket")).unwrap();
    let script = "mount -t tmpfs none /run && mkdir -p /run/systemd/journal || exit 99
        mount --bind \"$1\" /run/systemd/journal && exec \"$2\" --root \"$3\" pull -u admin";
    let output = Command::new(&wrapper[0])
        .args(&wrapper[1..])
        .args(["sh", "-c", script, "sh"])
        .args([directory.path(), ECCFG.as_ref(), &machine.root])
        .env("ECCFG_PASSWORD", &machine.password)
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(9), "{}", text(&output));
    journal.set_nonblocking(true).unwrap();
    let mut entry = [0; 4096];
    let length = journal.recv(&mut entry).unwrap();
    let entry = String::from_utf8_lossy(&entry[..length]);
    assert!(entry.contains("SYSLOG_IDENTIFIER=eccfg\n"), "{entry}");
    assert!(entry.contains("MESSAGE=revision 3 failed its configuration check"), "{entry}");
    assert!(entry.contains("x.conf:1:broken"), "{entry}");
}

#[test]
fn rejected_revision_is_retried_on_request_or_with_a_newer_one() {
    let (server, clone, machine) = site();
    let peer = HealthyPeer::of(&server);
    check_with(&machine, "", "");
    clone.push_file("x.conf", "broken\n");
    machine.fails(9, "pull --auto");
    assert_eq!(machine.ok("pull --auto"), "", "the timer does not repeat the error");
    let printed = machine.fails(9, "pull");
    assert!(
        printed.contains("failed its configuration check")
            && printed.contains("eccfg rollout retry"),
        "{printed}"
    );
    assert_eq!(checked(&machine).len(), 1);
    machine.fails(9, "pull --retry");
    assert_eq!(checked(&machine).len(), 2);
    clone.push_file("y.conf", "2\n");
    machine.fails(9, "pull --auto");
    assert_eq!(checked(&machine).len(), 3);
    clone.push_file("x.conf", "2\n");
    assert!(machine.ok("pull --auto").contains("U    x.conf\n"));
    assert_eq!(machine.reloads(), 1);
    peer.pull();
    machine.ok("nodes default");

    clone.push_file("x.conf", "broken\n");
    machine.fails(9, "pull");
    machine.write_etc("environment", "ECCFG_CHECK=true\n");
    assert_eq!(machine.ok("pull --auto"), "");
    machine.ok("pull --retry");
    assert_eq!(machine.read("x.conf"), "broken\n");
    machine.assert_clean();
}

#[test]
fn single_file_update_is_checked_with_the_full_tree_and_swaps_only_that_file() {
    let (server, clone, machine) = site();
    let _peer = HealthyPeer::of(&server);
    let record = machine.root.join("files");
    let list_files = format!("(cd \"$ECCFG_TREE\"; find . ! -type d >'{}');", record.display());
    check_with(&machine, &list_files, "");
    machine.write("mine", "mine\n");
    let inode = || fs::metadata(&machine.conf).unwrap().ino();
    let before = inode();
    clone.push_file("x.conf", "broken\n");
    assert!(machine.fails(9, "pull").contains("x.conf:1:broken"));
    assert_eq!(machine.read("x.conf"), "1\n");
    let checked = fs::read_to_string(record).unwrap();
    let checked = checked.lines().map(|path| path.trim_start_matches("./"));
    let mut checked: Vec<&str> = checked.filter(|path| !path.ends_with(".git")).collect();
    checked.sort_unstable();
    assert_eq!(checked, machine.files());
    clone.push_file("x.conf", "2\n");
    machine.ok("pull");
    assert_eq!((machine.read("x.conf"), inode()), ("2\n".into(), before));
    machine.assert_no_leftovers();
}

#[test]
fn files_are_checked_before_the_reload_that_follows_a_resolved_conflict() {
    let (_server, clone, machine) = site();
    machine.ok("pull");
    check_with(&machine, "", "");
    machine.write("x.conf", "mine\n");
    clone.push_file("x.conf", "broken\n");
    machine.fails(1, "pull --manual");
    machine.ok("resolve --theirs x.conf");
    assert!(machine.fails(9, "pull").contains("x.conf:1:broken"));
    assert_eq!(machine.read("x.conf"), "1\n");
}

#[test]
fn node_reverts_its_own_commit_if_the_check_rejects_it() {
    let (server, _clone, machine) = site();
    let _peer = HealthyPeer::of(&server);
    machine.ok("pull");
    check_with(&machine, "", "");
    machine.write("x.conf", "broken\n");
    machine.warns("commit -m broken");
    assert!(machine.fails(9, "pull").contains("x.conf:1:broken"));
    assert!(machine.fails(1, "nodes default").contains("  failed\n"));
    assert_eq!(machine.read("x.conf"), "1\n");
    check_with(&machine, "exit 0;", "");
    machine.ok("pull --retry");
    assert_eq!(machine.read("x.conf"), "broken\n");
}

#[test]
fn rejected_local_commit_is_neither_recommended_nor_reloaded_after_a_failed_update() {
    let (_server, clone, machine) = site();
    machine.ok("pull");
    check_with(&machine, "", "");
    machine.write("x.conf", "broken\n");
    assert!(machine.warns("commit -m broken").contains("x.conf:1:broken"));
    clone.git(&["pull"]);
    clone.push_file("x.conf", "fatal\n");
    let reload = format!("! grep -r --include=x.conf fatal '{}'", machine.conf.display());
    let errors = text(&machine.eccfg(&["pull"]).env("ECCFG_RELOAD", reload).output().unwrap());
    assert!(errors.contains("x.conf:fatal"), "{errors}");
    assert_eq!(machine.read("x.conf"), "1\n");
}

#[test]
fn failed_live_check_reverts_and_keeps_concurrent_edits() {
    let (server, clone, machine) = site();
    let _peer = HealthyPeer::of(&server);
    let edit = "cd \"$ECCFG_TREE\"; cp old new; echo late >>new; mv new old; echo late >late; \
                rm gone; echo late >>new.conf;";
    machine.write("old", "mine\n");
    machine.write("gone", "gone\n");
    machine.ok("pull");
    check_with(&machine, edit, "ECCFG_CHECK_LIVE=yes");
    clone.write("new.conf", "new\n");
    clone.push_file("x.conf", "broken\n");
    let printed = machine.fails(9, "pull");
    assert!(printed.contains("x.conf:1:broken"), "{printed}");
    assert!(printed.contains("saved as new.conf.mine"), "{printed}");
    assert_eq!(checked(&machine), [machine.conf.to_str().unwrap()]);
    assert_eq!(machine.read("x.conf"), "1\n");
    assert_eq!(machine.read("old"), "mine\nlate\n");
    assert_eq!(machine.read("late"), "late\n");
    assert_eq!(machine.read("new.conf.mine"), "new\nlate\n");
    assert!(!machine.has("new.conf") && !machine.has("gone"));
    assert_eq!(machine.ok("status"), "?    late\n?    new.conf.mine\n?    old\n");
    assert_eq!(machine.reloads(), 1);
    machine.assert_no_leftovers();

    machine.remove("new.conf.mine");
    machine.write("gone", "gone\n");
    clone.push_file("x.conf", "2\n");
    // With a strategy, the edits get no check of their own.
    machine.ok("pull --mine");
    assert!(!machine.has("gone"));
    assert_eq!(
        (machine.read("x.conf"), machine.read("old")),
        ("2\n".into(), "mine\nlate\nlate\n".into())
    );
}

#[test]
fn failed_live_check_of_a_single_file_reverts_only_that_file() {
    let (server, clone, machine) = site();
    let _peer = HealthyPeer::of(&server);
    let lines = "1\n2\n3\n4\n5\n6\n7\n8\n9\n";
    clone.push_file("x.conf", lines);
    machine.ok("pull");
    let edit = "cd \"$ECCFG_TREE\"; sed s/9/nine/ x.conf >new; mv new x.conf;";
    check_with(&machine, edit, "ECCFG_CHECK_LIVE=yes");
    let inode = || fs::metadata(&machine.conf).unwrap().ino();
    let before = inode();
    clone.push_file("x.conf", lines.replace('1', "broken"));
    assert!(machine.fails(9, "pull").contains("x.conf:1:broken"));
    assert_eq!(machine.read("x.conf"), lines.replace('9', "nine"));
    machine.assert_no_leftovers();
    machine.ok("revert x.conf");
    clone.push_file("x.conf", lines.replace('1', "one"));
    machine.ok("pull");
    assert_eq!(machine.read("x.conf"), lines.replace('1', "one").replace('9', "nine"));
    assert_eq!(machine.ok("status"), "M    x.conf\n");
    machine.ok("revert x.conf");

    let delete = "ECCFG_CHECK='rm \"$ECCFG_TREE/x.conf\"; false'\nECCFG_CHECK_LIVE=yes\n";
    machine.write_etc("environment", delete);
    clone.push_file("x.conf", "broken\n");
    machine.fails(9, "pull");
    assert_eq!(machine.read("x.conf"), lines.replace('1', "one"));
    machine.assert_clean();
    assert_eq!(inode(), before, "the tree was never swapped");
}

#[test]
fn validate_config_is_the_default_check_and_runs_on_live_files() {
    let (server, clone, machine) = site();
    let _peer = HealthyPeer::of(&server);
    let program = machine.root.join("opt/msys/ecelerity/bin/validate_config");
    fs::create_dir_all(program.parent().unwrap()).unwrap();
    let install_check = |words: &str, code: u8| {
        let conf = machine.conf.display();
        let script =
            format!("#!/bin/sh\ngrep -q new '{conf}/x.conf' && echo \"{words}\"\nexit {code}\n");
        fs::write(&program, script).unwrap();
        fs::set_permissions(&program, Permissions::from_mode(0o755)).unwrap();
    };
    let syntax_error = "Syntax error in x.conf at line 1 near 'new'";
    for (words, code, is_accepted) in [
        ("Configuration valid", 0, true),
        ("Configuration valid", 20, true),
        (syntax_error, 0, false),
        (syntax_error, 1, false),
        ("no license", 1, false),
        ("No configuration found", 0, false),
    ] {
        install_check(words, code);
        let content = format!("new {words} {code}\n");
        clone.push_file("x.conf", &content);
        let output = machine.run("pull --retry");
        let expected = if is_accepted { 0 } else { 9 };
        assert_eq!(output.status.code(), Some(expected), "{words} {code}: {}", text(&output));
        assert_eq!(machine.read("x.conf") == content, is_accepted, "{words} {code}");
        assert!(is_accepted || text(&output).contains(words), "{}", text(&output));
    }
    let elsewhere = machine.root.join("elsewhere/conf");
    machine.ok(&format!("bootstrap --wc '{}' {}", elsewhere.display(), machine.server));
}

#[test]
fn hanging_check_is_killed_and_counts_as_failed() {
    let (_server, clone, machine) = site();
    machine.write_etc("environment", "ECCFG_CHECK='sleep 50'\n");
    clone.push_file("x.conf", "2\n");
    let limit = shortened("CHECK_TIMEOUT", std::time::Duration::from_secs(2));
    let output = machine.eccfg(&["pull"]).envs(limit).output().unwrap();
    let printed = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(9), "{printed}");
    let expected = format!("ECCFG_CHECK timed out after {} s", scaled(2, 30));
    assert!(printed.contains(&expected), "{printed}");
    assert_eq!(machine.read("x.conf"), "1\n");
}

#[test]
fn dry_run_prints_the_result_of_the_check_and_changes_nothing() {
    let (_server, clone, machine) = site();
    check_with(&machine, "", "");
    clone.push_file("x.conf", "2\n");
    let printed = machine.ok("pull --dry-run");
    assert_eq!(
        printed,
        "U    x.conf\n\
         The configuration check passed.\n\
         Dry run: no files were changed. To apply these changes, run `eccfg pull`.\n\
         "
    );
    clone.push_file("x.conf", "broken\n");
    let printed = machine.fails(9, "pull --dry-run");
    assert!(printed.contains("would fail the configuration check"), "{printed}");
    assert!(printed.contains("x.conf:1:broken"), "{printed}");
    machine.assert_clean();
    check_with(&machine, "", "ECCFG_CHECK_LIVE=yes");
    assert!(machine.ok("pull --dry-run").contains("Skipped the configuration check"));
    assert_eq!(checked(&machine).len(), 2);
    assert_eq!(machine.read("x.conf"), "1\n");
    check_with(&machine, "", "ECCFG_CHECK_LIVE=perhaps");
    assert!(machine.fails(1, "pull").contains("expected yes or no"));
}

#[test]
fn rejected_revision_can_be_rolled_back_here_with_yes() {
    let (server, clone, machine) = site();
    check_with(&machine, "", "");
    clone.push_file("x.conf", "broken\n");
    machine.fails(9, "pull");
    let printed = machine.ok("rollback --yes 2");
    assert!(printed.contains("Committed revision 4.\n"), "{printed}");
    machine.ok("nodes default");
    assert_eq!(server.revision("default"), 4);
    machine.assert_clean();
}

#[test]
fn rejected_files_can_be_pulled_to_fix_them() {
    let (server, clone, machine) = site();
    let peer = HealthyPeer::of(&server);
    check_with(&machine, "", "");
    clone.push_file("x.conf", "broken\n");
    machine.fails(9, "pull");
    let mut pull = machine.eccfg(&["pull", "--retry"]);
    let output = pull.env("ECCFG_CHECK", "true").env("ECCFG_RELOAD", "true").output().unwrap();
    assert!(output.status.success(), "{}", text(&output));
    assert_eq!((machine.read("x.conf"), machine.reloads()), ("broken\n".into(), 0));
    machine.commit_file("x.conf", "corrected\n");
    machine.ok("pull");
    peer.pull();
    machine.ok("nodes default");
}

#[test]
fn bootstrap_keeps_files_that_fail_the_check() {
    let server = Server::start();
    server.git().clone_of("default").push_file("x.conf", "broken\n");
    let machine = Machine::new(&server);
    check_with(&machine, "", "");
    let arguments = format!("bootstrap --fingerprint {} {}", machine.fingerprint, machine.server);
    let warning = machine.warns(&arguments);
    assert!(warning.contains("failed validation") && warning.contains(":1:broken"), "{warning}");
    assert!(machine.fails(9, "pull").contains("x.conf:1:broken"));
    assert_eq!(machine.read("x.conf"), "broken\n");
    assert_eq!(machine.reloads(), 0);
}
