//! Accounts and passwords are the same on all members.

use serde_json::json;

use crate::fixture::machines::Machines;
use crate::fixture::{eventually, fails, succeeds};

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
    for machine in &machines.all {
        let server = machine.running();
        eventually("the password is replicated", || {
            let curl = server.curl_anonymous("/config/").args(["--user", "editor:secret"]);
            curl.send().status == 200
        });
    }
}

#[test]
fn root_changes_nothing_on_a_member_that_is_stopped_or_has_no_quorum() {
    let mut machines = Machines::cluster(2);
    let stopped = machines.follower();
    machines.kill(stopped);
    for number in 0..2 {
        let printed = fails(machines.ecconfigd(number, &["users", "delete", "ecuser"]));
        assert!(printed.contains("nothing was changed"), "{printed}");
    }
    machines.start(stopped);
    machines.catch_up(stopped);
    assert!(machines.curl(stopped, "/accounts").send().text().contains("ecuser"));
}

#[test]
fn role_changed_on_one_member_applies_on_all() {
    let machines = Machines::cluster(2);
    let first = machines.all[0].running();
    let second = machines.all[1].running();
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
            let names = administrators(0);
            names.len() == count && names == administrators(1)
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
}
