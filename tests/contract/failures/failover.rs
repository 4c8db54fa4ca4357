//! A cluster of three servers loses its leader.

use std::fs;

use crate::fixture::machine::Machine;
use crate::fixture::machines::Machines;
use crate::fixture::{eventually, succeeds};

#[test]
fn nodes_commit_and_pull_through_the_other_servers_and_nothing_is_lost() {
    let mut servers = Machines::cluster(3);
    let leader = servers.leader();
    let nodes = ["mta1", "mta2"].map(|name| Machine::named(servers.all[leader].running(), name));
    for node in &nodes {
        eventually("the node knows all members", || {
            node.ok("pull");
            let members = fs::read_to_string(node.etc(".eccfg/members.json")).unwrap_or_default();
            members.matches("sha256//").count() >= 3
        });
    }
    let [mta1, mta2] = nodes;
    mta1.commit_file("default/before.conf", "# before\n");

    servers.kill(leader);
    servers.leader();
    mta1.write("default/after.conf", "# after\n");
    succeeds(mta1.run("commit --add-all -m 'Add after.conf'"));
    eventually("the other node has the new commit", || {
        mta2.run("pull").status.success() && mta2.has("default/after.conf")
    });
    assert_eq!(mta2.read("default/before.conf"), "# before\n");

    servers.start(leader);
    servers.assert_same("default");
}
