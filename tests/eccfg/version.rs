//! The version and commit appear everywhere an administrator would look for them.

use std::path::Path;
use std::process::Command;

use crate::fixture::machine::{ECCFG, Machine};
use crate::fixture::{BINARY, Server, succeeds};

const NUMBER: &str = env!("CARGO_PKG_VERSION");

/// The commit according to git; `None` in a source archive.
fn commit() -> Option<String> {
    let output =
        Command::new("git").args(["--git-dir=.git", "rev-parse", "HEAD"]).output().unwrap();
    output.status.success().then(|| succeeds(output)[..7].to_owned())
}

fn version() -> String {
    commit().map_or(NUMBER.to_owned(), |commit| format!("{NUMBER}+{commit}"))
}

#[test]
fn every_program_prints_its_version_and_commit() {
    for program in [BINARY, ECCFG, env!("CARGO_BIN_EXE_create_ssl_cert")] {
        let name = Path::new(program).file_name().unwrap().display();
        let printed = succeeds(Command::new(program).arg("--version").output().unwrap());
        assert_eq!(printed, format!("{name} {}\n", version()));
    }
}

#[test]
fn metrics_and_node_reports_carry_the_version_and_commit() {
    let server = Server::start();
    let metrics = server.curl("/metrics").send().text();
    let commit = commit().unwrap_or_default();
    let line = format!("ecconfigd_build_info{{version=\"{NUMBER}\",commit=\"{commit}\"}} 1\n");
    assert!(metrics.contains(&line), "{metrics}");

    Machine::of(&server).ok("pull");
    assert_eq!(server.curl("/nodes").send().json()[0]["version"], version());
}

#[test]
fn the_changelog_begins_with_this_version() {
    let changelog = include_str!("../../CHANGELOG.md");
    let first = changelog.lines().find(|line| line.starts_with("## [")).unwrap();
    assert!(first.starts_with(&format!("## [{NUMBER}] - ")), "{first}");
}
