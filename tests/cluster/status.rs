//! A server reports its health accurately: in its status line, at `/readyz`, in metrics, and in the member list.

use std::process::Command;
use std::time::Duration;

use nix::sys::signal::Signal;

use crate::fixture::machines::{Machines, column};
use crate::fixture::{Options, eventually, fails, shortened, succeeds, text};

fn readyz(machines: &Machines, number: usize) -> (u16, String) {
    let reply = machines.curl(number, "/readyz").send();
    (reply.status, reply.text())
}

/// The values of the metric `name`, one for each set of labels.
fn metric(machines: &Machines, number: usize, name: &str) -> Vec<f64> {
    let text = machines.curl(number, "/metrics").send().text();
    let rests = text.lines().filter_map(|line| line.strip_prefix("ecconfigd_")?.strip_prefix(name));
    let samples = rests.filter(|rest| rest.starts_with([' ', '{']));
    samples.map(|rest| rest.rsplit(' ').next().unwrap().parse().unwrap()).collect()
}

#[track_caller]
fn wait_until_ready(machines: &Machines, number: usize) {
    eventually("the member is ready", || readyz(machines, number) == (200, "ok\n".into()));
    eventually("the metrics agree", || {
        ["ready", "has_leader"].iter().all(|name| metric(machines, number, name) == [1.0])
    });
}

#[track_caller]
fn wait_until_not_ready(machines: &Machines, number: usize, word: &str) {
    eventually(word, || {
        let (status, text) = readyz(machines, number);
        status == 503 && text.starts_with(&format!("{word}: "))
    });
}

#[test]
fn removed_member_reports_it_and_serves_nothing_until_it_is_listed_again() {
    let mut machines = Machines::cluster_with(3, || Options {
        environment: shortened("REMOVAL_CHECK_INTERVAL", Duration::from_secs(1)),
        ..Options::default()
    });
    wait_until_ready(&machines, 2);
    machines.list(&[0, 1]);
    wait_until_not_ready(&machines, 2, "removed");
    machines.all[2].server.as_mut().unwrap().wait_for("REMOVED from the cluster");
    let reply = machines.curl(2, "/config/default/boot/").send();
    assert_eq!(reply.status, 503, "{reply:?}");
    assert!(reply.text().contains("was removed from the cluster"), "{reply:?}");
    let listed = machines.ecconfigd(2, &["members"]);
    assert_eq!(listed.status.code(), Some(1), "{listed:?}");
    assert!(text(&listed).starts_with("removed: "), "{listed:?}");

    machines.stop(2);
    machines.start(2);
    wait_until_not_ready(&machines, 2, "removed");
    machines.list(&[0, 1, 2]);
    machines.wait_for_members(0..3);
    wait_until_ready(&machines, 2);
    succeeds(machines.push(2, "default", "some.conf", "back\n"));
}

#[test]
fn member_without_a_leader_reports_it_and_fails_commits_quickly() {
    let machines = Machines::cluster(3);
    let isolated = machines.follower();
    let others: Vec<usize> = (0..3).filter(|number| *number != isolated).collect();
    let signal = |signal| others.iter().for_each(|&n| machines.all[n].running().signal(signal));
    signal(Signal::SIGSTOP);
    wait_until_not_ready(&machines, isolated, "no-leader");
    for name in ["ready", "has_leader", "is_leader"] {
        assert_eq!(metric(&machines, isolated, name), [0.0], "{name}");
    }
    let started = std::time::Instant::now();
    let output = fails(machines.push(isolated, "default", "some.conf", "x\n"));
    assert!(output.contains("so nothing was changed"), "{output}");
    assert!(started.elapsed().as_secs() < 15, "{:?}", started.elapsed());
    signal(Signal::SIGCONT);
    (0..3).for_each(|number| wait_until_ready(&machines, number));
}

#[test]
fn status_line_shows_the_newest_revision_on_every_member() {
    let mut machines = Machines::cluster(3);
    for revision in 2..5 {
        succeeds(machines.push(0, "default", "some.conf", &format!("{revision}\n")));
    }
    let revision = machines.all[0].running().revision("default");
    for machine in &mut machines.all {
        machine.server.as_mut().unwrap().wait_for(&format!("default at {revision}"));
    }
}

