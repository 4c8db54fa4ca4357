//! Changes that take effect only after a restart of the mail server.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;

use crate::fixture::machine::Machine;
use crate::fixture::{Clone, Server, checked_json, eventually, succeeds};

const ROOT: &str = "default/ecelerity.conf";
const NEEDED: &str = "SpoolBase (default/ecelerity.conf:18)";

/// Held by tests that must not see the mail server processes of another one.
static MAIL_SERVERS: Mutex<()> = Mutex::new(());

/// A node mta1, and a clone to push from.
fn site() -> (Server, Clone, Machine) {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    // No restart follows from a comparison with nothing but samples.
    clone.push_file("default/common.conf", "# Not the sample\n");
    let machine = Machine::of(&server);
    machine.write_etc("cluster.boot", "cluster_name=default\nnode_name=mta1\n");
    (server, clone, machine)
}

/// The packaged configuration with another directory for the spool.
fn with_spool(machine: &Machine, directory: &str) -> String {
    let text = machine.read(ROOT);
    let line = text.lines().find(|line| line.starts_with("SpoolBase")).unwrap();
    text.replace(line, &format!("SpoolBase = \"{directory}\""))
}

/// A shell with the mail server's process name. It exits when its standard input is closed.
fn start_mail_server(machine: &Machine) -> Child {
    let program = machine.root.join("ecelerity");
    if !program.exists() {
        symlink("/bin/sh", &program).unwrap();
    }
    Command::new(program).args(["-c", "read line"]).stdin(Stdio::piped()).spawn().unwrap()
}

/// The node's state in `eccfg nodes`, or the line below the table that explains `restart`.
fn state(machine: &Machine) -> String {
    let table = machine.ok("nodes default");
    match &*machine.node_states("nodes default")[0] {
        "restart" => table.lines().find_map(|line| line.split_once(": ")).unwrap().1.to_owned(),
        state => state.to_owned(),
    }
}

#[test]
fn failing_restart_command_rejects_only_the_release_that_needs_it() {
    let _alone = MAIL_SERVERS.lock();
    let server = Server::start();
    let clone = server.git().clone_of("default");
    clone.push_file("default/common.conf", "# Not the sample\n");
    server
        .git()
        .clone_of("global")
        .push_file("ecconfigd.conf", "rollout { waves = ( \"100%\" ) }\n");
    let machine = Machine::named(&server, "mta1");
    machine.write_etc("environment", "ECCFG_RESTART=false\n");
    machine.ok("pull");
    clone.push_file(ROOT, with_spool(&machine, "/new"));

    let printed = machine.fails(9, "pull");

    assert_eq!(printed.matches("Restarting the mail server").count(), 1, "{printed}");
    assert_eq!(machine.reloads(), 2);
}

#[test]
fn node_restarts_in_its_wave_and_again_when_it_leaves_the_release() {
    let _alone = MAIL_SERVERS.lock();
    let server = Server::start();
    server.git().clone_of("default").push_file("default/common.conf", "# Not the sample\n");
    let machine = Machine::new(&server);
    machine.bootstrap("--node-name mta1");
    let file = machine.conf.join(ROOT);
    let log = machine.root.join("started");
    let file = file.display();
    let log = log.display();
    let commands = format!(
        "ECCFG_RESTART='grep ^SpoolBase {file} >>{log}'\nECCFG_HEALTH='! tail -n1 {log} | grep sick'\n"
    );
    machine.write_etc("environment", &commands);
    let settings = "nodes { confirm = 1 }\nrollout { waves = ( \"100%\" ) }\n";
    server.git().clone_of("global").push_file("ecconfigd.conf", settings);
    machine.ok("pull --auto");
    let clone = server.git().clone_of("default");
    let old = machine.read(ROOT);
    let old_line = old.lines().find(|line| line.starts_with("SpoolBase")).unwrap();
    let started = || fs::read_to_string(machine.root.join("started")).unwrap_or_default();
    let pull_until = |expected: &str| {
        eventually(expected, || {
            machine.run("pull --auto");
            started().len() >= expected.len()
        });
        assert_eq!(started(), expected);
        assert_eq!(
            server.curl("/nodes?subcluster=default").send().json()[0]["restart"].as_str(),
            None
        );
    };

    clone.push_file(ROOT, with_spool(&machine, "/sick"));
    let failed = format!("SpoolBase = \"/sick\"\n{old_line}\n");
    pull_until(&failed);
    machine.fails(1, "rollout wait");
    clone.write(ROOT, with_spool(&machine, "/new"));
    clone.commit("Use another spool");
    succeeds(clone.git(&["push", "-o", "retry"]));
    let passed = format!("{failed}SpoolBase = \"/new\"\n");
    pull_until(&passed);
    machine.ok("rollout abort");
    pull_until(&format!("{passed}{old_line}\n"));

    // Without its waves, the option restarts nothing. Neither may the abort of a later, unrelated change.
    let restarts = started();
    succeeds(machine.run("rollout retry"));
    machine.promote();
    clone.push_file("default/notes.txt", "harmless\n");
    eventually("the node has the unrelated change", || {
        machine.run("pull --auto");
        machine.has("default/notes.txt")
    });
    machine.ok("rollout abort");
    machine.run("pull --auto");
    assert!(!machine.has("default/notes.txt"));
    assert_eq!(started(), restarts);
}

