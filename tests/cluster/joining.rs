//! Servers that join or leave a cluster.

use std::fs;
use std::time::Duration;

use serde_json::json;

use crate::fixture::machines::Machines;
use crate::fixture::scale::timeout;
use crate::fixture::{Options, checked_json, eventually, fails, succeeds};

#[test]
fn joining_server_receives_the_repositories_and_moves_its_own_aside() {
    let mut machines = Machines::standalone(2);
    machines.list(&[0, 1]);
    succeeds(machines.push(0, "default", "some.conf", "from m0\n"));
    machines.join(1);
    machines.wait_for_members([0, 1]);
    assert_eq!(machines.read(1, "default/boot/some.conf"), "from m0\n");
    let root = machines.all[1].root();
    assert!(root.join("var/ecconfigd/repo.before-joining-1/default").is_dir());
    assert!(!machines.all[1].log().contains("waiting to join the cluster; check"));
    machines.all[0].running().wait_for_log("this server is now the leader (2 members)");
    machines.all[1].running().wait_for_log("this server is now a follower of m0 (2 members)");
    machines.all[1].running().wait_for_log(" from the member with key ");
    machines.assert_same("default");
    machines.assert_same("global");
    let listed = machines.all[0].running().ecconfigd(&["members", "--format", "json"], "");
    let listed = checked_json("ecconfigd members", &succeeds(listed));
    assert_eq!(listed["members"][1]["name"], "m1");
}

#[test]
fn only_root_on_a_member_admits_a_server_while_approvals_apply() {
    let mut machines = Machines::standalone(2);
    machines.list(&[0, 1]);
    succeeds(machines.push(0, "global", "ecconfigd.conf", "approval { required = 1 }\n"));
    let rejected = fails(machines.try_join(1));
    let (_, hint) = rejected.split_once("`ecconfigd members admit m1 ").expect(&rejected);
    let key = hint.split('`').next().unwrap();
    // The admission is for one name and one key.
    succeeds(machines.ecconfigd(0, &["members", "admit", "m2", key]));
    fails(machines.try_join(1));
    succeeds(machines.ecconfigd(0, &["members", "remove", "m2"]));
    succeeds(machines.ecconfigd(0, &["members", "admit", "m1", key]));
    machines.join(1);
    machines.wait_for_members([0, 1]);
    let other = json!({ "name": "m1", "key": format!("sha256//{}=", "A".repeat(43)) });
    assert_eq!(machines.curl(0, "/members").json("POST", other).status, 403);
}

#[test]
fn unlisted_server_waits_and_serves_nothing() {
    let mut machines = Machines::standalone(2);
    machines.list(&[0]);
    machines.join(1);
    machines.all[1].running().wait_for_log("waiting to join the cluster; check");
    let reply = machines.all[1].running().curl_anonymous("/config/").send();
    assert_eq!(reply.status, 503, "{reply:?}");
    assert!(reply.text().contains("is still joining the cluster"), "{reply:?}");
    machines.list(&[0, 1]);
    machines.wait_for_members([0, 1]);
}

#[test]
fn unlisted_member_is_removed_and_can_be_listed_again() {
    let machines = Machines::cluster(4);
    machines.list(&[0, 1, 2]);
    machines.wait_for_members([0, 1, 2]);
    machines.list(&[0, 1, 2, 3]);
    machines.wait_for_members([0, 1, 2, 3]);
}

#[test]
fn member_that_lost_its_disk_catches_up() {
    let mut machines = Machines::cluster(3);
    succeeds(machines.push(0, "default", "some.conf", "x\n"));
    machines.kill(2);
    let state = machines.all[2].root().join("var/ecconfigd");
    fs::remove_dir_all(state.join("repo")).unwrap();
    fs::remove_file(state.join("cluster/log")).unwrap();
    succeeds(machines.push(0, "default", "some.conf", "y\n"));
    machines.start(2);
    machines.wait_for_members([0, 1, 2]);
    eventually("the member has caught up", || {
        let reply = machines.curl(2, "/config/default/boot/some.conf?consistent").send();
        reply.status == 200 && reply.text() == "y\n"
    });
    machines.assert_same("default");
}

