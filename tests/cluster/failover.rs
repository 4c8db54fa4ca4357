//! Nodes learn the members of the cluster, and fail over when their member is down.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Instant;

use crate::fixture::machines::Machines;
use crate::fixture::{Options, Server, eventually, fails, scratch_dir, succeeds, text};

/// An eccfg installation under a root directory, which may be shared with a member.
struct Node(PathBuf);

impl Node {
    /// Bootstraps a node that trusts only the first member.
    fn bootstrap(machines: &Machines, root: &Path, name: &str) -> Self {
        Self::bootstrap_through(machines, 0, root, name)
    }

    fn bootstrap_through(machines: &Machines, member: usize, root: &Path, name: &str) -> Self {
        let node = Self(root.to_owned());
        let server = machines.all[member].running();
        let fingerprint = ecconfigd_tls::fingerprint(&server.state("apache")).unwrap().to_string();
        let mut command = node.eccfg(&["-u", "admin", "-p", &machines.password, "bootstrap"]);
        command.args(["--node-name", name, "--fingerprint", &fingerprint]);
        succeeds(command.arg(server.address.to_string()).output().unwrap());
        node
    }

    /// Retries until the bootstrap itself delivers the member list, which a member does not send during an election.
    fn bootstrap_in_cluster(machines: &Machines, dir: &Path) -> Self {
        let mut names = (0..).map(|number| format!("node{number}"));
        let mut node = None;
        eventually("a new node knows the members", || {
            let name = names.next().unwrap();
            let node = node.insert(Self::bootstrap(machines, &dir.join(&name), &name));
            (0..machines.all.len()).all(|number| node.trusts(&key(machines, number)))
        });
        node.unwrap()
    }

    fn eccfg(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_eccfg"));
        command.arg("--root").arg(&self.0).args(arguments).stdin(Stdio::null());
        command.env("ECCFG_RELOAD", "true").env("ECCFG_PROBE", "off").env_remove("ECCFG_PASSWORD");
        command
    }

    fn etc(&self, path: &str) -> PathBuf {
        self.0.join("opt/msys/ecelerity/etc").join(path)
    }

    fn read(&self, path: &str) -> String {
        fs::read_to_string(self.etc(path)).unwrap_or_default()
    }

    fn pull(&self) -> std::process::Output {
        self.eccfg(&["pull", "--auto"]).output().unwrap()
    }

    fn trusts(&self, key: &str) -> bool {
        let members: serde_json::Value =
            serde_json::from_str(&self.read(".eccfg/members.json")).unwrap_or_default();
        members["list"].to_string().contains(key) || self.read(".eccfg/trust").contains(key)
    }
}

struct Watch(Child);

