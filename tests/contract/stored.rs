//! What a released version has stored opens whole. `tests/stored/create` describes the site.

use std::fs;
use std::path::Path;
use std::process::Command;

use ecconfigd_base::state_format::NEWEST_FORMAT;

use crate::fixture::machine::Machine;
use crate::fixture::{Options, Report, Server, ecconfigd, eventually, scratch_dir, succeeds};

/// Extracts one member of the archive of a format. The content of a directory goes right into `target`.
fn extract(format: u32, member: &str, target: &Path) {
    fs::create_dir_all(target).unwrap();
    let archive = format!("{}/tests/stored/format-{format}.tar.gz", env!("CARGO_MANIFEST_DIR"));
    let mut tar = Command::new("tar");
    tar.args(["--extract", "--no-same-owner", "--same-permissions", "--file", &archive]);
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
fn check_site(server: &Server, format: u32) -> Machine {
    assert_eq!([server.revision("default"), server.revision("global")], [3, 4]);
    server.fsck("default");
    assert!(succeeds(server.ecconfigd(&["users"], "")).contains("auditor"));
    assert!(succeeds(server.ecconfigd(&["audit"], "")).contains("paused the rollout of default"));

    let node = Machine::new(server);
    extract(format, "mta1/", &node.root);
    succeeds(node.run(&format!("relocate --fingerprint {} {}", node.fingerprint, node.server)));
    assert_eq!(node.ok("secret show default/relay.txt"), "relay password\n");
    assert!(node.ok("changes").contains("Retry still more often"));
    node
}

#[test]
fn site_of_format_1_continues_its_rollout() {
    let server = start(|root| extract(1, "server/", root));
    let node = check_site(&server, 1);
    assert!(node.ok("rollout history").contains("complete (direct)"));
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

fn restore(format: u32, root: &Path) {
    let directory = scratch_dir();
    extract(format, "backup.tar", directory.path());
    let mut restore = ecconfigd();
    restore.arg("--root").arg(root).arg("restore").arg(directory.path().join("backup.tar"));
    succeeds(restore.output().unwrap());
}

#[test]
fn backup_of_format_1_is_restored() {
    let server = start(|root| restore(1, root));
    let node = check_site(&server, 1);
    assert!(node.ok("rollout").contains("aborted by a restore"));
    assert!(node.ok("rollout history").contains("complete (direct)"));
}

#[test]
fn backup_of_format_14_is_converted_and_its_node_goes_on() {
    let server = start(|root| restore(14, root));
    let node = check_site(&server, 14);
    assert!(node.ok("rollout").contains("aborted by a restore"));
    assert!(node.ok("token list").contains("ci"));
    assert!(node.ok("nodes keys").contains("mta2"));
    // A hold shows once its node reports, and the sample lacks the key of mta2.
    succeeds(node.run("nodes revoke mta2"));
    Report::of("mta2").send(&server);
    let nodes = node.ok("nodes default");
    assert!(nodes.contains("mta2: held by admin: New disk"), "{nodes}");
    let refusal = node.fails(1, "subcluster undelete east");
    assert!(refusal.contains("deleted subcluster east: it is protected by approval"), "{refusal}");

    node.ok("rollout retry");
    // The first wave starts once its node has reported.
    eventually("the node has the retried change", || {
        succeeds(node.run("pull --auto"));
        node.read("default/ecelerity.conf").ends_with("Max_Retries = 13\n")
    });
    assert_eq!(node.read("default/relay.txt"), "relay password\n");
    assert!(!node.root.join("opt/msys/ecelerity/etc/.eccfg/conf/standby").exists());
    succeeds(server.ecconfigd(&["verify"], ""));
    assert!(!server.log().contains("ERROR"), "{}", server.log());
}

#[test]
fn state_directory_of_format_14_is_left_alone_and_the_error_names_the_restore() {
    let root = scratch_dir();
    extract(14, "server/", root.path());
    let output = ecconfigd()
        .arg("--root")
        .arg(root.path())
        .args(["--listen", "127.0.0.1:0"])
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(78), "{printed}");
    assert!(
        printed.contains("1.0.0-rc.1") && printed.contains("`ecconfigd restore FILE`"),
        "{printed}"
    );
    assert_eq!(fs::read_to_string(root.path().join("var/ecconfigd/format")).unwrap(), "14\n");
}
