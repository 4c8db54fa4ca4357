//! Members that change address, and member lists with wrong addresses.

use serde_json::Value;

use crate::fixture::machines::Machines;
use crate::fixture::{eventually, fails, reserve_port, succeeds, text};

/// Waits until the cluster accepts a commit through this member.
#[track_caller]
fn assert_accepts_commits(machines: &Machines, number: usize) {
    eventually("a commit is accepted", || {
        machines.push(number, "default", "some.conf", "x\n").status.success()
    });
}

/// The port of each member, as one member reports it.
fn ports(machines: &Machines, number: usize) -> Vec<u16> {
    let reply = machines.curl(number, "/members").send().json();
    let port = |member: &Value| {
        let (_, port) = member["address"].as_str().unwrap().rsplit_once(':').unwrap();
        port.parse().unwrap()
    };
    reply["members"].as_array().unwrap().iter().map(port).collect()
}

/// The listed ports, in machine order.
fn listed(addresses: &[(String, u16)]) -> Vec<u16> {
    addresses.iter().map(|(_, port)| *port).collect()
}

#[test]
fn list_with_two_wrong_addresses_is_harmless_and_can_be_corrected() {
    let mut machines = Machines::cluster(3);
    let leader = machines.leader();
    let good = machines.addresses(&[0, 1, 2]);
    let mut bad = good.clone();
    for number in (0..3).filter(|number| *number != leader) {
        bad[number].1 = reserve_port();
    }
    succeeds(machines.try_list(leader, &bad));
    let server = machines.all[leader].running();
    for (name, port) in bad.iter().filter(|address| !good.contains(address)) {
        server.wait_for_log(&format!("cannot reach {name} at 127.0.0.1:{port}"));
    }
    assert_eq!(ports(&machines, leader), listed(&good));
    let output = text(&machines.ecconfigd(leader, &["members"]));
    assert_eq!(output.matches("at its listed address").count(), 2, "{output}");
    assert_accepts_commits(&machines, leader);

    (0..3).for_each(|number| machines.kill(number));
    (0..3).for_each(|number| machines.start(number));
    assert_accepts_commits(&machines, (leader + 1) % 3);
    succeeds(machines.try_list((leader + 1) % 3, &good));
    eventually("no address is reported as unconfirmed", || {
        !text(&machines.ecconfigd(0, &["members"])).contains("at its listed address")
    });
    assert_eq!(ports(&machines, 0), listed(&good));
}

#[test]
fn members_find_each_other_after_all_move_to_their_listed_addresses() {
    let mut machines = Machines::cluster(3);
    let mut addresses = machines.addresses(&[0, 1, 2]);
    for address in &mut addresses {
        address.1 = reserve_port();
    }
    succeeds(machines.try_list(0, &addresses));
    for number in 0..3 {
        let path = "/config/global/boot/msgc_server.conf?consistent";
        assert!(machines.curl(number, path).send().text().contains(&addresses[2].1.to_string()));
    }
    (0..3).for_each(|number| machines.kill(number));
    for (number, address) in addresses.iter().enumerate() {
        machines.move_to(number, address.1);
        machines.start(number);
    }
    assert_accepts_commits(&machines, 1);
    eventually("the members have the new addresses", || ports(&machines, 1) == listed(&addresses));
}

#[test]
fn member_is_found_at_its_previous_address() {
    let mut machines = Machines::cluster(3);
    let old = machines.addresses(&[0, 1, 2]);
    let mut addresses = old.clone();
    let moved = machines.follower();
    addresses[moved].1 = reserve_port();
    let through = (moved + 1) % 3;
    succeeds(machines.try_list(through, &addresses));
    machines.kill(moved);
    machines.move_to(moved, addresses[moved].1);
    machines.start(moved);
    eventually("the new address is in use", || ports(&machines, through) == listed(&addresses));

    machines.kill(moved);
    machines.move_to(moved, old[moved].1);
    machines.start(moved);
    eventually("all members respond", || {
        machines.curl(through, "/members").send().json()["members"]
            .as_array()
            .unwrap()
            .iter()
            .all(|member| !member["standing"].is_null())
    });
}