impl Drop for Watch {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn key(machines: &Machines, number: usize) -> String {
    ecconfigd_tls::key_of(&machines.all[number].running().state("apache")).unwrap().to_string()
}

#[test]
fn members_and_nodes_fail_over_without_manual_configuration() {
    let mut machines = Machines::standalone(3);
    let dirs = [(); 3].map(|()| scratch_dir());
    // These two nodes predate the cluster, and are never reconfigured afterward.
    let member = Node::bootstrap(&machines, machines.all[0].root(), "m0");
    let watcher = Node::bootstrap(&machines, dirs[0].path(), "watcher");
    let _watch = Watch(watcher.eccfg(&["watch"]).stdout(Stdio::null()).spawn().unwrap());
    machines.list(&[0, 1, 2]);
    (1..3).for_each(|number| machines.join(number));
    machines.wait_for_members(0..3);
    let node = Node::bootstrap_in_cluster(&machines, dirs[1].path());
    let explicit = Node::bootstrap(&machines, dirs[2].path(), "explicit");
    let boot =
        format!("{}repo={}\n", explicit.read("cluster.boot"), machines.all[0].running().address);
    fs::write(explicit.etc("cluster.boot"), boot).unwrap();
    eventually("the watcher knows the last member", || watcher.trusts(&key(&machines, 2)));
    eventually("the first member has saved the list", || {
        let saved = fs::read_to_string(machines.all[0].running().state("cluster-members"));
        saved.unwrap().contains(&key(&machines, 2))
    });
    (1..3).for_each(|number| machines.catch_up(number));

    machines.stop(0);
    machines.leader();
    fs::write(member.etc("conf/default/a.conf"), "# through another member\n").unwrap();
    let commit =
        ["-u", "admin", "-p", &machines.password, "commit", "--add-all", "-m", "Add a.conf"];
    succeeds(member.eccfg(&commit).output().unwrap());
    (1..3).for_each(|number| machines.catch_up(number));
    succeeds(node.pull());
    assert_eq!(node.read("conf/default/a.conf"), "# through another member\n");
    eventually("the watcher has the commit", || watcher.etc("conf/default/a.conf").exists());
    assert!(fails(explicit.pull()).contains("connection refused"));
}

#[test]
fn nodes_leave_a_member_that_cannot_apply_a_change() {
    let machines = Machines::cluster(3);
    let dir = scratch_dir();
    let pulling = Node::bootstrap_in_cluster(&machines, dir.path());
    let watching = Node::bootstrap(&machines, &dir.path().join("watching"), "watching");
    let _watch = Watch(
        watching.eccfg(&["watch"]).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap(),
    );
    let stuck = machines.all[0].running();
    stuck.wait_for_log("long poll is waiting for a change");
    fs::write(stuck.state("repo/default/refs/heads/boot.lock"), "").unwrap();
    succeeds(machines.push(1, "default", "default/fix.conf", "# urgent\n"));
    eventually("the long poll has moved", || {
        watching.read("conf/default/fix.conf") == "# urgent\n"
    });
    succeeds(pulling.pull());
    assert_eq!(pulling.read("conf/default/fix.conf"), "# urgent\n");

    eventually("polls are rejected", || machines.curl(0, "/subclusters").send().status == 503);
    assert!(machines.curl(0, "/readyz").send().text().starts_with("stuck: "));
    let metrics = machines.curl(1, "/metrics").send().text();
    assert!(metrics.contains(r#"member_status{member="m0",status="stuck"} 1"#), "{metrics}");

    fs::write(pulling.etc("conf/default/fix.conf"), "# better\n").unwrap();
    let commit = ["-u", "admin", "-p", &machines.password, "commit", "-m", "Improve the fix"];
    succeeds(pulling.eccfg(&commit).output().unwrap());
}

#[test]
fn without_a_quorum_nodes_keep_their_files_and_every_view_explains_the_effect() {
    const EFFECT: &str = "commits fail; mail is not affected";
    let mut machines = Machines::cluster(3);
    let dir = scratch_dir();
    let node = Node::bootstrap_in_cluster(&machines, dir.path());
    succeeds(machines.push(0, "default", "default/last.conf", "# last\n"));
    succeeds(node.pull());
    machines.kill(1);
    machines.kill(2);
    eventually("/readyz explains it", || {
        machines.curl(0, "/readyz").send().text().contains(EFFECT)
    });
    let members = fails(machines.ecconfigd(0, &["members"]));
    assert!(members.contains(EFFECT), "{members}");
    assert!(!crate::fixture::machines::column(&members, "ROLE").contains(&"leader"), "{members}");
    let pulled = fails(node.pull());
    assert!(pulled.contains(EFFECT), "{pulled}");
    assert_eq!(node.read("conf/default/last.conf"), "# last\n");
    machines.all[0].running().wait_for_log(EFFECT);
    assert!(machines.curl(0, "/subclusters/default/leader").send().text().contains(EFFECT));
}

#[test]
fn relocated_node_keeps_its_edits_and_fails_over() {
    let mut machines = Machines::cluster(3);
    let dir = scratch_dir();
    let node = Node::bootstrap_in_cluster(&machines, dir.path());
    fs::write(node.etc("conf/default/common.conf"), "# draft\n").unwrap();
    fs::write(node.etc("cluster.boot"), node.read("cluster.boot") + "repo=auto,lost.invalid\n")
        .unwrap();
    let relocate =
        |server: &Server| node.eccfg(&["relocate", &server.address.to_string()]).output().unwrap();
    succeeds(machines.push(0, "default", "default/site.conf", "# ours\n"));
    succeeds(node.pull());
    machines.catch_up(1);
    let unrelated = Server::start();
    fails(relocate(&unrelated));
    let pin = ecconfigd_tls::key_of(&unrelated.state("apache")).unwrap().to_string();
    let mut verified = node.eccfg(&[
        "-u",
        "admin",
        "-p",
        &unrelated.password("admin"),
        "relocate",
        "--fingerprint",
        &pin,
    ]);
    let printed = fails(verified.arg(unrelated.address.to_string()).output().unwrap());
    assert!(printed.contains("no change in common"), "{printed}");
    assert!(!node.trusts(&pin));
    assert!(node.read("cluster.boot").contains("lost.invalid"));

    succeeds(relocate(machines.all[1].running()));
    assert!(!node.read(".eccfg/trust").contains(&key(&machines, 0)));
    assert!(!node.read("cluster.boot").contains("lost.invalid"));
    eventually("the node knows the members", || {
        node.pull().status.success() && node.trusts(&key(&machines, 2))
    });
    machines.stop(1);
    succeeds(machines.push(0, "default", "default/new.conf", "# new\n"));
    machines.catch_up(2);
    succeeds(node.pull());
    assert_eq!(node.read("conf/default/new.conf"), "# new\n");
    assert_eq!(node.read("conf/default/common.conf"), "# draft\n");
    succeeds(verified.arg("--allow-unrelated").output().unwrap());
    assert!(node.trusts(&pin));
}

#[test]
fn removed_member_is_neither_trusted_nor_contacted() {
    let mut machines = Machines::cluster(3);
    let dir = scratch_dir();
    let node = Node::bootstrap_in_cluster(&machines, dir.path());
    let removed = key(&machines, 0);
    let address = machines.all[0].running().address;
    (1..3).for_each(|number| machines.catch_up(number));
    machines.stop(0);
    machines.leader();
    machines.list(&[1, 2]);
    machines.wait_for_members(1..3);
    eventually("the node has dropped its key", || {
        let output = node.pull();
        assert!(output.status.success(), "{}", text(&output));
        text(&output).contains(&format!("no longer trusting the previous key of {address}"))
    });
    assert!(!node.trusts(&removed));
    let output = node.eccfg(&["--debug", "pull", "--auto"]).output().unwrap();
    assert!(output.status.success() && text(&output).contains("connected"), "{}", text(&output));
    assert!(!text(&output).contains(&address.to_string()), "{}", text(&output));
}

#[test]
fn eccfg_trust_revokes_the_key_that_it_replaces() {
    let mut machines = Machines::cluster(2);
    let dir = scratch_dir();
    let node = Node::bootstrap_in_cluster(&machines, dir.path());
    let address = machines.all[0].running().address.to_string();
    machines.kill(1);
    machines.kill(0);
    let arguments = vec!["--listen".into(), address.clone()];
    let mut replacement = Server::with(Options { arguments, ..Options::default() });
    let fingerprint = ecconfigd_tls::fingerprint(&replacement.state("apache")).unwrap().to_string();
    succeeds(node.eccfg(&["trust", "--fingerprint", &fingerprint, &address]).output().unwrap());
    replacement.kill();
    // The old server now stands in for an attacker with the old key.
    machines.start(0);
    assert_eq!(node.pull().status.code(), Some(5));
}

#[test]
fn login_works_on_the_other_members() {
    let mut machines = Machines::cluster(3);
    let home = scratch_dir();
    let first = machines.all[0].running();
    let fingerprint = ecconfigd_tls::fingerprint(first.certificate().parent().unwrap()).unwrap();
    let eccfg = |line: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_eccfg"));
        command.arg("--root").arg(home.path()).args(line.split(' '));
        command.env_clear().env("HOME", "/home").output().unwrap()
    };
    let password = machines.password.clone();
    let address = &first.address;
    succeeds(eccfg(&format!("login -u admin -p {password} --fingerprint {fingerprint} {address}")));
    (0..3).for_each(|number| machines.catch_up(number));
    machines.kill(0);
    eventually("another member responds", || eccfg("subcluster clusters").status.success());

    // Removing the member takes away the only key that the login has pinned.
    machines.leader();
    machines.list(&[1, 2]);
    machines.wait_for_members(1..3);
    eventually("the key is dropped", || {
        text(&eccfg("subcluster clusters")).contains("no longer trusting")
    });
    succeeds(eccfg(&format!("-u admin -p {password} subcluster clusters")));
}

#[test]
fn twenty_concurrent_commits_through_three_members_each_become_one_revision() {
    const COMMITTERS: usize = 20;
    let machines = Machines::cluster(3);
    let dir = scratch_dir();
    let file = |number: usize| format!("default/{number}.conf");
    let bootstrap = |number: usize| {
        let name = format!("node{number}");
        let node = Node::bootstrap_through(&machines, number % 3, &dir.path().join(&name), &name);
        fs::write(node.etc("conf").join(file(number)), "# new\n").unwrap();
        node
    };
    let nodes: Vec<Node> = (0..COMMITTERS).map(bootstrap).collect();
    let commit = ["-u", "admin", "-p", &machines.password, "commit", "--add-all", "-m", "New"];
    let start = |node: &Node| {
        node.eccfg(&commit).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    };
    let started = Instant::now();
    let children: Vec<Child> = nodes.iter().map(start).collect();
    let outputs: Vec<String> =
        children.into_iter().map(|child| succeeds(child.wait_with_output().unwrap())).collect();
    println!("{COMMITTERS} commits took {:?}", started.elapsed());

    for revision in 2..=COMMITTERS + 1 {
        let line = format!("Committed revision {revision}.");
        assert_eq!(outputs.iter().filter(|output| output.contains(&line)).count(), 1, "{line}");
    }
    machines.catch_up(0);
    for number in 0..COMMITTERS {
        assert_eq!(machines.read(0, &format!("default/boot/{}", file(number))), "# new\n");
    }
    machines.assert_same("default");
}

#[test]
fn watch_drops_a_connection_whose_key_is_no_longer_trusted() {
    let machines = Machines::standalone(2);
    let dir = scratch_dir();
    let node = Node::bootstrap(&machines, dir.path(), "mta1");
    let log = fs::File::create(node.etc("log")).unwrap();
    let _watch = Watch(node.eccfg(&["watch"]).stderr(log).spawn().unwrap());
    succeeds(machines.push(0, "default", "a.txt", "trusted"));
    eventually("the node is connected", || node.read("conf/a.txt") == "trusted");

    let pins = node.read(".eccfg/trust").replace(&key(&machines, 0), &key(&machines, 1));
    fs::write(node.etc(".eccfg/trust"), pins).unwrap();
    succeeds(machines.push(0, "default", "a.txt", "untrusted"));

    eventually("the node disconnects", || node.read("log").contains("no longer trusted"));
    assert_eq!(node.read("conf/a.txt"), "trusted");
}

#[test]
fn node_refuses_a_member_that_has_become_standalone_until_it_is_relocated() {
    let mut machines = Machines::cluster(3);
    let dir = scratch_dir();
    let node = Node::bootstrap_in_cluster(&machines, dir.path());
    let other_member = key(&machines, 1);
    (0..3).for_each(|number| machines.stop(number));
    succeeds(machines.ecconfigd(0, &["recover", "--force-new-cluster"]));
    machines.start(0);
    let address = machines.all[0].running().address.to_string();
    let printed = fails(node.eccfg(&["pull", "--auto"]).output().unwrap());
    assert!(printed.contains("is standalone, but this node knows it as a member"), "{printed}");
    assert!(node.trusts(&other_member));
    succeeds(node.eccfg(&["relocate", &address]).output().unwrap());
    succeeds(node.eccfg(&["pull", "--auto"]).output().unwrap());
}
