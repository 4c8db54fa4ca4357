//! Commits to a subcluster and to `global` in one request, with several members.

use std::fs;

use ecconfigd_git::protocol::{JOINT_PUSH_TYPE, encode_joint_head};

use crate::fixture::machines::Machines;
use crate::fixture::post::{post, push_body};
use crate::fixture::{Clone, eventually, succeeds};

const BOTH: [&str; 2] = ["default", "global"];
const POLL: &str = "/subclusters?name=default&name=global&rollouts=mta1";

/// Commits `a.txt`, and returns the request that pushes it.
fn half(clone: &Clone, content: &str) -> Vec<u8> {
    let old = clone.rev("HEAD");
    clone.write("a.txt", content);
    let new = clone.commit("Change a.txt");
    let bundle = clone.git(&["bundle", "create", "--quiet", "-", "HEAD~..HEAD"]).stdout;
    // The header of a bundle ends with an empty line.
    let pack = bundle.windows(6).position(|bytes| bytes == b"\n\nPACK").unwrap() + 2;
    push_body(old, new, "refs/heads/boot", &bundle[pack..])
}

/// Commits `a.txt` to clones of `default` and `global`, and pushes both in one request.
pub fn push_both(machines: &Machines, member: usize, clones: &[Clone; 2], contents: [&str; 2]) {
    let [own, global] = [0, 1].map(|index| half(&clones[index], contents[index]));
    let body = [encode_joint_head(own.len() as u64), own, global].concat();
    let curl = machines.curl(member, "/config/default/git-receive-pack");
    let report = post(curl, JOINT_PUSH_TYPE, body).text();
    assert_eq!(report.matches("ok refs/heads/boot").count(), 2, "{report}");
}

#[test]
fn every_member_serves_both_halves_or_neither() {
    let mut machines = Machines::cluster(3);
    let leader = machines.leader();
    let follower = machines.follower();
    let other = 3 - leader - follower;
    machines.catch_up(follower);
    let clones = BOTH.map(|name| machines.git(follower).clone_of(name));
    let push = |contents: [&str; 2]| push_both(&machines, follower, &clones, contents);
    // Too large for a log entry.
    let large = |first: u64| -> String {
        let numbers = (first..first + 5000).map(|n| n.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        numbers.map(|n| format!("{n:016x}\n")).collect()
    };
    for contents in [["small\n", &large(0)], [&large(10_000), &large(20_000)]] {
        push(contents);
        for member in 0..3 {
            let read = BOTH.map(|name| machines.read(member, &format!("{name}/boot/a.txt")));
            assert!(read == contents, "member {member}");
        }
    }

    // One member is killed between the two repositories, and restarts without a leader to replay the entry.
    let repositories = machines.all[other].root().join("var/ecconfigd/repo");
    let lock = repositories.join("global/refs/heads/boot.lock");
    fs::write(&lock, "").unwrap();
    push(["own\n", "shared\n"]);
    let commits = clones.each_ref().map(|clone| clone.rev("HEAD"));
    let on_disk = |machines: &Machines, name: &str| {
        let git = machines.git(other);
        succeeds(git.run_in(&repositories.join(name), &["rev-parse", "boot"])).trim().to_owned()
    };
    eventually("the first half is written", || on_disk(&machines, "default") == commits[0]);
    [other, follower, leader].into_iter().for_each(|member| machines.kill(member));
    let _ = fs::remove_file(lock);
    machines.start(other);
    let reply = machines.curl(other, POLL).send();
    assert_eq!(reply.status, 503, "{reply:?}");
    assert!(reply.text().contains("behind: has not applied"), "{reply:?}");

    machines.start(leader);
    machines.catch_up(other);
    let heads = machines.curl(other, POLL).send().json();
    assert_eq!([0, 1].map(|half| heads[half]["commit"].as_str().unwrap().to_owned()), commits);
}
