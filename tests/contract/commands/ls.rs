//! `eccfg ls`.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn directories_are_listed_at_any_revision() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("n1/deep/a.conf", "a\n");
    machine.commit_file("global/all.conf", "all\n");
    machine.write("unknown.conf", "?\n");
    assert_eq!(machine.ok("ls"), "default/\nglobal/\nn1/\n");
    assert_eq!(machine.ok("ls n1"), "deep/\n");
    assert_eq!(machine.ok("ls -R n1"), "deep/a.conf\n");
    assert_eq!(machine.ok("ls n1/deep/a.conf"), "n1/deep/a.conf\n");
    assert_eq!(machine.ok("ls -r 1"), "default/\n");
    assert_eq!(
        machine.ok("ls -r 2 global"),
        "all.conf\necconfigd.conf.example\nmsgc_server.conf\n"
    );
    assert!(machine.ok("ls default").contains("common.conf\n"));
    assert!(machine.fails(1, "ls -r 1 n1").contains("n1 not found in revision 1"));
}
