//! No option is ignored, and a name that matches nothing is an error.

use ecconfigd_base::help::{EXAMPLES, section};

use crate::fixture::machine::Machine;
use crate::fixture::{Server, text};

/// The global options that may be part of an alias, each with a value if it takes one.
const ACCEPTED_EVERYWHERE: [&str; 8] = [
    "--quiet",
    "--debug",
    "--username=admin",
    "--password=secret",
    "--password-file=/dev/null",
    "--no-auth-cache",
    "--wc=.",
    "--root=.",
];

/// The other global options, each with a value that does not exist. Whether a command uses the option or rejects it, it
/// has to fail and name the one or the other.
const SELECTING: [(&str, &str); 2] = [("--subcluster", "nowhere"), ("--server", "nowhere.invalid")];

/// A command line for each command: its shortest example.
fn command_lines() -> Vec<Vec<String>> {
    let eccfg = ecconfigd_eccfg::command();
    let mut commands: Vec<&clap::Command> = eccfg.get_subcommands().collect();
    let mut lines = Vec::new();
    while let Some(command) = commands.pop() {
        if command.is_hide_set() {
            continue;
        }
        commands.extend(command.get_subcommands());
        if !command.is_subcommand_required_set() {
            let example = section(command, EXAMPLES).into_iter().min_by_key(String::len).unwrap();
            lines.push(shlex::split(&example).unwrap().split_off(1));
        }
    }
    lines
}

#[test]
fn every_command_accepts_the_common_options() {
    let mut eccfg = ecconfigd_eccfg::command();
    assert_eq!(eccfg.get_arguments().count(), ACCEPTED_EVERYWHERE.len() + SELECTING.len());
    for line in command_lines() {
        for option in ACCEPTED_EVERYWHERE {
            let words = ["eccfg"].into_iter().chain(line.iter().map(String::as_str));
            let parsed = eccfg.try_get_matches_from_mut(words.chain([option]));
            assert!(parsed.is_ok(), "{line:?} {option}: {parsed:?}");
        }
    }
}

#[test]
fn every_command_uses_or_rejects_every_other_global_option() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let mut ignored = Vec::new();
    for line in command_lines() {
        for (option, value) in SELECTING {
            let mut words = vec![option, value];
            words.extend(line.iter().map(String::as_str));
            // Some commands stop early without a terminal or a new password.
            if words.ends_with(&["account", "add", "monitoring"]) {
                words.push("--no-password");
            }
            let (code, printed) = if words.contains(&"edit") {
                machine.interact(&words.join(" "), &[])
            } else {
                let output = machine.eccfg(&words).output().unwrap();
                (output.status.code(), text(&output))
            };
            // On a node, a subcluster is required only if the command has turned to the other server.
            let needs_subcluster =
                option == "--server" && printed.contains("no subcluster was given");
            let is_noticed =
                printed.contains(option) || printed.contains(value) || needs_subcluster;
            if code == Some(0) || !is_noticed {
                ignored.push(format!("{}\n{printed}", words.join(" ")));
            }
        }
    }
    assert!(ignored.is_empty(), "{}", ignored.join("\n"));
}

#[test]
fn arguments_that_contradict_each_other_are_usage_errors() {
    let server = Server::start();
    let machine = Machine::of(&server);
    for line in [
        "audit --subcluster default --subcluster global",
        "--subcluster default log --subcluster global",
        "--subcluster default account add --no-password --subcluster global ci",
        "commit -m One -m Two",
        "nodes wait 1 default --subcluster global",
        "changes default/3f2a91c --subcluster global",
        "secret keys --global --subcluster default",
        "bootstrap --singlenode --subcluster default",
        "put /dev/null default/a.conf --running-command true",
        "takeover --undo --node-name mta1",
        "log -r 1 1",
        "log --patch --format json",
        "cat -r 1 1:default/common.conf",
        "log --since tomorrow",
        "audit --since today --until yesterday",
    ] {
        machine.fails(2, line);
    }
    machine.ok("--username nobody status --username admin --subcluster default");
}

#[test]
fn a_name_that_matches_nothing_is_an_error() {
    let server = Server::start();
    let machine = Machine::named(&server, "mta1");
    for line in [
        "access explain typo default/common.conf",
        "account remove typo",
        "add typo",
        "approve typo",
        "audit --account typo",
        "blame typo",
        "cat typo",
        "changes typo",
        "restore -r typo",
        "clone typo mta1",
        "commit -m Why typo",
        "delete typo",
        "diff typo",
        "drift typo",
        "logout typo",
        "log typo",
        "log default typo",
        "ls typo",
        "nodes typo",
        "nodes hold typo",
        "nodes remove typo",
        "nodes revoke typo",
        "nodes unhold typo",
        "nodes wait 1 typo",
        "resolve typo",
        "restore typo",
        "revert typo",
        "secret remove typo",
        "secret show typo",
        "status typo",
        "subcluster resolve typo",
        "token revoke typo",
        "token revoke --node typo",
    ] {
        let output = machine.run(line);
        let printed = text(&output);
        assert!(!output.status.success() && printed.contains("typo"), "{line}: {printed}");
    }
    machine.fails(1, "nodes --subcluster mta1");
    assert!(machine.run("audit --account admin --action member").status.success());
}

#[test]
fn a_directory_does_not_stand_in_for_a_node_of_another_subcluster() {
    let server = Server::start();
    let machine = Machine::named(&server, "mta1");
    machine.ok("subcluster create west");
    Machine::new(&server).bootstrap("--clustername west --node-name mta2");
    machine.write("mta2/ecelerity.conf", "Max_Retries = 77\n");
    assert!(machine.fails(1, "eval --node mta2").contains("belongs to subcluster west"));
    let printed = text(&machine.run("diff --effective mta1 mta2"));
    assert!(printed.contains("west:1") && !printed.contains("77"), "{printed}");
}