#[test]
fn member_that_lost_its_disk_catches_up_after_two_starts_without_peers() {
    let mut machines = Machines::cluster(3);
    succeeds(machines.push(0, "default", "some.conf", "x\n"));
    (0..3).for_each(|number| machines.kill(number));
    let state = machines.all[2].root().join("var/ecconfigd");
    fs::remove_dir_all(state.join("repo")).unwrap();
    for name in ["log", "journal-1", "journal-2"] {
        fs::remove_file(state.join("cluster").join(name)).unwrap();
    }
    machines.start(2);
    machines.stop(2);
    machines.start(2);
    machines.start(0);
    machines.start(1);
    eventually("the member has caught up", || {
        let reply = machines.curl(2, "/config/default/boot/some.conf").send();
        reply.status == 200 && reply.text() == "x\n"
    });
}

/// The member was admitted under another leader, before the current leader had joined.
#[test]
fn member_that_lost_its_disk_catches_up_from_an_unknown_leader() {
    // With the default lease, a second of slow heartbeats causes an election, which the first leader may win.
    let mut machines = Machines::cluster_with(3, || Options {
        environment: vec![timeout("LEADER_LEASE", Duration::from_secs(8))],
        ..Options::default()
    });
    let body = r#"{"node":"m2"}"#;
    for method in ["PUT", "DELETE"] {
        let reply = machines.curl(0, "/subclusters/default/override").json(method, body);
        assert_eq!(reply.status, 200, "{method}");
    }
    eventually("the newest member is the leader", || machines.leader() == 2);
    machines.kill(1);
    let state = machines.all[1].root().join("var/ecconfigd");
    fs::remove_dir_all(state.join("repo")).unwrap();
    fs::remove_file(state.join("cluster/log")).unwrap();
    machines.start(1);
    machines.wait_for_members([0, 1, 2]);
    eventually("the member has caught up", || {
        machines.curl(1, "/config/default/boot/?consistent").send().status == 200
    });
    assert_eq!(machines.leader(), 2);
    machines.assert_same("default");
}

#[test]
fn healthy_member_does_not_join_again() {
    let machines = Machines::cluster(2);
    let output = fails(machines.try_join(1));
    assert!(output.contains("m1 is already an active member of that cluster"), "{output}");
    let mut repeat = std::process::Command::new(env!("CARGO_BIN_EXE_eccfg"));
    repeat.arg("--root").arg(&machines.all[1].running().root);
    repeat.args(["join", "--if-missing", "--format", "json"]);
    let output = repeat.arg(machines.all[0].running().address.to_string()).output().unwrap();
    assert_eq!(succeeds(output), "{\n  \"changed\": false\n}\n");
}

#[test]
fn founding_member_that_lost_its_disk_catches_up() {
    let mut machines = Machines::cluster(3);
    succeeds(machines.push(0, "default", "some.conf", "x\n"));
    let state = machines.all[0].root().join("var/ecconfigd");
    eventually("the member list is saved", || {
        let known = fs::read_to_string(state.join("cluster/introduction")).unwrap_or_default();
        ["m0", "m1", "m2"].iter().all(|name| known.contains(name))
    });
    machines.kill(0);
    fs::remove_dir_all(state.join("repo")).unwrap();
    fs::remove_file(state.join("cluster/log")).unwrap();
    machines.start(0);
    eventually("the member has caught up", || {
        let reply = machines.curl(0, "/config/default/boot/some.conf?consistent").send();
        reply.status == 200 && reply.text() == "x\n"
    });
    machines.assert_same("default");
}

#[test]
fn impact_of_an_account_names_the_servers_that_it_has_admitted() {
    let machines = Machines::cluster(2);
    let other =
        json!({ "name": "postmaster", "role": "administrator", "password": "kettle-91-Marsh-oak" });
    let created = machines.curl(0, "/accounts").json("POST", other);
    assert_eq!(created.status, 201, "{created:?}");

    let reply = machines.curl(0, "/accounts/admin/impact").send();

    let impact: serde_json::Value = serde_json::from_slice(&reply.body).unwrap();
    assert_eq!(impact["servers"], json!(["m1"]));
}
