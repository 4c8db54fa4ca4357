//! `eccfg cat`.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn missing_file_or_revision_is_an_error() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("default/new.conf", "1\n");
    let printed = machine.fails(1, "cat -r 1 default/new.conf");
    assert!(printed.contains("file default/new.conf not found in revision 1"), "{printed}");
    let printed = machine.fails(1, "cat default");
    assert!(printed.contains("file default not found in the checked-out revision"), "{printed}");
    for revision in ["x", "''"] {
        let printed = machine.fails(1, &format!("cat -r {revision} default/new.conf"));
        assert!(printed.contains("invalid revision"), "{printed}");
    }
    for revision in ["99", "0", "1234567"] {
        let printed = machine.fails(1, &format!("cat -r {revision} default/new.conf"));
        assert!(
            printed.contains(" not found\nnote: the latest revision known to this node is 2"),
            "{printed}"
        );
    }
}

#[test]
fn global_has_separate_revisions() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("global/all.conf", "1\n");
    machine.commit_file("global/all.conf", "2\n");
    assert_eq!(machine.ok("cat -r 2 global/all.conf"), "1\n");
    assert_eq!(machine.ok("cat global/all.conf"), "2\n");
}
