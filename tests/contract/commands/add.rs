//! `eccfg add`.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn added_file_is_committed_without_a_prompt() {
    let server = Server::start_without_validation();
    let machine = Machine::of(&server);
    machine.write("n1/a.conf", "a\n");
    machine.write("b.conf", "b\n");
    machine.write("default/common.conf", "changed\n");
    assert!(machine.ok("add n1").starts_with("A    n1/a.conf\n"));
    assert!(machine.ok("add default/common.conf").contains("Nothing to add"));
    assert!(machine.ok("status").contains("A    n1/a.conf\n"));
    assert!(machine.ok("status").contains("?    b.conf\n"));
    machine.ok("add -A");
    machine.ok("commit -m Added");
    machine.assert_clean();
    assert_eq!(server.curl("/config/default/boot/n1/a.conf").send().text(), "a\n");
    assert!(machine.fails(1, "add nowhere.conf").contains("nowhere.conf not found"));
}

#[test]
fn subversion_metadata_is_never_added() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write(".gitignore", "!.svn\n");
    machine.write("default/policy/.svn/entries", "10\n");
    machine.write("default/policy/rules.lua", "return {}\n");
    assert!(machine.ok("add default/policy/.svn/entries").contains("Nothing to add"));
    machine.ok("commit --add-all -m Policy");
    let files = server.bare("default", &["ls-tree", "-r", "--name-only", "boot", "default/policy"]);
    assert_eq!(files, "default/policy/rules.lua\n");
    assert_eq!(machine.ok("status"), "");
}
