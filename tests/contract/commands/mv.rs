//! `eccfg mv`.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn files_and_directories_are_renamed_and_keep_their_history() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("n1/a.conf", "1\n2\n3\n");
    assert_eq!(machine.ok("mv n1/a.conf n2/b.conf"), "D    n1/a.conf\nA    n2/b.conf\n");
    assert_eq!(machine.ok("status"), "D    n1/a.conf\nA    n2/b.conf\n");
    machine.ok("commit -m Renamed");
    machine.assert_clean();
    assert!(machine.ok("log n2/b.conf").contains("\nr2 | "));
    machine.ok("mv n2 default");
    machine.ok("commit -m Moved");
    assert_eq!(machine.read("default/n2/b.conf"), "1\n2\n3\n");
    machine.assert_clean();
    for (line, reason) in [
        ("mv nowhere.conf x.conf", "does not exist"),
        ("mv default/common.conf default/ecelerity.conf", "already exists"),
        ("mv default default/n2/x", "into itself"),
    ] {
        assert!(machine.fails(1, line).contains(reason), "{line}");
    }
}
