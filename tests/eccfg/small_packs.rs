//! The packs that a node has fetched do not pile up.

use std::fs;

use crate::fixture::Server;
use crate::machine::Machine;

#[test]
fn after_many_pulls_few_packs_hold_the_whole_history() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let clone = server.git().clone_of("default");
    for number in 0..20 {
        clone.push_file("a.conf", format!("# {number}\n"));
        machine.ok("pull");
    }
    let files = fs::read_dir(machine.etc(".eccfg/conf/subcluster.git/objects/pack")).unwrap();
    assert!(files.count() < 20, "each pack has two files");
    machine.git(".", &["fsck", "--full", "--no-dangling"]);
    assert_eq!(machine.git(".", &["show", "HEAD~19:a.conf"]), "# 0\n");
    machine.assert_clean();
}
