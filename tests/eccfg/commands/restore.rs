//! `eccfg restore`.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn earlier_version_is_restored_as_a_local_change() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("n1/new.conf", "1\n");
    machine.commit_file("n1/new.conf", "2\n");
    assert!(machine.ok("restore -r 2 n1").starts_with("M    n1/new.conf\n"));
    assert_eq!(machine.read("n1/new.conf"), "1\n");
    assert!(machine.ok("restore 2 n1/new.conf").contains("already matches revision 2"));
    machine.write("n1/new.conf", "3\n");
    let printed = machine.fails(1, "restore n1/new.conf -r 3");
    assert!(printed.contains("n1/new.conf has uncommitted changes"), "{printed}");
    assert_eq!(machine.ok("restore n1/new.conf"), "Reverted n1/new.conf\n");
    assert_eq!(machine.ok("restore -r3 n1"), "n1 already matches revision 3.\n");
    let printed = machine.fails(1, "restore -r 1 n1/new.conf");
    assert!(
        printed
            .contains("n1/new.conf not found in revision 1\nhint: to restore it from revision 3,")
    );
    assert!(machine.fails(1, "restore nowhere.conf").contains("nowhere.conf not found"));
}

#[test]
fn path_in_a_hint_is_quoted_for_the_shell() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("a b;c.conf", "1\n");
    let printed = machine.fails(1, "restore -r 1 'a b;c.conf'");
    assert!(printed.contains("run `eccfg restore -r 2 'a b;c.conf'`"), "{printed}");
}

#[test]
fn each_deleted_file_with_the_same_name_can_be_restored() {
    let server = Server::start();
    let machine = Machine::of(&server);
    for content in ["one\n", "two\n"] {
        machine.commit_file("n1/new.conf", content);
        machine.remove("n1/new.conf");
        machine.ok("commit --delete-all -m Gone");
    }
    let printed = machine.warns("restore n1/new.conf");
    assert_eq!(machine.read("n1/new.conf"), "two\n");
    assert!(
        printed.contains(
            "deleted after revision 2\nhint: to restore that file instead, run `eccfg restore -r 2 n1/new.conf`"
        ),
        "{printed}"
    );
    assert_eq!(machine.ok("restore -r 2 n1/new.conf").lines().next(), Some("M    n1/new.conf"));
    assert_eq!(machine.read("n1/new.conf"), "one\n");
    // The log shows revision 3 as the one that deleted it.
    let printed = machine.fails(1, "restore -r 3 n1/new.conf");
    assert!(
        printed.contains("to restore it from revision 2, run `eccfg restore -r 2 n1/new.conf`"),
        "{printed}"
    );
    machine.ok("commit -m Back");
    assert_eq!(machine.ok("restore -r 2 n1/new.conf"), "n1/new.conf already matches revision 2.\n");
}