#[test]
fn restart_is_reported_until_the_mail_server_has_restarted() {
    let _alone = MAIL_SERVERS.lock();
    let (_server, clone, machine) = site();
    let old_text = machine.read(ROOT);
    let mut old = start_mail_server(&machine);

    clone.push_file(ROOT, with_spool(&machine, "/new"));
    let preview = format!("\nThe mail server would need a restart to apply {NEEDED}.\n");
    assert!(machine.ok("pull --dry-run").contains(&preview));
    let warning = format!("warning: restart the mail server to apply {NEEDED}\n");
    assert_eq!(machine.warns("pull"), warning);
    assert_eq!(state(&machine), format!("restart needed: {NEEDED}"));
    let nodes = checked_json("eccfg nodes", &machine.ok("nodes --format json default"));
    assert_eq!(nodes[0]["restart"], NEEDED);

    clone.push_file("default/other.conf", "# Nothing\n");
    machine.ok("pull");
    assert_eq!(state(&machine), format!("restart needed: {NEEDED}"), "after an unrelated update");

    clone.push_file(ROOT, &old_text);
    machine.ok("pull");
    assert_eq!(state(&machine), "ok", "the running value was restored");

    clone.push_file(ROOT, with_spool(&machine, "/new"));
    assert_eq!(machine.warns("pull"), warning);
    let mut second = start_mail_server(&machine);
    machine.ok("pull");
    assert_eq!(
        state(&machine),
        format!("restart needed: {NEEDED}"),
        "the old process is still running"
    );
    drop(old.stdin.take());
    old.wait().unwrap();
    machine.ok("pull");
    assert_eq!(state(&machine), "ok");
    drop(second.stdin.take());
    second.wait().unwrap();
    machine.ok("pull");
    assert_eq!(state(&machine), "ok", "the record was cleared");
}

#[test]
fn wait_fails_only_for_the_change_that_needs_the_restart() {
    let _alone = MAIL_SERVERS.lock();
    let (server, _, machine) = site();
    server.git().clone_of("global").push_file("ecconfigd.conf", "rollout { bake = 0 }");
    machine.ok("pull");
    machine.write(ROOT, with_spool(&machine, "/new"));
    let printed = machine.fails(13, "commit --wait -m Spool");
    assert!(printed.contains("needs a restart: "), "{printed}");

    machine.write("default/common.conf", "# Unrelated\n");
    assert!(machine.ok("commit --wait -m Comment").contains("is complete (1 of 1 nodes)"));
}

#[test]
fn new_node_directory_needs_no_restart_of_another_mail_server() {
    let server = Server::start();
    Machine::of(&server).ok("subcluster create --no-templates postfix");
    let machine = Machine::new(&server);
    machine.bootstrap("--node-name mta1 --clustername postfix");
    server.git().clone_of("postfix").push_file("mta1/postfix/main.cf", "biff = no\n");
    machine.ok("pull");
    assert_eq!(machine.node_states("nodes postfix"), ["ok"]);
}

#[test]
fn templates_cause_no_restart_on_a_node_with_only_other_services() {
    let (_server, clone, machine) = site();
    machine.add_service("postfix");
    clone.push_file("mta1/postfix/main.cf", "biff = no\n");
    machine.ok("pull");
    assert_eq!(state(&machine), "ok");
}

#[test]
fn options_of_other_nodes_are_not_reported() {
    let (_server, clone, machine) = site();
    clone.push_file("mta2/ecelerity.conf", with_spool(&machine, "/mta2"));
    machine.ok("pull");
    clone.push_file("mta1/ecelerity.conf", with_spool(&machine, "/mta1"));
    let printed = machine.warns("pull");
    assert!(printed.contains("to apply SpoolBase (mta1/ecelerity.conf:18)\n"), "{printed}");
    assert!(!printed.contains("mta2"), "{printed}");
}

#[test]
fn node_without_reloads_updates_even_if_its_state_cannot_be_written() {
    let (_server, clone, machine) = site();
    // With reloads disabled, an update only has to record the restart.
    machine.write_etc(
        "cluster.boot",
        "cluster_name=default\nnode_name=mta1\nreload_config_on_update=false\n",
    );
    let spare = machine.etc(".eccfg/conf/state.json.spare");
    fs::remove_file(&spare).unwrap();
    fs::create_dir(spare).unwrap();
    clone.push_file(ROOT, with_spool(&machine, "/new"));
    let printed = machine.warns("pull");
    assert!(printed.contains(NEEDED), "{printed}");
    assert_eq!(machine.node_states("nodes"), ["failed"]);
    assert!(machine.node_details().contains("state.json: Is a directory"));
}