/// The moved member can reach the others and become their leader before they know its new address.
#[test]
fn member_that_moves_before_it_is_listed_is_found_at_its_source_address() {
    let mut machines = Machines::cluster(3);
    let moved = machines.leader();
    machines.kill(moved);
    let port = reserve_port();
    machines.move_to(moved, port);
    machines.start(moved);
    let one = (moved + 1) % 3;
    let other = (moved + 2) % 3;
    let body = format!(r#"{{"node":"{}"}}"#, machines.all[moved].name);
    eventually("the moved member is the leader", || {
        machines.curl(one, "/subclusters/default/override").json("DELETE", &body);
        machines.leader() == moved
    });
    machines.kill(other);
    assert_accepts_commits(&machines, one);
    let addresses = machines.addresses(&[0, 1, 2]);
    eventually("the new list is accepted", || machines.try_list(one, &addresses).status.success());
    eventually("the new address is in use", || ports(&machines, one) == listed(&addresses));
}

#[test]
fn moved_members_are_found_at_an_address_from_an_administrator() {
    let mut machines = Machines::cluster(3);
    (0..3).for_each(|number| machines.kill(number));
    for number in 0..3 {
        let port = reserve_port();
        machines.move_to(number, port);
        machines.start(number);
    }
    let addresses = machines.addresses(&[0, 1, 2]);
    let output = fails(machines.push(0, "default", "some.conf", "too early\n"));
    assert!(output.contains("no quorum"), "{output}");
    let wrong = format!("m1=127.0.0.1:{}", addresses[2].1);
    let output = fails(machines.ecconfigd(0, &["members", "--address", &wrong]));
    assert!(output.contains("cannot reach m1 at"), "{output}");
    let at = format!("m1=127.0.0.1:{}", addresses[1].1);
    let output = succeeds(machines.ecconfigd(0, &["members", "--address", &at]));
    assert!(output.contains("Reached m1 at"), "{output}");
    eventually("the correct list is accepted", || {
        machines.try_list(0, &addresses).status.success()
    });
    eventually("the members have the new addresses", || ports(&machines, 0) == listed(&addresses));
    (0..3).for_each(|number| assert_accepts_commits(&machines, number));
}

#[test]
fn listing_only_an_unreachable_member_demotes_no_voter() {
    let mut machines = Machines::cluster(3);
    let leader = machines.leader();
    let stopped = (leader + 1) % 3;
    machines.kill(stopped);
    let good = machines.addresses(&[0, 1, 2]);
    succeeds(machines.try_list(leader, &machines.addresses(&[stopped])));
    machines.all[leader].running().wait_for_log("only 0 of the 1 voting members");
    assert_accepts_commits(&machines, leader);
    succeeds(machines.try_list(leader, &good));
    machines.start(stopped);
    machines.wait_for_members(0..3);
}

#[test]
fn list_with_two_mistyped_names_can_be_corrected() {
    let machines = Machines::cluster(3);
    let good = machines.addresses(&[0, 1, 2]);
    let mut bad = good.clone();
    bad[1].0 = "n1".into();
    bad[2].0 = "n2".into();
    succeeds(machines.try_list(0, &bad));
    machines.wait_for_members([0]);
    eventually("the correct list is accepted", || machines.try_list(0, &good).status.success());
    machines.wait_for_members(0..3);
    assert_accepts_commits(&machines, 2);
}

#[test]
fn server_listed_at_a_wrong_address_joins_after_the_correction() {
    let mut machines = Machines::standalone(2);
    let good = machines.addresses(&[0, 1]);
    let mut bad = good.clone();
    bad[1].1 = reserve_port();
    succeeds(machines.try_list(0, &bad));
    machines.join(1);
    machines.all[0].running().wait_for_log(&format!("cannot reach m1 at 127.0.0.1:{}", bad[1].1));
    let output = text(&machines.ecconfigd(0, &["members"]));
    assert!(output.contains("m1: admitted, but no response at its listed address"), "{output}");
    assert_accepts_commits(&machines, 0);
    succeeds(machines.try_list(0, &good));
    machines.wait_for_members([0, 1]);
}
