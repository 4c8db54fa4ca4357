//! Every member records the same pusher for a revision.

use serde_json::json;

use crate::fixture::eventually;
use crate::fixture::machines::Machines;

#[test]
fn new_and_restarted_members_report_the_same_pushers() {
    let mut machines = Machines::standalone(3);
    let first = machines.git(0).clone_of("default").push_file("a.conf", "before the cluster\n");
    machines.list(&[0, 1]);
    machines.join(1);
    machines.wait_for_members([0, 1]);
    let second = machines.git(1).clone_of("default").push_file("a.conf", "through the second\n");
    machines.list(&[0, 1, 2]);
    machines.join(2);
    machines.wait_for_members(0..3);
    let third = machines.git(2).clone_of("default").push_file("a.conf", "through the third\n");

    let path =
        format!("/subclusters/default?commit={first}&commit={second}&commit={third}&consistent");
    let expected = json!({ first: "admin", second: "admin", third: "admin" });
    let assert_pushers = |machines: &Machines| {
        for number in 0..3 {
            eventually("the member reports the pushers", || {
                let reply = machines.curl(number, &path).send();
                reply.status == 200 && reply.json()["pushed_by"] == expected
            });
        }
    };
    assert_pushers(&machines);
    (0..3).for_each(|number| machines.kill(number));
    (0..3).for_each(|number| machines.start(number));
    assert_pushers(&machines);
}
