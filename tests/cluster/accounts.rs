//! Accounts and passwords are the same on all members.

use nix::sys::signal::Signal;

use crate::fixture::{eventually, run_with_input, succeeds};
use crate::machines::Machines;

#[test]
fn password_set_on_one_member_works_on_all() {
    let machines = Machines::cluster(3);
    let server = machines.all[1].running();
    succeeds(
        server.ecconfigd(
            &["passwd", "--create", "--force", "--role", "reader", "editor"],
            "secret\n",
        ),
    );
    for number in 0..3 {
        let server = machines.all[number].running();
        eventually("the password is replicated", || {
            let curl = server.curl_anonymous("/config/").args(["--user", "editor:secret"]);
            curl.send().status == 200
        });
    }
}

#[test]
fn password_set_on_a_stopped_member_is_replicated_when_it_starts() {
    let mut machines = Machines::cluster(3);
    machines.stop(2);
    let mut command = crate::fixture::ecconfigd();
    command
        .arg("--root")
        .arg(machines.all[2].root())
        .args(["passwd", "--create", "--force", "editor"]);
    succeeds(run_with_input(&mut command, "secret\n"));
    machines.start(2);
    let server = machines.all[0].running();
    eventually("the password is replicated", || {
        server.curl_anonymous("/config/").args(["--user", "editor:secret"]).send().status == 200
    });
}

#[test]
fn role_changed_on_one_member_applies_on_all() {
    let machines = Machines::cluster(2);
    let (first, second) = (machines.all[0].running(), machines.all[1].running());
    let status = |number: usize| {
        let path = "/config/default/info/refs?service=git-receive-pack";
        let curl = machines.all[number].running().curl_anonymous(path);
        curl.args(["--user", "auditor:secret"]).send().status
    };
    succeeds(first.ecconfigd(&["users", "add", "--force", "auditor"], "secret\n"));
    (0..2).for_each(|number| eventually("the reader may not push", || status(number) == 403));
    eventually("the role can be set on the other member", || {
        second.ecconfigd(&["users", "set-role", "auditor", "administrator"], "").status.success()
    });
    (0..2).for_each(|number| eventually("the administrator may push", || status(number) == 200));
}

#[test]
fn account_deleted_on_one_member_is_deleted_on_all() {
    let machines = Machines::cluster(3);
    let accepts_login = |number: usize| {
        let curl = machines.all[number].running().curl_anonymous("/config/");
        curl.args(["--user", "editor:secret"]).send().status == 200
    };
    let second = machines.all[1].running();
    succeeds(second.ecconfigd(&["passwd", "--create", "--force", "editor"], "secret\n"));
    (0..3).for_each(|number| eventually("the account is replicated", || accepts_login(number)));
    let third = machines.all[2].running();
    succeeds(third.ecconfigd(&["users", "--delete", "editor"], ""));
    (0..3).for_each(|number| eventually("the account is deleted", || !accepts_login(number)));
}

/// The member sees both of the files that `passwd` writes in a single batch, so it is notified only once.
#[test]
fn first_account_change_on_the_founding_member_is_replicated() {
    let machines = Machines::cluster(2);
    let (founder, other) = (machines.all[0].running(), machines.all[1].running());
    let old = format!("ecuser:{}", founder.password("ecuser"));
    let status = |user: &str| other.curl_anonymous("/config/").args(["--user", user]).send().status;
    assert_eq!(status(&old), 200);
    founder.signal(Signal::SIGSTOP);
    succeeds(founder.ecconfigd(&["passwd", "--force", "ecuser"], "another\n"));
    founder.signal(Signal::SIGCONT);
    eventually("the old password is rejected", || status(&old) == 401);
    assert_eq!(status("ecuser:another"), 200);
}
