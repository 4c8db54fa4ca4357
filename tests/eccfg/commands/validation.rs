//! Validation in `eccfg commit`, and the ways to override it.

use crate::fixture::machine::Machine;
use crate::fixture::{Server, eventually, text};

const UNCLOSED: &str = "ESMTP_Listener {\n  Enable = true\n";

/// How often a diagnostic appears in the output.
fn count(shown: &str, code: &str) -> usize {
    shown.matches(&format!("[{code}]: ")).count()
}

#[test]
fn invalid_configuration_is_not_committed() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("default/listeners.conf", UNCLOSED);
    let shown = machine.fails(10, "commit --add-all -m Listen");
    assert!(shown.contains("default/listeners.conf:1:16\n"), "{shown}");
    assert!(shown.contains("commit aborted"), "{shown}");
    assert!(shown.contains("--force-invalid REASON"), "{shown}");
    assert_eq!(server.revision("default"), 1);
    machine.write("default/listeners.conf", format!("{UNCLOSED}}}\n"));
    let shown = machine.warns("commit --add-all -m Listen");
    assert_eq!(count(&shown, "unread-file"), 1, "{shown}");
    assert_eq!(server.revision("default"), 2);
}

#[test]
fn only_committed_files_are_validated() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("default/listeners.conf", UNCLOSED);
    machine.write("default/more.conf", "Relay_Hosts = ( \"10.0.0.0/8\" )\n");
    let shown = machine.warns("commit default/more.conf -m More");
    assert!(count(&shown, "unread-file") == 1 && !shown.contains("listeners"), "{shown}");
    machine.fails(10, "commit default/listeners.conf -m Listen");
}

#[test]
fn warning_is_shown_once_and_does_not_block_the_commit() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("default/common.conf", b"# Gr\xfc\xdfe\nRelay_Hosts = ( \"10.0.0.0/8\" )\n");
    let shown = machine.warns("commit -m Greet");
    assert_eq!(count(&shown, "not-utf8"), 2, "{shown}");
    assert_eq!(server.revision("default"), 2);
    machine.write("default/common.conf", b"# Gr\xfc\xdfe\nRelay_Hosts = ( )\n");
    assert_eq!(machine.ok("commit --quiet -m Greet"), "");
}

#[test]
fn force_invalid_commits_and_does_not_block_later_commits() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("default/common.conf", UNCLOSED);
    machine.fails(2, "commit -m Listen --force-invalid ' '");
    let shown = machine.warns("commit -m Listen --force-invalid 'the module reads it'");
    assert_eq!(count(&shown, "unclosed-bracket"), 1, "{shown}");
    assert_eq!(server.revision("default"), 2);
    let recorded = "Validation overridden: the module reads it";
    eventually("the reason is recorded", || machine.ok("log").contains(recorded));
    // Existing errors do not block a commit.
    machine.write("default/common.conf", format!("# Known\n{UNCLOSED}"));
    let shown = machine.warns("commit -m Comment");
    assert!(shown.contains("warning[unclosed-bracket]: "), "{shown}");
    assert_eq!(count(&shown, "unclosed-bracket"), 1, "{shown}");
}

#[test]
fn rollback_to_an_invalid_revision_that_was_stable_is_allowed() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    clone.write("default/common.conf", UNCLOSED);
    clone.commit("Listen");
    assert!(clone.git(&["push", "-o", "force-invalid=urgent"]).status.success());
    // Without nodes, it is stable at once.
    let machine = Machine::of(&server);
    machine.commit_file("default/common.conf", "Relay_Hosts = ( \"10.0.0.0/8\" )\n");
    let shown = machine.warns("rollback --yes 2");
    assert_eq!(count(&shown, "unclosed-bracket"), 1, "{shown}");
    assert_eq!(server.revision("default"), 4);
    assert_eq!(machine.read("default/common.conf"), UNCLOSED);
}

#[test]
fn validation_can_be_disabled_in_the_settings() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("default/common.conf", UNCLOSED);
    machine.fails(10, "check");
    machine.write("global/ecconfigd.conf", "validation \"default\" { errors = off }\n");
    machine.ok("commit global/ecconfigd.conf -m Rules");
    assert_eq!(machine.ok("check"), "No problems found in 1 changed file.\n");
    machine.ok("commit -m Listen");
}

#[test]
fn commit_notes_changes_that_need_a_restart() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("default/common.conf", "# The site's own\n");
    let changed = machine.read("default/ecelerity.conf").replace("/var/spool/ecelerity", "/spool");
    machine.write("default/ecelerity.conf", changed);
    let shown = machine.warns("commit -m Move");
    assert_eq!(count(&shown, "needs-restart"), 1, "{shown}");
    assert!(shown.contains("SpoolBase (default/ecelerity.conf:"), "{shown}");
}

#[test]
fn include_that_only_another_node_has_is_reported_for_a_registered_node() {
    let server = Server::start();
    let settings = "validation { warnings = refuse }\n";
    server.git().clone_of("global").push_file("ecconfigd.conf", settings);
    let lacking = Machine::named(&server, "mta1");
    lacking.write_etc("environment", "EC_CONF_SEARCH_PATH=global:edge:default\n");
    lacking.ok("pull");
    let machine = Machine::named(&server, "mta2");
    let main = machine.read("default/ecelerity.conf");
    machine.write("default/ecelerity.conf", format!("{main}include \"bindings.conf\"\n"));
    machine.write("mta2/bindings.conf", "Max_Retries = 5\n");
    machine.ok("add mta2");
    for command in ["check", "commit -m Bindings"] {
        let shown = text(&machine.run(command));
        assert!(shown.contains("error[missing-include]"), "{command}: {shown}");
        assert!(shown.contains("this affects mta1;"), "{command}: {shown}");
    }
    assert_eq!(server.revision("default"), 1);

    // The node's own search path decides.
    lacking.write_etc("environment", "EC_CONF_SEARCH_PATH=global:mta2:default\n");
    lacking.ok("pull");
    machine.ok("check");
    machine.ok("commit -m Bindings");
}

#[test]
fn risk_needs_consent_on_a_terminal_and_an_open_relay_is_rejected() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let common = machine.read("default/common.conf");
    machine.write("default/common.conf", format!("{common}Blackhole = true\n"));
    let question = "Commit despite these warnings? (y/n) ";
    let (code, shown) = machine.interact("commit -m Risky", &[(question, "n")]);
    assert_eq!((code, server.revision("default")), (Some(1), 1), "{shown}");
    assert_eq!(machine.interact("commit -m Risky", &[(question, "y")]).0, Some(0));

    let main = machine.read("default/ecelerity.conf");
    let relay = main.replace("ESMTP_Listener {", "ESMTP_Listener {\n  Open_Relay = true");
    machine.write("default/ecelerity.conf", relay);
    assert!(text(&machine.run("commit --yes -m Relay")).contains("error[open-relay]"));
    assert!(machine.run("commit --force-invalid Test -m Relay").status.success());
    machine.write("default/common.conf", common);
    assert!(machine.run("commit -m Other").status.success(), "a committed one blocks nothing");
}
