//! Accounts and passwords are the same on all members.

use nix::sys::signal::Signal;
use serde_json::json;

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
    succeeds(third.ecconfigd(&["users", "delete", "editor"], ""));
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

#[test]
fn two_members_cannot_remove_the_last_two_administrators_at_once() {
    const PASSWORD: &str = "correct horse battery";
    let machines = Machines::cluster(2);
    let servers = [0, 1].map(|number| machines.all[number].running());
    let administrators = |number: usize| {
        let listed = succeeds(servers[number].ecconfigd(&["users"], ""));
        let rows = listed.lines().filter(|row| row.contains(" administrator "));
        Vec::from_iter(rows.map(|row| row.split(' ').next().unwrap().to_owned()))
    };
    let settled = |count: usize| {
        eventually("the members agree", || {
            let is_pending = servers.iter().any(|server| server.state("accounts.changes").exists());
            let names = administrators(0);
            !is_pending && names.len() == count && names == administrators(1)
        });
    };
    let curl = |number: usize, account: &str, path: &str| {
        servers[number].curl_anonymous(path).args(["--user", &format!("{account}:{PASSWORD}")])
    };
    let new = |name: &str| json!({ "name": name, "role": "administrator", "password": PASSWORD });
    for (number, name) in ["first", "second"].into_iter().enumerate() {
        assert_eq!(machines.curl(number, "/accounts").json("POST", new(name)).status, 201);
    }
    assert_eq!(machines.curl(1, "/accounts/admin").method("DELETE").status, 200);
    settled(2);

    let statuses = std::thread::scope(|scope| {
        let requests = [(0, "first"), (1, "second")].map(|(number, name)| {
            let request = curl(number, name, &format!("/accounts/{name}"));
            scope.spawn(move || request.method("DELETE").status)
        });
        requests.map(|request| request.join().unwrap())
    });
    assert!(matches!(statuses, [200, 409] | [409, 200]), "{statuses:?}");
    settled(1);

    // Each member accepts root's command, because it has not heard of the other.
    let last = administrators(0).remove(0);
    assert_eq!(curl(0, &last, "/accounts").json("POST", new("third")).status, 201);
    settled(2);
    servers.iter().for_each(|server| server.signal(Signal::SIGSTOP));
    succeeds(servers[0].ecconfigd(&["users", "delete", &last], ""));
    succeeds(servers[1].ecconfigd(&["users", "set-role", "third", "reader"], ""));
    servers.iter().for_each(|server| server.signal(Signal::SIGCONT));
    settled(1);
    assert!(
        servers.iter().any(|server| server.log().contains("has become the only administrator"))
    );
}
