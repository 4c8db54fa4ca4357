//! `eccfg restore`.

use crate::fixture::Server;
use crate::machine::Machine;

#[test]
fn a_file_that_was_deleted_comes_back() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("n1/new.conf", "1\n");
    machine.commit_file("n1/new.conf", "2\n");
    machine.remove("n1/new.conf");
    machine.ok("restore n1/new.conf");
    assert_eq!(machine.read("n1/new.conf"), "2\n", "it was not committed");
    machine.remove("n1/new.conf");
    machine.ok("commit --delete-all -m Gone");
    let told = machine.ok("restore n1/new.conf");
    assert_eq!(
        told,
        "A    n1/new.conf\nThis is of revision 3: eccfg commit sends it to all nodes.\n"
    );
    assert_eq!(machine.ok("status"), "A    n1/new.conf\n");
    machine.ok("commit -m Back");
    assert_eq!(machine.read("n1/new.conf"), "2\n");
    machine.assert_clean();
}

#[test]
fn an_older_version_is_a_local_change() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("n1/new.conf", "1\n");
    machine.commit_file("n1/new.conf", "2\n");
    assert!(machine.ok("restore -r 2 n1").starts_with("M    n1/new.conf\n"));
    assert_eq!(machine.read("n1/new.conf"), "1\n");
    assert!(machine.ok("restore 2 n1/new.conf").contains("is as in revision 2 already"));
    machine.write("n1/new.conf", "3\n");
    let printed = machine.fails(1, "restore n1/new.conf -r 3");
    assert!(printed.contains("n1/new.conf has changes that no revision has"), "{printed}");
    assert_eq!(machine.ok("restore n1/new.conf"), "Reverted n1/new.conf\n");
    assert_eq!(machine.ok("restore -r3 n1"), "n1 is as in revision 3 already.\n");
    let printed = machine.fails(1, "restore -r 1 n1/new.conf");
    assert!(printed.contains("no n1/new.conf in revision 1; the last revision that has it is 3"));
    assert!(machine.fails(1, "restore nowhere.conf").contains("there is no nowhere.conf"));
}

/// A file is deleted, and so is another that gets its name.
#[test]
fn each_file_of_a_name_can_be_reached() {
    let server = Server::start();
    let machine = Machine::of(&server);
    for content in ["one\n", "two\n"] {
        machine.commit_file("n1/new.conf", content);
        machine.remove("n1/new.conf");
        machine.ok("commit --delete-all -m Gone");
    }
    let told = machine.warns("restore n1/new.conf");
    assert_eq!(machine.read("n1/new.conf"), "two\n");
    assert!(
        told.contains(
            "deleted after revision 2. To restore that one: eccfg restore -r 2 n1/new.conf"
        ),
        "{told}"
    );
    assert_eq!(machine.ok("restore -r 2 n1/new.conf").lines().next(), Some("M    n1/new.conf"));
    assert_eq!(machine.read("n1/new.conf"), "one\n");
    // The log shows revision 3 as the one that deleted it.
    let printed = machine.fails(1, "restore -r 3 n1/new.conf");
    assert!(
        printed.contains(
            "the last one before it that has it is 2\nhint: eccfg restore -r 2 n1/new.conf"
        ),
        "{printed}"
    );
    machine.ok("commit -m Back");
    assert_eq!(
        machine.ok("restore -r 2 n1/new.conf"),
        "n1/new.conf is as in revision 2 already.\n"
    );
}