#[test]
fn lag_is_measured_against_the_other_members() {
    let machines = Machines::cluster(3);
    let stopped = machines.follower();
    machines.read(stopped, "default/boot/");
    machines.all[stopped].running().signal(Signal::SIGSTOP);
    let through = (0..3).find(|number| *number != stopped).unwrap();
    for content in ["1\n", "2\n", "3\n"] {
        succeeds(machines.push(through, "default", "some.conf", content));
    }
    let output = text(&machines.ecconfigd(through, &["members"]));
    assert_eq!(column(&output, "STATUS")[stopped], "unreachable", "{output}");
    eventually("the metrics agree", || {
        metric(&machines, through, "member_up").iter().filter(|up| **up == 0.0).count() == 1
    });
    machines.all[stopped].running().signal(Signal::SIGCONT);
    eventually("no member is behind", || {
        let listed = machines.ecconfigd(through, &["members"]);
        listed.status.success() && column(&text(&listed), "BEHIND") == ["0"; 3]
    });
    eventually("the metrics agree", || {
        metric(&machines, through, "member_behind_entries") == [0.0; 3]
    });
}

/// These members never start elections, which is the usual way for a member to notice that the leader is down.
#[test]
fn learner_and_member_with_a_copied_log_report_no_leader() {
    let mut machines = Machines::cluster(4);
    let members = machines.members();
    let learner = &members.iter().find(|member| member["role"] == "learner").unwrap()["name"];
    let learner = machines.all.iter().position(|machine| *learner == machine.name).unwrap();
    let copied = (0..4).find(|number| ![learner, machines.leader()].contains(number)).unwrap();
    wait_until_ready(&machines, learner);
    machines.stop(copied);
    (0..4)
        .filter(|number| ![learner, copied].contains(number))
        .for_each(|number| machines.kill(number));

    let log = machines.all[copied].root().join("var/ecconfigd/cluster/log");
    std::fs::copy(&log, log.with_extension("copy")).unwrap();
    std::fs::rename(log.with_extension("copy"), &log).unwrap();
    machines.start(copied);
    machines.all[copied].running().wait_for_log("is a copy and may be out of date");
    wait_until_not_ready(&machines, copied, "no-leader");
    wait_until_not_ready(&machines, learner, "no-leader");
}

/// The restored disk has the member's old log, but the others know the member by the ID of its new log.
#[test]
fn member_restored_to_its_previous_log_rejoins_automatically() {
    let mut machines = Machines::cluster(3);
    let restored = machines.follower();
    let state = machines.all[restored].root().join("var/ecconfigd");
    let old = machines.all[restored].root().join("old");
    let copy = |from: &std::path::Path, to: &std::path::Path| {
        succeeds(Command::new("cp").arg("-a").args([from, to]).output().unwrap());
    };
    machines.stop(restored);
    copy(&state, &old);
    std::fs::remove_file(state.join("cluster/log")).unwrap();
    for entry in std::fs::read_dir(state.join("cluster")).unwrap() {
        let path = entry.unwrap().path();
        if path.file_name().is_some_and(|name| name != "introduction") {
            std::fs::remove_file(path).unwrap();
        }
    }
    machines.start(restored);
    machines.wait_for_members(0..3);
    wait_until_ready(&machines, restored);
    succeeds(machines.push(restored, "default", "some.conf", "with the new log\n"));
    eventually("the old log ID is removed", || machines.members().len() == 3);

    machines.stop(restored);
    std::fs::remove_dir_all(&state).unwrap();
    copy(&old, &state);
    machines.start(restored);
    wait_until_ready(&machines, restored);
    assert_eq!(machines.read(restored, "default/boot/some.conf"), "with the new log\n");
    succeeds(machines.push(restored, "default", "some.conf", "with the old one\n"));
    machines.assert_same("default");
}

#[test]
fn account_and_membership_changes_are_audited_on_every_member() {
    let machines = Machines::cluster(2);
    let mut passwd = crate::fixture::ecconfigd();
    passwd.arg("--root").arg(machines.all[0].root());
    passwd.args(["passwd", "--create", "--force", "--role", "administrator", "evil"]);
    succeeds(crate::fixture::run_with_input(&mut passwd, "secret\n"));
    let what = "created account evil with the role administrator from ";
    machines.all[0].running().wait_for_log(what);
    for number in 0..2 {
        eventually("both changes are in the audit log", || {
            let output = text(&machines.ecconfigd(number, &["audit"]));
            output.contains(what)
                && output.contains("admin admitted server m1 to the cluster with key ")
        });
    }
    let newest = text(&machines.ecconfigd(1, &["audit", "--count", "1"]));
    assert_eq!(newest.lines().count(), 1, "{newest}");
}
