//! Fetched packs do not accumulate on a node.

use std::fs;

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn many_pulls_leave_few_packs_with_the_full_history() {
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
