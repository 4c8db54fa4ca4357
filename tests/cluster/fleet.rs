//! Real nodes in a cluster of three members: no node stays on a revision that its mail server did not confirm.
//!
//! `ECCONFIGD_TEST_NODES` sets the number of nodes.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use ecconfigd_tls as tls;
use tempfile::TempDir;

use crate::fixture::machines::Machines;
use crate::fixture::{eventually, scratch_dir, setting, succeeds};

const ECCFG: &str = env!("CARGO_BIN_EXE_eccfg");
const NODES: u64 = 6;

/// A node with a fake mail server. A reload loads `a.conf` unless the file contains `invalid`. The health check fails
/// if the file contains `unhealthy`, and hangs if it contains `hangs`.
struct Node {
    dir: TempDir,
    name: String,
    watch: Option<Child>,
}

impl Node {
    fn new(machines: &Machines, number: usize) -> Self {
        let dir = scratch_dir();
        let name = format!("mta{number}");
        let node = Self { dir, name, watch: None };
        let address =
            |member: usize| machines.all[member].server.as_ref().unwrap().address.to_string();
        let fingerprint = |member: usize| {
            let certificate = machines.all[member].server.as_ref().unwrap().certificate();
            tls::fingerprint(certificate.parent().unwrap()).unwrap().to_string()
        };
        // The nodes bootstrap from different members, and learn about the others.
        let first = number % 3;
        let mut bootstrap = node.eccfg();
        bootstrap.args([
            "-u",
            "admin",
            "-p",
            &machines.password,
            "bootstrap",
            "--node-name",
            &node.name,
        ]);
        succeeds(
            bootstrap
                .args(["--fingerprint", &fingerprint(first), &address(first)])
                .output()
                .unwrap(),
        );
        let etc = node.etc();
        let conf = etc.join("conf/a.conf");
        let loaded_config = node.loaded_config();
        let reload = format!(
            "grep -q invalid {0} && echo Reconfigure failed || cp {0} {1}",
            conf.display(),
            loaded_config.display()
        );
        let health = format!(
            "grep -q hangs {0} && sleep 60; ! grep -q unhealthy {0}",
            loaded_config.display()
        );
        let quoted = |text: &str| shlex::try_quote(text).unwrap().into_owned();
        let settings = format!(
            "ECCFG_RELOAD={}\nECCFG_HEALTH={}\nECCFG_PROBE=off\n",
            quoted(&reload),
            quoted(&health)
        );
        fs::write(etc.join("environment"), settings).unwrap();
        fs::copy(conf, loaded_config).unwrap();
        node
    }

    fn etc(&self) -> PathBuf {
        self.dir.path().join("opt/msys/ecelerity/etc")
    }

    /// The configuration that the node's mail server has loaded.
    fn loaded_config(&self) -> PathBuf {
        self.dir.path().join("loaded")
    }

    fn eccfg(&self) -> Command {
        let mut command = Command::new(ECCFG);
        command.arg("--root").arg(self.dir.path()).stdin(Stdio::null());
        command.env_remove("ECCFG_PASSWORD").env_remove("USER");
        command
    }

    fn start(&mut self) {
        let log = fs::File::options().create(true).append(true).open(self.dir.path().join("log"));
        let log = log.unwrap();
        let mut command = self.eccfg();
        command.arg("watch").stdout(log.try_clone().unwrap()).stderr(log);
        self.watch = Some(command.spawn().unwrap());
    }

    fn kill(&mut self) {
        if let Some(mut watch) = self.watch.take() {
            watch.kill().unwrap();
            watch.wait().unwrap();
        }
    }

    /// Whether the files and the mail server have this content.
    fn is_at(&self, content: &str) -> bool {
        let read = |path: &Path| fs::read_to_string(path).unwrap_or_default();
        read(&self.etc().join("conf/a.conf")) == content && read(&self.loaded_config()) == content
    }

    fn log(&self) -> String {
        fs::read_to_string(self.dir.path().join("log")).unwrap_or_default()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
    }
}

#[test]
fn no_node_stays_on_a_revision_that_its_mail_server_did_not_confirm() {
    let mut machines = Machines::cluster(3);
    let settings = "nodes { confirm = 2 }\nrollout { bake = 1 }\n";
    succeeds(machines.push(0, "global", "ecconfigd.conf", settings));
    let push = |machines: &Machines, member: usize, content: &str| {
        succeeds(machines.push(member, "default", "a.conf", content));
    };
    push(&machines, 0, "good\n");
    let count = setting("NODES").unwrap_or(NODES) as usize;
    let mut nodes: Vec<Node> = (0..count).map(|number| Node::new(&machines, number)).collect();
    nodes.iter_mut().for_each(Node::start);
    let all_at = |nodes: &[Node], content: &str| nodes.iter().all(|node| node.is_at(content));

    for (number, sabotage) in ["invalid", "unhealthy", "hangs"].into_iter().enumerate() {
        let before = if number == 0 { "good\n".to_owned() } else { format!("good {number}\n") };
        eventually("all nodes have the good revision", || all_at(&nodes, &before));
        wait_for(&machines, "complete");
        push(&machines, number, &format!("{sabotage}\n"));
        wait_for(&machines, "stopped");
        eventually("all nodes have reverted", || all_at(&nodes, &before));
        // A node logs its revert after the mail server has passed its checks again.
        eventually("most nodes have reverted by themselves", || {
            let reverted = nodes.iter().filter(|node| node.log().contains("reverted to revision"));
            2 * reverted.count() > count
        });
        push_fix(&machines, number, &format!("good {}\n", number + 1));
    }

    // During the health checks, kill a member that some nodes poll, and restart half of the nodes.
    eventually("all nodes have the good revision", || all_at(&nodes, "good 3\n"));
    wait_for(&machines, "complete");
    push(&machines, 1, "unhealthy again\n");
    eventually("some nodes try the bad revision", || {
        nodes.iter().any(|node| node.is_at("unhealthy again\n"))
    });
    machines.kill(1);
    for node in nodes.iter_mut().step_by(2) {
        node.kill();
        node.start();
    }
    wait_for(&machines, "stopped");
    eventually("all nodes have reverted", || all_at(&nodes, "good 3\n"));
    push_fix(&machines, 0, "fixed\n");
    eventually("all nodes have the fix", || all_at(&nodes, "fixed\n"));
}

fn wait_for(machines: &Machines, state: &str) {
    eventually(&format!("the rollout is {state}"), || {
        machines.curl(0, "/subclusters/default/rollout").send().json()["state"] == state
    });
}

fn push_fix(machines: &Machines, member: usize, content: &str) {
    machines.catch_up(member);
    let clone = machines.git(member).clone_of("default");
    clone.write("a.conf", content);
    clone.commit("Fix a.conf");
    succeeds(clone.git(&["push", "-o", "retry"]));
}
