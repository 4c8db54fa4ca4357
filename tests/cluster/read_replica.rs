//! Read replicas, which serve clients but never vote. tests/history tests them over a slow link.

use std::time::Duration;

use crate::fixture::machines::Machines;
use crate::fixture::{Options, eventually, fails, shortened, succeeds};

fn is_learner(machines: &Machines, name: &str) -> bool {
    machines.members().iter().any(|member| member["name"] == name && member["role"] == "learner")
}

#[test]
fn read_replica_forwards_changes_is_not_in_the_quorum_and_serves_while_partitioned() {
    let mut machines = Machines::standalone(2);
    machines.list(&[0, 1]);
    succeeds(machines.try_join(1));
    machines.stop(1);
    machines.start_with(1, &["--read-replica"]);
    let wait_for_readyz = |machines: &Machines, text: &str| {
        eventually(text, || {
            let reply = machines.curl(1, "/readyz").send();
            reply.status == 200 && format!("{}.", reply.text().trim()).starts_with(text)
        })
    };
    wait_for_readyz(&machines, "ok.");
    machines.catch_up(1);
    succeeds(machines.push(1, "default", "some.conf", "far\n"));
    machines.kill(0);
    wait_for_readyz(&machines, "ok, but behind since 20");
    assert_eq!(machines.git(1).clone_of("default").read("some.conf"), "far\n");
    assert!(
        fails(machines.push(1, "default", "other.conf", "partitioned\n"))
            .contains("nothing was changed")
    );
    machines.start(0);
    wait_for_readyz(&machines, "ok.");
    machines.kill(1);
    succeeds(machines.push(0, "default", "some.conf", "near\n"));
    assert!(is_learner(&machines, "m1") && !machines.all[0].log().contains("voters are now"));
}

#[test]
fn voter_can_become_a_read_replica_and_a_voter_again() {
    let mut machines = Machines::cluster_with(3, || Options {
        environment: shortened("READ_REPLICA_POLL_INTERVAL", Duration::from_secs(1)),
        ..Options::default()
    });
    machines.stop(2);
    machines.start_with(2, &["--read-replica"]);
    eventually("m2 is a learner", || is_learner(&machines, "m2"));
    machines.stop(2);
    machines.start(2);
    machines.wait_for_members(0..3);
}
