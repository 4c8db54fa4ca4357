//! `eccfg subcluster`.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn subclusters_can_be_created_copied_and_listed() {
    let server = Server::start();
    let machine = Machine::of(&server);
    assert_eq!(machine.ok("subcluster clusters"), "default global\n");
    assert_eq!(machine.ok("subcluster create west"), "Created subcluster west.\n");
    assert_eq!(machine.ok("subcluster clusters"), "default global west\n");
    machine.commit_file("default/new.conf", "1\n");
    assert_eq!(
        machine.ok("subcluster copy --with-history default east"),
        "Created subcluster east with the history of default.\n"
    );
    assert_eq!(server.revision("east"), 2);
    let stdout = machine.ok("subcluster copy default west");
    assert_eq!(stdout, "Committed revision 2 of west.\n");
    let stdout = machine.ok("subcluster copy default west");
    assert_eq!(stdout, "Subcluster west already has the files of default.\n");
    assert_eq!(server.curl("/config/west/boot/default/new.conf").send().text(), "1\n");
    assert!(machine.ok("subcluster clusters").contains("east"));
    for line in ["copy --with-history default west", "copy default north"] {
        let printed = machine.fails(1, &format!("subcluster {line}"));
        assert!(printed.contains("--with-history"), "{printed}");
    }
    let printed = machine.fails(1, "subcluster create west");
    assert!(printed.contains("west"), "{printed}");
    let printed = machine.fails(1, "subcluster conflict nowhere");
    assert!(printed.contains("nowhere"), "{printed}");
}

#[test]
fn standalone_server_is_the_leader() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let master = machine.ok("subcluster master");
    assert!(master.trim().len() > 1, "{master}");
    assert_eq!(machine.ok("subcluster master default"), master);
    assert_eq!(machine.ok("subcluster slaves").trim(), "");
    machine.ok(&format!("subcluster override default {}", master.trim()));
    machine.ok(&format!("subcluster resume default {}", master.trim()));
    machine.ok(&format!("override default {}", master.trim()));
    machine.ok(&format!("resume default {}", master.trim()));
    let printed = machine.fails(1, "subcluster override default nowhere.invalid");
    assert!(printed.contains("nowhere.invalid"), "{printed}");
}
