//! Shell completion.

use std::process::Command;

use crate::fixture::machine::{ECCFG, Machine};
use crate::fixture::{Server, succeeds};

#[test]
fn revisions_files_subclusters_and_nodes_are_completed() {
    let server = Server::start();
    let machine = Machine::new(&server);
    machine.write_etc("cluster.boot", "cluster_name=default\nnode_name=mta1\n");
    machine.bootstrap("");
    machine.commit_file("n1/deep/a.conf", "a\n");
    machine.ok("subcluster create west");
    machine.ok("pull");
    for (line, expected) in [
        ("log -r ", "2\n1"),
        ("rollback ", "2\n1"),
        ("diff n1/", "n1/deep/"),
        ("log n1/deep/a", "n1/deep/a.conf"),
        ("subcluster master w", "west"),
        ("bootstrap --clustername d", "default"),
        ("nodes m", "mta1"),
        ("nodes we", "west"),
        ("stat", "status"),
        ("log --one", "--oneline"),
    ] {
        let completions = completions(&machine, line);
        // Options are listed after the values wherever an option is allowed.
        let is_option = |value: &&str| value.starts_with("--") && !line.ends_with("--one");
        let values: Vec<&str> = completions.lines().filter(|value| !is_option(value)).collect();
        assert_eq!(values.join("\n"), expected, "{line}");
    }
}

/// The completions that bash receives for a partial command line.
fn completions(machine: &Machine, line: &str) -> String {
    let root = machine.root.to_str().unwrap();
    let words = ["eccfg", "--root", root].into_iter().chain(line.split(' '));
    let words: Vec<&str> = words.collect();
    let mut eccfg = Command::new(ECCFG);
    eccfg.env("ECCFG_COMPLETE", "bash").env("_CLAP_IFS", "\n").env("USER", "admin");
    eccfg.env("_CLAP_COMPLETE_INDEX", (words.len() - 1).to_string());
    eccfg.env("ECCFG_PASSWORD", &machine.password);
    succeeds(eccfg.arg("--").args(words).output().unwrap())
}
