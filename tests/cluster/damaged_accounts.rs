//! A damaged accounts file on one member does not cause any member to lose a password.

use std::fs;
use std::path::{Path, PathBuf};

use crate::fixture::machines::Machines;
use crate::fixture::{Options, eventually, succeeds};

fn file(machines: &Machines, number: usize) -> PathBuf {
    machines.all[number].root().join("var/ecconfigd/accounts")
}

type Damage = fn(&Path);

const DAMAGE: &[(&str, Damage)] = &[
    ("missing", |file| fs::remove_file(file).unwrap()),
    ("empty", |file| fs::write(file, "").unwrap()),
    ("zeroed", |file| fs::write(file, [0; 4096]).unwrap()),
    ("not UTF-8", |file| fs::write(file, b"admin:\xff\xfe").unwrap()),
    ("one letter", |file| {
        let text = fs::read_to_string(file).unwrap();
        let end = text.find("\necuser:").unwrap();
        let other = if text[..end].ends_with('A') { "B" } else { "A" };
        fs::write(file, [&text[..end - 1], other, &text[end..]].concat()).unwrap();
    }),
    ("one account", |file| {
        let text = fs::read_to_string(file).unwrap();
        let kept = text.lines().filter(|line| !line.starts_with("admin:"));
        fs::write(file, kept.collect::<Vec<_>>().join("\n")).unwrap();
    }),
];

#[track_caller]
fn assert_all_accept_login(machines: &Machines, what: &str) {
    for number in 0..machines.all.len() {
        let reply = machines.curl(number, "/config/").send();
        assert_eq!(reply.status, 200, "{what} at {number}: {reply:?}");
    }
}

#[test]
fn file_damaged_while_the_member_is_down_is_rewritten() {
    let mut machines = Machines::cluster_with(2, Options::real_accounts);
    let good = fs::read(file(&machines, 1)).unwrap();
    for (what, damage) in DAMAGE {
        machines.stop(1);
        damage(&file(&machines, 1));
        machines.start(1);
        assert_all_accept_login(&machines, what);
        eventually(what, || fs::read(file(&machines, 1)).is_ok_and(|now| now == good));
    }
    machines.all[1].running().wait_for_log_times("which was damaged, edited", DAMAGE.len());
    let log = machines.all[1].log();
    assert_eq!(log.matches("which was damaged, edited").count(), DAMAGE.len(), "{log}");
    // This file would differ if the damage had been replicated.
    assert_eq!(fs::read(file(&machines, 0)).unwrap(), good);
    assert_all_accept_login(&machines, "at the end");
}

#[test]
fn file_damaged_at_runtime_is_rewritten_without_rejecting_logins() {
    let machines = Machines::cluster_with(2, Options::real_accounts);
    let good = fs::read(file(&machines, 1)).unwrap();
    for (what, damage) in DAMAGE {
        damage(&file(&machines, 1));
        assert_all_accept_login(&machines, what);
        eventually(what, || fs::read(file(&machines, 1)).is_ok_and(|now| now == good));
        assert_all_accept_login(&machines, what);
    }
}

#[test]
fn old_copy_of_the_file_does_not_restore_old_passwords() {
    let mut machines = Machines::cluster_with(2, Options::real_accounts);
    let passwd = |machines: &Machines, password: &str| {
        let server = machines.all[0].running();
        succeeds(server.ecconfigd(&["passwd", "--create", "--force", "editor"], password));
    };
    let accepts_login = |machines: &Machines, number: usize, password: &str| {
        let server = machines.all[number].running();
        let user = format!("editor:{password}");
        server.curl_anonymous("/config/").args(["--user", &user]).send().status == 200
    };
    passwd(&machines, "first");
    eventually("the first password works", || accepts_login(&machines, 1, "first"));
    let old = fs::read(file(&machines, 0)).unwrap();
    passwd(&machines, "second");
    eventually("the second password works", || accepts_login(&machines, 1, "second"));
    machines.stop(1);
    fs::write(file(&machines, 1), &old).unwrap();
    machines.start(1);
    machines.all[1].running().wait_for_log("replaced by an old copy");
    for number in 0..2 {
        assert!(
            !accepts_login(&machines, number, "first")
                && accepts_login(&machines, number, "second")
        );
    }
}

#[test]
fn member_does_not_create_initial_accounts() {
    let mut machines = Machines::cluster_with(2, Options::real_accounts);
    machines.stop(1);
    fs::remove_file(file(&machines, 1)).unwrap();
    machines.start(1);
    assert_all_accept_login(&machines, "right after startup");
    // The only match is from before the server joined the cluster.
    assert_eq!(machines.all[1].log().matches("created account admin").count(), 1);
    assert!(!file(&machines, 1).with_file_name("initial-passwords").exists());
}

#[test]
fn recovered_server_keeps_the_cluster_accounts() {
    let mut machines = Machines::cluster_with(2, Options::real_accounts);
    machines.stop(0);
    machines.stop(1);
    fs::write(file(&machines, 1), "").unwrap();
    succeeds(machines.ecconfigd(1, &["recover", "--force-new-cluster"]));
    machines.start(1);
    assert_eq!(machines.curl(1, "/config/").send().status, 200);
}
