//! Drift on one node is visible from the others. With `drift = restore`, the node reverts uncommitted changes.

use crate::fixture::machine::Machine;
use crate::fixture::{Server, eventually, text};

/// A node that has `a.conf` and `b.conf`, and these settings.
fn node(settings: &str) -> (Server, Machine) {
    let server = Server::start();
    let settings = format!("nodes {{ {settings} }}\n");
    server.git().clone_of("global").push_file("ecconfigd.conf", settings);
    let clone = server.git().clone_of("default");
    clone.write("b.conf", "b\n");
    clone.push_file("a.conf", "a\n");
    let machine = Machine::of(&server);
    machine.store_password(&server);
    (server, machine)
}

/// Runs the timer's command and returns its output.
#[track_caller]
fn automatic_pull(machine: &Machine) -> String {
    let output = machine.run("pull --auto");
    assert_eq!(output.status.code(), Some(0), "{}", text(&output));
    text(&output)
}

#[test]
fn edit_is_reverted_and_saved_next_to_its_file() {
    let (_server, machine) = node("drift = restore restore_after = 0");
    machine.write("a.conf", "edited\n");
    machine.remove("b.conf");
    machine.write("new.conf", "new\n");
    let reloads = machine.reloads();
    let printed = automatic_pull(&machine);
    assert!(printed.contains("reverted uncommitted changes to a.conf"), "{printed}");
    assert!(printed.contains("was saved as a.conf.mine"), "{printed}");
    let files = ["a.conf", "a.conf.mine", "b.conf", "new.conf"].map(|file| machine.read(file));
    assert_eq!(files, ["a\n", "edited\n", "b\n", "new\n"]);
    assert_eq!(machine.reloads(), reloads + 1, "the mail server may have read the change");
    assert_eq!(automatic_pull(&machine), "");
    assert_eq!(machine.reloads(), reloads + 1);
    for (edit, is_new) in [("edited\n", false), ("another\n", true)] {
        machine.write("a.conf", edit);
        automatic_pull(&machine);
        assert_eq!(machine.read("a.conf"), "a\n");
        assert_eq!(machine.has("a.conf.mine2"), is_new, "the same edit is kept once");
    }
    machine.assert_no_leftovers();
}

#[test]
fn restore_ignores_edited_settings_and_continues_past_a_blocked_file() {
    let (_server, machine) = node("drift = restore restore_after = 0");
    machine.write("global/ecconfigd.conf", "nodes { drift = report }\n");
    machine.write("a.conf", "edited\n");
    machine.remove("b.conf");
    machine.write("b.conf/other", "other\n");
    assert!(automatic_pull(&machine).contains("cannot restore b.conf"));
    assert_eq!(machine.read("a.conf"), "a\n");
    assert!(machine.read("global/ecconfigd.conf").contains("restore"));
    let reloads = machine.reloads();
    assert!(automatic_pull(&machine).contains("cannot restore b.conf"));
    assert_eq!(machine.reloads(), reloads, "nothing has changed");
    assert_eq!(machine.read("b.conf/other"), "other\n");
}

#[test]
fn conflicting_edit_does_not_block_a_new_revision() {
    let (server, machine) = node("drift = restore restore_after = 0");
    machine.write("a.conf", "edited\n");
    server.git().clone_of("default").push_file("a.conf", "newer\n");
    automatic_pull(&machine);
    assert_eq!([machine.read("a.conf"), machine.read("a.conf.mine")], ["newer\n", "edited\n"]);
}

#[test]
fn recent_edits_are_not_reverted() {
    let (server, machine) = node("drift = restore restore_after = 3600");
    machine.write("a.conf", "begun\n");
    assert_eq!(automatic_pull(&machine), "");
    assert_eq!(machine.read("a.conf"), "begun\n");
    let settings = "nodes { drift = restore restore_after = 1 }\n";
    server.git().clone_of("global").push_file("ecconfigd.conf", settings);
    eventually("the idle edit is reverted", || {
        automatic_pull(&machine);
        machine.read("a.conf") == "a\n"
    });
}

#[test]
fn edits_are_reverted_only_by_automatic_pulls_with_drift_restore() {
    for settings in ["", "drift = report restore_after = 0"] {
        let (_server, machine) = node(settings);
        machine.write("a.conf", "edited\n");
        assert_eq!(automatic_pull(&machine), "");
        assert_eq!(machine.read("a.conf"), "edited\n");
    }
    let (_server, machine) = node("drift = restore restore_after = 0");
    machine.write("a.conf", "edited\n");
    machine.ok("pull");
    assert_eq!(machine.read("a.conf"), "edited\n", "a manual pull keeps edits");
}

#[test]
fn edits_on_one_node_are_visible_from_another() {
    let (server, other) = node("");
    let machine = Machine::named(&server, "mta1");
    for (content, commits) in [("edited\n", "1\n"), ("edited\n", "1\n"), ("again\n", "2\n")] {
        machine.write("a.conf", content);
        automatic_pull(&machine);
        assert!(other.fails(1, "drift mta1").contains(&format!("\n-a\n+{content}")));
        assert_eq!(server.bare("default", &["rev-list", "--count", "running"]), commits);
    }
    machine.ok("revert a.conf");
    automatic_pull(&machine);
    assert_eq!(
        other.ok("drift"),
        "No drift reported. An edit can take ten minutes to appear. To check now, run `eccfg status` on the node.\n"
    );
}

#[test]
fn changed_running_option_is_drift_but_formatting_is_not() {
    let server = Server::start();
    server.git().clone_of("global").push_file("shared.conf", "Shared = on\n");
    let clone = server.git().clone_of("default");
    clone.write("default/domains/a.conf", "Domain \"example.com\" { Limit = 5 }\n");
    clone.push_risky_file("mta1/ecelerity.conf", "include \"shared.conf\"\ninclude \"domains\"\n");
    let machine = Machine::named(&server, "mta1");
    let run_with = |limit: u8| {
        machine.ok(&format!("put running --running-command 'echo domain example.com {{ limit = {limit} }} shared = true'"));
        automatic_pull(&machine);
    };
    run_with(9);
    let option = "domain \"example.com\" > limit";
    assert!(machine.ok("nodes").contains(&format!("mta1: changed running options: {option}\n")));
    let printed = machine.fails(1, "drift");
    assert!(printed.contains(&format!("+++ running\n-{option} = 5\n+{option} = 9\n")), "{printed}");
    run_with(5);
    machine.ok("drift");
}

#[test]
fn a_node_keeps_the_last_valid_settings_and_commits_no_invalid_ones() {
    let (mut server, machine) = node("drift = restore restore_after = 0");
    let global = server.git().clone_of("global");
    global.write("ecconfigd.conf", "nodes {\n");
    server.commit_unchecked("global", &global);
    automatic_pull(&machine);
    assert_eq!(machine.read("global/ecconfigd.conf"), "nodes {\n");
    machine.write("a.conf", "edited\n");
    automatic_pull(&machine);
    assert_eq!(machine.read("a.conf"), "a\n");

    let revision = server.revision("default");
    machine.remove("a.conf.mine");
    machine.write("b.conf", "# Half of a change\n");
    machine.write("global/ecconfigd.conf", "nodes { confrim = 1 }\n");
    let printed = text(&machine.run("commit --force-invalid urgent -m Both"));
    assert!(
        printed.contains("did you mean confirm?")
            && printed.contains("does not apply to this file"),
        "{printed}"
    );
    assert_eq!(server.revision("default"), revision);
    machine.write("global/ecconfigd.conf", "nodes { confirm = 1 }\n");
    machine.ok("commit global/ecconfigd.conf -m Repair");
}
