//! The effect of a large push on the leader.

use crate::fixture::machines::Machines;
use crate::fixture::succeeds;

/// Large but realistic, such as an address database.
const SIZE: usize = 60 << 20;

#[test]
#[ignore = "long: run by .ci/extended"]
fn large_push_causes_no_election() {
    let machines = Machines::cluster(3);
    let leader = machines.leader();
    let clone = machines.git(machines.follower()).clone_of("default");
    let mut content = vec![0; SIZE];
    getrandom::fill(&mut content).unwrap();
    clone.write("large.bin", &content);
    clone.commit("a large file");
    succeeds(clone.git(&["push"]));
    assert_eq!(machines.leader(), leader);
    for machine in &machines.all {
        assert!(!machine.log().contains("NO LEADER"), "{}", machine.name);
    }
    machines.assert_same("default");
}
