//! Changes through one member reach all members.

use crate::fixture::machines::Machines;
use crate::fixture::succeeds;

#[test]
fn commit_through_any_member_reaches_all() {
    let machines = Machines::cluster(3);
    for number in 0..3 {
        let content = format!("through {number}\n");
        succeeds(machines.push(number, "default", "some.conf", &content));
        for reader in 0..3 {
            assert_eq!(machines.read(reader, "default/boot/some.conf"), content, "at {reader}");
        }
    }
    machines.assert_same("default");
}

#[test]
fn new_subcluster_is_created_on_every_member() {
    let machines = Machines::cluster(3);
    assert_eq!(machines.curl(1, "/subclusters/west").method("PUT").status, 201);
    machines.catch_up(2);
    succeeds(machines.push(2, "west", "some.conf", "west\n"));
    machines.catch_up(0);
    let body = r#"{"to":"east"}"#;
    assert_eq!(machines.curl(0, "/subclusters/west/copy").json("POST", body).status, 201);
    assert_eq!(machines.read(1, "east/boot/some.conf"), "west\n");
    machines.assert_same("west");
    machines.assert_same("east");
}
