//! How the mail server is reloaded, and how a failed reload is detected.

use std::fs::{self, File};
use std::process::{Command, Output};

use crate::fixture::machine::{HealthyPeer, Machine};
use crate::fixture::{Server, eventually, text};

/// Pushes a new revision and pulls it with this reload command.
fn pull(server: &Server, machine: &Machine, reload: Option<&str>) -> Output {
    let revision = server.revision("default").to_string();
    server.git().clone_of("default").push_file("new.conf", revision);
    let mut command = machine.eccfg(&["pull"]);
    match reload {
        Some(reload) => command.env("ECCFG_RELOAD", reload),
        None => command.env_remove("ECCFG_RELOAD"),
    };
    command.output().unwrap()
}

fn pull_with_reload(machine: &Machine, reload: &str) -> Output {
    machine.eccfg(&["pull"]).env("ECCFG_RELOAD", reload).output().unwrap()
}

#[test]
fn daemon_started_by_the_reload_is_neither_awaited_nor_killed() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let directory = machine.root.display();
    let daemon = "until [ -e go ]; do sleep 0.05; done; echo late; touch survived";
    let output = pull(&server, &machine, Some(&format!("cd '{directory}'; ({daemon}) & echo on")));
    assert_eq!(output.status.code(), Some(0), "{}", text(&output));
    File::create(machine.root.join("go")).unwrap();
    eventually("the daemon survives", || machine.root.join("survived").exists());
}

#[test]
fn reload_runs_in_the_root_directory() {
    let server = Server::start();
    let machine = Machine::of(&server);
    server.git().clone_of("default").push_file("one.conf", "1\n");
    let mut command = machine.eccfg(&["pull"]);
    let record = machine.root.join("record");
    let reload = format!("sh -c pwd >'{}' 2>&1", record.display());
    command.env("ECCFG_RELOAD", reload).current_dir(machine.conf.join("default"));
    assert!(command.output().unwrap().status.success());
    assert_eq!(fs::read_to_string(record).unwrap(), "/\n");
}

#[test]
fn rejection_is_detected_from_the_output_despite_exit_status_0() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let _peer = HealthyPeer::of(&server);
    let rejection = "echo 'Reconfigure failed: no such module'";
    for reload in [rejection.to_owned(), format!("{rejection} >&2")] {
        let output = pull(&server, &machine, Some(&reload));
        assert_eq!(output.status.code(), Some(9), "{}", text(&output));
        assert!(text(&output).contains("no such module"), "{}", text(&output));
        assert_eq!(pull_with_reload(&machine, "true").status.code(), Some(9), "it stays rejected");
    }
    let line = format!("put running -u admin --running-command \"{rejection}\"");
    assert!(machine.fails(1, &line).contains("no such module"));
}

#[test]
fn configured_command_must_exist_but_ec_console_is_optional() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let peer = HealthyPeer::of(&server);
    for (reload, code, reason) in
        [("/nowhere/ec_console x", 9, "not found"), ("/etc/passwd", 9, "denied")]
    {
        let output = pull(&server, &machine, Some(reload));
        assert_eq!(output.status.code(), Some(code), "{}", text(&output));
        assert!(text(&output).contains(reason), "{}", text(&output));
        assert_eq!(machine.node_states("nodes")[0], "failed");
        assert!(machine.node_details().contains(reason), "{}", machine.node_details());
    }
    assert_eq!(pull(&server, &machine, Some("true")).status.code(), Some(0));
    peer.remove();
    assert!(
        Command::new("ec_console").output().is_err(),
        "this test requires a machine without ec_console"
    );
    for expects_warning in [true, false] {
        let output = pull(&server, &machine, None);
        assert_eq!(output.status.code(), Some(0), "{}", text(&output));
        let has_warning = text(&output).contains("has no reload command");
        assert_eq!(has_warning, expects_warning, "only the first pull warns: {}", text(&output));
        machine.ok("nodes");
        assert_eq!(machine.node_states("nodes"), ["no-reload"]);
    }
    assert_eq!(pull(&server, &machine, Some("true")).status.code(), Some(0));
    assert_eq!(machine.node_states("nodes"), ["ok"]);
    let output = pull(&server, &machine, Some(" "));
    assert!(text(&output).contains("has no reload command"), "{}", text(&output));
}

#[test]
fn node_with_reloads_disabled_is_not_shown_as_ok() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write_etc("cluster.boot", "cluster_name=default\nreload_config_on_update=false\n");
    machine.ok("pull");
    machine.ok("nodes");
    assert_eq!(machine.node_states("nodes"), ["no-reload"]);
}

#[test]
fn hook_receives_the_changed_paths_after_the_reload() {
    let server = Server::start();
    let settings = "nodes { confirm = 1 }\nrollout { bake = 0 }\n";
    server.git().clone_of("global").push_file("ecconfigd.conf", settings);
    let machine = Machine::of(&server);
    let calls = machine.root.join("calls");
    let hook = format!("echo \"hook: $(xargs)\" >>'{}'; test ! -e '{0}.fails'", calls.display());
    let reload = format!("echo reload >>'{}'; test ! -e '{0}.fails'", calls.display());
    machine.write_etc("environment", &format!("ECCFG_HOOK={}\n", shlex::try_quote(&hook).unwrap()));
    let pull = || pull_with_reload(&machine, &reload).status.code();
    let fails = machine.root.join("calls.fails");
    let clone = server.git().clone_of("default");
    clone.write("a.conf", "1\n");
    clone.push_file("b.conf", "1\n");
    assert_eq!((pull(), pull()), (Some(0), Some(0)));
    clone.push_file("a.conf", "2\n");
    File::create(&fails).unwrap();
    assert_eq!(machine.pull_while_down(&reload).status.code(), Some(7));
    fs::remove_file(&fails).unwrap();
    assert_eq!((pull(), pull()), (Some(0), Some(0)));
    let expected = "reload\nhook: a.conf b.conf\nreload\nreload\nhook: a.conf\n";
    assert_eq!(fs::read_to_string(&calls).unwrap(), expected);
}

#[test]
fn hook_receives_the_paths_of_an_update_that_was_killed_during_the_reload() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.ok("pull");
    let input = machine.root.join("input");
    machine.write_etc("environment", &format!("ECCFG_HOOK='cat >>{}'\n", input.display()));
    server.git().clone_of("default").push_file("a.conf", "1\n");

    assert_eq!(pull_with_reload(&machine, "kill -KILL $PPID").status.code(), None);
    assert!(pull_with_reload(&machine, "true").status.success());

    assert_eq!(fs::read_to_string(input).unwrap(), "a.conf\n");
}

#[test]
fn failed_hook_reverts_the_release_and_is_retried_for_the_revert() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    clone.push_file("a.conf", "1\n");
    let _peer = HealthyPeer::of(&server);
    let machine = Machine::of(&server);
    machine.ok("pull");
    machine.write_etc("environment", "ECCFG_HOOK='echo no route >&2; exit 3'\n");
    clone.push_file("a.conf", "2\n");
    let printed = machine.fails(9, "pull");
    assert!(
        printed.contains("revision 3 failed in ECCFG_HOOK on this node\n  no route\n"),
        "{printed}"
    );
    assert_eq!(machine.read("a.conf"), "1\n");

    let input = machine.root.join("input");
    machine.write_etc("environment", &format!("ECCFG_HOOK='cat >{}'\n", input.display()));
    machine.ok("pull --auto");
    assert_eq!(fs::read_to_string(input).unwrap(), "a.conf\n");
    machine.assert_clean();
}
