//! Witnesses, which vote but serve no clients.

use crate::fixture::machines::{Machines, column};
use crate::fixture::{eventually, fails, succeeds};

fn cluster_with_witness() -> Machines {
    let mut machines = Machines::cluster(3);
    machines.stop(2);
    machines.start_with(2, &["--witness"]);
    machines
}

#[test]
fn two_servers_and_a_witness_tolerate_one_failure() {
    let mut machines = cluster_with_witness();
    succeeds(machines.push(1, "default", "some.conf", "before\n"));
    machines.kill(0);
    eventually("commits are accepted again", || {
        machines.push(1, "default", "other.conf", "after\n").status.success()
    });
    assert_eq!(machines.read(1, "default/boot/some.conf"), "before\n");
}

#[test]
fn change_acknowledged_by_a_server_and_the_witness_survives_losing_that_server() {
    let mut machines = cluster_with_witness();
    machines.kill(0);
    eventually("commits are accepted", || {
        machines.push(1, "default", "some.conf", "acknowledged\n").status.success()
    });
    machines.kill(1);
    machines.start(0);
    eventually("the other server has the change", || {
        let reply = machines.curl(0, "/config/default/boot/some.conf?consistent").send();
        reply.status == 200 && reply.text() == "acknowledged\n"
    });
    eventually("the witness has transferred leadership", || {
        machines.members().iter().any(|m| m["name"] == "m0" && m["role"] == "leader")
    });
}

#[test]
fn witness_serves_no_clients_and_reports_its_role() {
    let machines = cluster_with_witness();
    for path in ["/config/default/boot/cluster.conf", "/config/", "/subclusters"] {
        let reply = machines.curl(2, path).send();
        assert_eq!(reply.status, 503, "{path}");
        assert!(reply.text().contains("does not serve clients"), "{reply:?}");
    }
    let git = machines.git(2);
    fails(git.run(&["ls-remote", &git.url("default")]));
    assert_eq!(machines.curl(2, "/readyz").send().status, 503);
    assert_eq!(machines.curl(2, "/livez").send().status, 200);
    let listed = machines.ecconfigd(0, &["members"]);
    let listed = String::from_utf8(listed.stdout).unwrap();
    assert_eq!(column(&listed, "ROLE")[2], "witness", "{listed}");
    assert!(machines.all[2].log().contains(", witness"));
}

#[test]
fn list_with_only_the_witness_can_be_corrected() {
    let machines = cluster_with_witness();
    let leader = machines.all[machines.leader()].running();
    machines.list(&[2]);
    leader.wait_for_log("no reachable voter would serve clients");
    machines.list(&[0, 1, 2]);
    machines.wait_for_members(0..3);
}

#[test]
fn recovered_witness_serves_clients_until_it_is_restarted_in_a_cluster() {
    let mut machines = Machines::cluster(2);
    (0..2).for_each(|number| machines.kill(number));
    succeeds(machines.ecconfigd(0, &["recover", "--force-new-cluster"]));
    machines.start_with(0, &["--witness"]);
    machines.start(1);
    machines.join(1);
    machines.wait_for_members([0, 1]);
    assert_eq!(machines.curl(0, "/config/").send().status, 200);
    machines.stop(0);
    machines.start_with(0, &["--witness"]);
    assert!(machines.curl(0, "/config/").send().text().contains("is a witness"));
}
