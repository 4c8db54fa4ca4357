//! `eccfg cp`.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn copy_keeps_the_history_of_its_source() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("n1/a.conf", "1\n2\n3\n4\n5\n6\n");
    assert_eq!(machine.ok("cp n1 n2"), "A    n2/a.conf\n");
    machine.write("n2/a.conf", "1\n2\n3\n4\n5\n6\n7\n");
    machine.ok("commit -m Copied");
    assert!(machine.ok("log n2/a.conf").contains("\nr2 | "));
    assert!(machine.fails(1, "cp n1/a.conf n2").contains("already exists"));
    machine.ok("cp n1/a.conf global");
    machine.ok("commit -m Shared");
    machine.assert_clean();
    assert_eq!(machine.read("global/a.conf"), machine.read("n1/a.conf"));
}
