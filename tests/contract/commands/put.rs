//! `eccfg put`.

use std::fs;

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn put_commits_a_file_only_if_it_differs() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let source = machine.root.join("source.conf");
    fs::write(&source, "1\r\n").unwrap();
    let put = |to: &str| machine.ok(&format!("put {} {to}", source.display()));
    assert_eq!(put("n1/x.conf"), "Committed revision 2.\n");
    assert_eq!(put("n1/x.conf"), "Nothing to commit\n");
    assert_eq!(server.curl("/config/default/boot/n1/x.conf").send().text(), "1\r\n");
    assert!(!machine.has("n1/x.conf"), "the file arrives with the next pull");
    fs::write(&source, "2\n").unwrap();
    assert_eq!(put("-m Why n1/x.conf --quiet"), "");
    machine.ok("pull");
    assert_eq!(machine.read("n1/x.conf"), "2\n");
    assert_eq!(machine.git(".", &["log", "--format=%s"]).lines().next(), Some("Why"));
    assert_eq!(put("global/all.conf"), "Committed revision 2 of global.\n");
    machine.assert_clean();
}

#[test]
fn running_configuration_is_saved_only_if_it_changed() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write_etc("cluster.boot", "cluster_name=default\nnode_name=mta1\n");
    let put = |content: &str| {
        machine.ok(&format!("put running --running-command 'echo {content}' -u admin"))
    };
    assert!(put("one").starts_with("Committed "));
    assert_eq!(put("one"), "Nothing to commit\n");
    assert!(put("two").starts_with("Committed "));
    assert_eq!(server.bare("default", &["show", "running:mta1/running.conf"]), "two\n");
    assert_eq!(server.bare("default", &["rev-list", "--count", "running"]), "2\n");
    assert_eq!(server.revision("default"), 1, "the live configuration is unaffected");
    machine.assert_clean();
}
