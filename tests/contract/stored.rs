//! What a released version has stored opens whole. `tests/stored/create` describes the site.

use std::fs;
use std::path::Path;
use std::process::Command;

use ecconfigd_base::state_format::NEWEST_FORMAT;

use crate::fixture::machine::Machine;
use crate::fixture::{Options, Server, ecconfigd, eventually, scratch_dir, succeeds};

const FORMAT_1: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored/format-1.tar.gz");

/// Extracts one member of the archive. The content of a directory goes right into `target`.
fn extract(member: &str, target: &Path) {
    fs::create_dir_all(target).unwrap();
    let mut tar = Command::new("tar");
    tar.args(["--extract", "--no-same-owner", "--same-permissions", "--file", FORMAT_1]);
    tar.args(member.ends_with('/').then_some("--strip-components=1"));
    succeeds(tar.arg("--directory").arg(target).arg(member).output().unwrap());
}

fn start(prepare: fn(&Path)) -> Server {
    let server =
        Server::with(Options { prepare: Some(prepare), default_plan: true, ..Options::default() });
    eventually("the format is raised", || {
        fs::read_to_string(server.state("format")).unwrap() == format!("{NEWEST_FORMAT}\n")
    });
    server
}

/// Checks everything but the rollout, and returns the stored node.
fn check_site(server: &Server) -> Machine {
    assert_eq!([server.revision("default"), server.revision("global")], [3, 4]);
    server.fsck("default");
    assert!(succeeds(server.ecconfigd(&["users"], "")).contains("auditor"));
    assert!(succeeds(server.ecconfigd(&["audit"], "")).contains("paused the rollout of default"));

    let node = Machine::new(server);
    extract("mta1/", &node.root);
    succeeds(node.run(&format!("relocate --fingerprint {} {}", node.fingerprint, node.server)));
    assert_eq!(node.ok("secret show default/relay.txt"), "relay password\n");
    assert!(node.ok("changes").contains("Retry still more often"));
    assert!(node.ok("rollout history").contains("complete (direct)"));
    node
}

#[test]
fn site_of_format_1_continues_its_rollout() {
    let server = start(|root| extract("server/", root));
    let node = check_site(&server);
    // The node has its key and its memory, so it loads nothing again.
    node.ok("pull --auto");
    assert_eq!(node.reloads(), 0);
    assert!(node.ok("rollout").contains("Rollout of revision 3 is paused in wave 1 of 2."));
    assert!(node.node_details().contains("mta1"));

    // It also has the snapshot of the stable release.
    node.ok("rollout abort");
    succeeds(node.run("pull --auto"));
    assert!(node.read("default/ecelerity.conf").ends_with("Max_Retries = 12\n"));
    assert_eq!(node.read("default/relay.txt"), "relay password\n");
    assert!(!server.log().contains("ERROR"), "{}", server.log());
}

#[test]
fn backup_of_format_1_is_restored() {
    let server = start(|root| {
        let directory = scratch_dir();
        extract("backup.tar", directory.path());
        let mut restore = ecconfigd();
        restore.arg("--root").arg(root).arg("restore").arg(directory.path().join("backup.tar"));
        succeeds(restore.output().unwrap());
    });
    let node = check_site(&server);
    assert!(node.ok("rollout").contains("aborted by a restore"));
}
