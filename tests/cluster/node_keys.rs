//! Node keys are the same on all members.

use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::fixture::{eventually, scratch_dir, succeeds};
use crate::machines::Machines;

const ECCFG: &str = env!("CARGO_BIN_EXE_eccfg");

/// A node that connects to the member named in its `cluster.boot`.
struct Node(TempDir);

impl Node {
    fn eccfg(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(ECCFG);
        command.arg("--root").arg(self.0.path()).args(arguments).stdin(Stdio::null());
        command.env("ECCFG_RELOAD", "true").env_remove("ECCFG_PASSWORD");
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
fn key_registration_and_revocation_take_effect_on_all_members() {
    let mut machines = Machines::cluster(3);
    let node = Node(scratch_dir());
    let server = machines.all[0].running();
    let apache = server.certificate().parent().unwrap().to_owned();
    let fingerprint = ecconfigd_tls::fingerprint(&apache).unwrap().to_string();
    let login = ["--username", "admin", "--password", &machines.password];
    let address = server.address.to_string();
    let bootstrap = ["bootstrap", "--node-name", "mta1", "--fingerprint", &fingerprint, &address];
    succeeds(node.eccfg(&[&login[..], &bootstrap].concat()).output().unwrap());
    for number in 1..3 {
        let server = machines.all[number].running();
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
        eventually("the key is revoked", || !node.is_known(&machines, number));
    }
}
