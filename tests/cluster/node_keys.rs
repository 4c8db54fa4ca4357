//! Node keys are the same on all members.

use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::fixture::machines::Machines;
use crate::fixture::secrets::{create_key, encrypt};
use crate::fixture::{eventually, scratch_dir, succeeds};

const ECCFG: &str = env!("CARGO_BIN_EXE_eccfg");

/// A node that connects to the member named in its `cluster.boot`.
struct Node(TempDir);

impl Node {
    /// Registers the node `mta1` through this member.
    fn bootstrap(machines: &Machines, number: usize) -> Self {
        let node = Self(scratch_dir());
        let server = machines.all[number].running();
        let apache = server.certificate().parent().unwrap().to_owned();
        let fingerprint = ecconfigd_tls::fingerprint(&apache).unwrap().to_string();
        let login = ["--username", "admin", "--password", &machines.password];
        let address = server.address.to_string();
        let bootstrap =
            ["bootstrap", "--node-name", "mta1", "--fingerprint", &fingerprint, &address];
        succeeds(node.eccfg(&[&login[..], &bootstrap].concat()).output().unwrap());
        node
    }

    fn eccfg(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(ECCFG);
        command.arg("--root").arg(self.0.path()).args(arguments).stdin(Stdio::null());
        command.env("ECCFG_RELOAD", "true").env("ECCFG_PROBE", "off").env_remove("ECCFG_PASSWORD");
        command
    }

    /// Whether this member authenticates the node by its key.
    fn is_known(&self, machines: &Machines, number: usize) -> bool {
        let server = machines.all[number].running().address;
        let boot = format!("cluster_name=default\nnode_name=mta1\nrepo={server}\n");
        std::fs::write(self.0.path().join("opt/msys/ecelerity/etc/cluster.boot"), boot).unwrap();
        let pulled = self.eccfg(&["pull", "--auto"]).output().unwrap();
        let output = String::from_utf8_lossy(&pulled.stderr).into_owned();
        assert!(pulled.status.success() || pulled.status.code() == Some(3), "{output}");
        pulled.status.success()
    }
}

#[test]
fn key_registration_revocation_and_replacement_take_effect_on_all_members() {
    let mut machines = Machines::cluster(3);
    let node = Node::bootstrap(&machines, 0);
    for machine in &machines.all[1..] {
        let server = machine.running();
        let apache = server.certificate().parent().unwrap().to_owned();
        let fingerprint = ecconfigd_tls::fingerprint(&apache).unwrap().to_string();
        let trust = ["trust", "--fingerprint", &fingerprint, &server.address.to_string()];
        succeeds(node.eccfg(&trust).output().unwrap());
    }
    for number in 0..3 {
        eventually("the key is replicated", || node.is_known(&machines, number));
    }
    machines.stop(2);
    let revoked = machines.curl(1, "/nodes/mta1/key").args(["--request", "DELETE"]).send();
    assert_eq!(revoked.status, 200, "{revoked:?}");
    machines.start(2);
    for number in 0..3 {
        // A restarted member that lacks the revocation rejects every poll as unavailable.
        machines.catch_up(number);
        assert!(!node.is_known(&machines, number), "member {number} accepts the revoked key");
    }

    // A replacement removes the old reports, also from a member that is down at the time.
    assert_eq!(machines.curl(2, "/nodes?local").send().json()[0]["node"], "mta1");
    machines.stop(2);
    let _replacement = Node::bootstrap(&machines, 0);
    machines.start(2);
    for number in 1..3 {
        eventually("the old report is gone", || {
            machines.curl(number, "/nodes?local").send().text().trim() == "[]"
        });
    }
    assert_eq!(machines.curl(0, "/nodes").send().json()[0]["state"], "pending");
}

#[test]
fn secret_that_a_node_fetches_from_a_follower_is_audited() {
    let mut machines = Machines::cluster(3);
    let member = machines.follower();
    let node = Node::bootstrap(&machines, member);
    let key = create_key(machines.curl(member, "/subclusters/default/secret-keys"), None);
    machines.git(member).clone_of("default").push_file("a.key.age", encrypt(&key, "signing key"));

    let etc = node.0.path().join("opt/msys/ecelerity/etc");
    succeeds(node.eccfg(&["pull"]).output().unwrap());
    assert_eq!(std::fs::read_to_string(etc.join("conf/a.key")).unwrap(), "signing key");

    machines.kill(member);
    machines.start(member);
    let notes = machines.all[member].root().join("var/ecconfigd/audit-notes");
    eventually("the notes are imported", || notes.metadata().unwrap().len() == 0);
    let audit = succeeds(machines.ecconfigd(member, &["audit"]));
    // A kill between the import and the truncation of the notes repeats the record.
    let mut records =
        Vec::from_iter(audit.lines().filter_map(|line| Some(line.split_once("UTC")?.1)));
    records.retain(|record| record.contains("fetched"));
    records.dedup();
    let [record] = records[..] else { panic!("{audit}") };
    assert!(record.contains("node mta1"), "{record}");
    assert!(record.contains("fetched secret a.key of subcluster default at revision"), "{record}");
}
