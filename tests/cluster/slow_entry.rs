//! An entry that is slow to apply delays later entries, but none is lost.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Stdio};

use nix::sys::signal::Signal;
use nix::sys::stat::Mode;
use nix::unistd::mkfifo;

use crate::fixture::machines::Machines;
use crate::fixture::{Clone, eventually, succeeds};

/// A push that one member cannot finish applying, because the reflog is a FIFO and opening it blocks.
struct SlowPush {
    pipe: PathBuf,
    client: Child,
    _clone: Clone,
}

impl SlowPush {
    fn begin(machines: &Machines, member: usize, subcluster: &str) -> Self {
        let clone = machines.git(member).clone_of(subcluster);
        clone.write("slow.conf", "# slow\n");
        let commit = clone.commit("Add a slow commit");
        let repository = machines.all[member].running().repository(subcluster);
        let pipe = repository.join("logs/refs/heads/boot");
        fs::create_dir_all(pipe.parent().unwrap()).unwrap();
        let _ = fs::remove_file(&pipe);
        mkfifo(&pipe, Mode::S_IRWXU).unwrap();
        let mut push = machines.git(member).command(&clone.path);
        let client = push.args(["push", "--quiet"]).stderr(Stdio::null()).spawn().unwrap();
        eventually("the member has started applying the push", || {
            fs::read_to_string(repository.join("refs/heads/boot"))
                .is_ok_and(|id| id.trim() == commit)
        });
        Self { pipe, client, _clone: clone }
    }

    /// Unblocks the member.
    fn release(&self) {
        if let Ok(_other_end) = File::options().read(true).write(true).open(&self.pipe) {
            fs::remove_file(&self.pipe).unwrap();
        }
    }

    /// Unblocks the member and returns whether the push succeeded.
    fn end(mut self) -> bool {
        self.release();
        self.client.wait().unwrap().success()
    }
}

fn with_west(machines: Machines) -> Machines {
    assert_eq!(machines.curl(0, "/subclusters/west").method("PUT").status, 201);
    (0..machines.all.len()).for_each(|number| machines.catch_up(number));
    machines
}

fn commit(machines: &Machines, member: usize, subcluster: &str, content: &str) {
    succeeds(machines.push(member, subcluster, "quick.conf", content));
}

/// The file as a member currently serves it, without a linearizable read.
fn served(machines: &Machines, member: usize, subcluster: &str) -> Option<String> {
    let reply = machines.curl(member, &format!("/config/{subcluster}/boot/quick.conf")).send();
    assert!(matches!(reply.status, 200 | 404), "{reply:?}");
    (reply.status == 200).then(|| reply.text())
}

#[test]
fn slow_entry_is_applied_after_a_kill() {
    let mut machines = with_west(Machines::standalone(1));
    commit(&machines, 0, "west", "# one\n");
    let reply = machines.curl(0, "/config/west/boot/").send().text();
    assert!(reply.contains("Postmaster (via admin)"), "{reply}");
    let slow = SlowPush::begin(&machines, 0, "default");
    machines.kill(0);
    assert!(!slow.end());
    machines.start(0);
    assert_eq!(served(&machines, 0, "west").unwrap(), "# one\n");
    assert_eq!(machines.read(0, "default/boot/slow.conf"), "# slow\n");
    commit(&machines, 0, "west", "# two\n");
    assert!(!machines.all[0].log().contains("manually"), "{}", machines.all[0].log());
}

#[test]
fn slow_entry_delays_later_commits_only_on_that_member() {
    let machines = with_west(Machines::cluster(3));
    let leader = machines.leader();
    let follower = machines.follower();
    let slow = SlowPush::begin(&machines, follower, "default");
    commit(&machines, leader, "west", "# one\n");
    commit(&machines, leader, "global", "# new\n");
    commit(&machines, leader, "west", "# depends on the new global\n");
    // This entry tells the follower that the earlier ones are committed.
    commit(&machines, leader, "default", "# the last one\n");
    eventually("the follower has all entries", || {
        let members = machines.members();
        let log = |number: usize| {
            let member = members.iter().find(|member| member["name"] == machines.all[number].name);
            member.unwrap()["standing"]["log"].as_u64().unwrap()
        };
        log(follower) == log(leader)
    });
    let all = || ["default", "global", "west"].map(|name| served(&machines, follower, name));
    assert_eq!(all(), [None, None, None]);

    assert!(slow.end());
    ["default", "global", "west"].iter().for_each(|name| machines.assert_same(name));
    assert_eq!(all()[2].as_deref(), Some("# depends on the new global\n"));
}

#[test]
fn repository_check_does_not_revert_a_slow_entry() {
    let machines = with_west(Machines::cluster(3));
    let follower = machines.follower();
    let server = machines.all[follower].running();
    let slow = SlowPush::begin(&machines, follower, "west");
    commit(&machines, machines.leader(), "default", "# one\n");
    server.signal(Signal::SIGHUP);
    server.wait_for_log("reloaded the certificate and the repositories");
    assert!(slow.end());
    ["default", "west"].iter().for_each(|name| machines.assert_same(name));
    assert_eq!(served(&machines, follower, "default").unwrap(), "# one\n");
    assert!(!server.log().contains("modified outside the cluster"), "{}", server.log());
}

#[test]
fn applied_commit_survives_a_restart_and_reload_without_a_quorum() {
    let mut machines = with_west(Machines::cluster(3));
    let follower = machines.follower();
    // A clean shutdown checkpoints the state, including the new subcluster.
    machines.stop(follower);
    machines.start(follower);
    machines.catch_up(follower);
    commit(&machines, follower, "west", "# one\n");
    let slow = SlowPush::begin(&machines, follower, "default");
    (0..3).for_each(|number| machines.kill(number));
    slow.end();
    machines.start(follower);
    let server = machines.all[follower].running();
    server.signal(Signal::SIGHUP);
    server.wait_for_log("reloaded the certificate and the repositories");
    assert_eq!(served(&machines, follower, "west").as_deref(), Some("# one\n"), "{}", server.log());
}
