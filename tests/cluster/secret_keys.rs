//! The private keys for secrets reach every member, and are erased from every member.

use crate::fixture::machines::Machines;
use crate::fixture::secrets::{create_key, encrypt, files_containing, private_key, read_secret};
use crate::fixture::{eventually, succeeds};

const KEYS: &str = "/subclusters/default/secret-keys";
const SECRETS: &str = "/subclusters/default/secrets";

#[test]
fn member_that_was_down_gets_the_new_key_and_erases_the_destroyed_one() {
    let mut machines = Machines::cluster(3);
    let leader = machines.leader();
    let absent = machines.follower();
    let old = create_key(machines.curl(absent, KEYS), None);
    let private = private_key(machines.all[absent].root(), &old).unwrap();

    machines.stop(absent);
    let new = create_key(machines.curl(leader, KEYS), Some(&old));
    let clone = machines.git(leader).clone_of("default");
    let commit = clone.push_file("a.age", encrypt(&new, "kept"));
    machines.curl(leader, &format!("{KEYS}/{old}")).method("DELETE").json();
    machines.start(absent);
    assert_eq!(read_secret(machines.curl(absent, SECRETS), &commit, "a"), "kept");
    for machine in &machines.all {
        eventually("the key is erased", || files_containing(machine.root(), &private).is_empty());
        assert!(!machine.log().contains("AGE-SECRET-KEY"));
    }

    (0..3).for_each(|number| machines.kill(number));
    succeeds(machines.ecconfigd(absent, &["recover", "--force-new-cluster"]));
    machines.start(absent);
    assert_eq!(read_secret(machines.curl(absent, SECRETS), &commit, "a"), "kept");
}

#[test]
fn new_member_fetches_the_keys_by_itself() {
    let mut machines = Machines::standalone(2);
    let key = create_key(machines.curl(0, KEYS), None);
    machines.list(&[0, 1]);
    machines.join(1);
    eventually("the key has arrived", || private_key(machines.all[1].root(), &key).is_some());
}
