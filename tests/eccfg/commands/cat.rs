//! `eccfg cat`.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn cat_prints_a_file_at_any_revision() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("default/new.conf", "1\n");
    machine.commit_file("default/new.conf", "2\r\n");
    machine.write("default/new.conf", "not committed\n");
    let id = machine.git(".", &["rev-parse", "HEAD~1"]);
    let id = id.trim();
    for (line, content) in [
        ("cat default/new.conf", "2\r\n"),
        ("cat -r 2 default/new.conf", "1\n"),
        ("cat default/new.conf -r 2", "1\n"),
        ("cat -rev r2 default/new.conf", "1\n"),
        ("cat 2:default/new.conf", "1\n"),
        ("cat default/new.conf@2", "1\n"),
        ("cat -r PREV default/new.conf", "1\n"),
        (&format!("cat -r {id} default/new.conf"), "1\n"),
        (&format!("cat -r {} default/new.conf", &id[..7]), "1\n"),
        (&format!("cat -r {} default/new.conf", id.to_uppercase()), "1\n"),
    ] {
        assert_eq!(machine.ok(line), content, "{line}");
    }
    machine.remove("default/new.conf");
    machine.ok("commit --delete-all -m Gone");
    assert_eq!(machine.ok("cat -r 3 default/new.conf"), "2\r\n");
}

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
