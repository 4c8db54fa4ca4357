//! `eccfg put`.

use std::fs;

use crate::fixture::machine::Machine;
use crate::fixture::{Server, SvnDump, succeeds, text};

#[test]
fn put_replaces_a_symlink_with_a_regular_file() {
    let server = Server::start();
    let machine = Machine::of(&server);
    std::os::unix::fs::symlink("default", machine.conf.join("link")).unwrap();
    machine.ok("commit --add-all -m Link");
    let source = machine.root.join("source.conf");
    fs::write(&source, "text\n").unwrap();
    machine.ok(&format!("put {} link", source.display()));
    machine.ok("pull");
    assert_eq!(machine.read("link"), "text\n");
    assert!(!machine.conf.join("link").is_symlink());
}

#[test]
fn invalid_source_or_destination_is_rejected() {
    let server = Server::start();
    let machine = Machine::of(&server);
    for (line, code, reason) in [
        ("put /nowhere/x n1/x.conf", 6, "/nowhere/x: No such file"),
        ("put /etc/passwd", 2, "missing destination for /etc/passwd"),
        ("put /etc/passwd default", 1, "cannot create default: default/"),
        ("put /etc/passwd /etc/x", 2, "is outside the working copy"),
        ("put /etc/passwd .", 2, "is outside the working copy"),
        ("put /etc/passwd global", 2, "include the file name"),
    ] {
        let printed = machine.fails(code, line);
        assert!(printed.contains(reason), "{line}: {printed}");
    }
    assert_eq!(server.revision("default"), 1);
}

#[test]
fn each_node_saves_its_own_running_configuration() {
    let server = Server::start();
    for name in ["mta1", "mta2"] {
        let machine = Machine::of(&server);
        machine.write_etc("cluster.boot", &format!("cluster_name=default\nnode_name={name}\n"));
        machine.ok("put running --running-command 'echo x' -u admin");
    }
    let files = server.bare("default", &["ls-tree", "-r", "--name-only", "running"]);
    assert_eq!(files, "mta1/running.conf\nmta2/running.conf\n");
}

#[test]
fn unattended_put_logs_in_as_the_service_account() {
    let server = Server::start();
    let machine = Machine::of(&server).without_key();
    machine.store_password(&server);
    let put = |options: &[&str]| {
        let line =
            [&["put", "running", "--running-command", "echo x", "--quiet"], options].concat();
        let mut command = machine.eccfg(&line);
        command.env_remove("ECCFG_PASSWORD").env_remove("USER").output().unwrap()
    };
    // With a message, the node creates the commit itself.
    for options in [&[][..], &["-m", "Why"]] {
        let printed = text(&put(options));
        assert!(printed.contains("because it has its own key"), "{printed}");
    }
    machine.write_etc("cluster.boot", "cluster_name=default\nnode_name=mta5\n");
    assert_eq!(succeeds(put(&[])), "");
    assert_eq!(server.bare("default", &["log", "--format=%an", "running"]), "ecuser\n");
}

#[test]
fn nothing_is_saved_if_the_running_command_fails() {
    let server = Server::start();
    let machine = Machine::of(&server);
    for (command, reason) in [
        ("echo not running >&2; exit 1", "not running"),
        ("true", "--running-command printed nothing"),
        ("echo half; exit 1", "half"),
    ] {
        let output = machine
            .eccfg(&["put", "running", "-u", "admin", "--running-command", command])
            .output();
        let printed = text(&output.unwrap());
        assert!(
            printed.contains("cannot save the running configuration") && printed.contains(reason),
            "{printed}"
        );
    }
    let printed = machine.fails(1, "put running -u admin");
    assert!(printed.contains("ec_console /tmp/2025 config showrecurse"), "{printed}");
    machine.write_etc("environment", "CONTROL=/run/console\n");
    let printed = machine.fails(1, "put running -u admin");
    assert!(printed.contains("ec_console /run/console config showrecurse"), "{printed}");
    assert_eq!(server.bare("default", &["branch", "--list", "running"]), "");
}

#[test]
fn running_command_can_be_set_in_the_environment_file() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write_etc("environment", "ECCFG_RUNNING='echo configured'\n");
    machine.write_etc("cluster.boot", "cluster_name=default\nnode_name=mta1\n");
    machine.ok("put running -u admin");
    assert_eq!(server.bare("default", &["show", "running:mta1/running.conf"]), "configured\n");
}

#[test]
fn running_command_has_no_controlling_terminal() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write_etc("cluster.boot", "cluster_name=default\nnode_name=mta1\n");
    let command = "cut -d ' ' -f 7 /proc/self/stat";
    let line = format!("put running -u admin --running-command \"{command}\"");
    let (code, shown) = machine.interact(&line, &[]);
    assert_eq!(code, Some(0), "{shown}");
    assert_eq!(server.bare("default", &["show", "running:mta1/running.conf"]), "0\n");
}

#[test]
fn message_of_put_running_is_recorded() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write_etc("cluster.boot", "cluster_name=default\nnode_name=mta1\n");
    machine.ok("put running -m 'Before the upgrade' -u admin --running-command 'echo x'");
    let log = server.bare("default", &["log", "--format=%an %s", "running"]);
    assert_eq!(log, "admin Before the upgrade\n");
    machine.ok("put running -u admin --running-command 'echo y'");
    let log = server.bare("default", &["log", "-1", "--format=%an %s", "running"]);
    assert_eq!(log, "admin Running configuration of mta1\n");
}

#[test]
fn running_configuration_replaces_an_imported_file_named_after_the_node() {
    let server = Server::start();
    let dump = SvnDump::new(&["boot", "running"]).add("boot/a.conf", "", &[]);
    let dump = ["mta1", "mta2", "mta3"]
        .iter()
        .fold(dump, |dump, node| dump.add(&format!("running/{node}"), "# old\n", &[]));
    succeeds(dump.import(&server, &["default"]));
    // Without a message the server creates the commit, and with one the node does.
    for (node, options) in [("mta1", ""), ("mta2", "-m Saved")] {
        let mut machine = Machine::named(&server, node);
        machine.password.clear();
        machine.ok(&format!("put running --running-command 'echo \"# new\"' {options}"));
    }
    let files = server.bare("default", &["ls-tree", "-r", "--name-only", "running"]);
    assert_eq!(files, "mta1/running.conf\nmta2/running.conf\nmta3\n");
}
