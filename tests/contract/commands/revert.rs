//! `eccfg revert`.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn changes_and_deletions_are_undone() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("global/all.conf", "all\n");
    machine.write("default/common.conf", "changed\n");
    machine.write("global/all.conf", "changed\n");
    machine.remove("default/ecelerity.conf");
    machine.ok("delete default/eccluster.conf");
    machine.chmod("default/ecelerity-cluster.conf", 0o755);
    assert_eq!(
        machine.ok("revert default/common.conf default/ecelerity.conf"),
        "Reverted default/common.conf\nReverted default/ecelerity.conf\n"
    );
    machine.ok(&format!("revert '{}'", machine.conf.display()));
    machine.assert_clean();
    assert_eq!(machine.read("global/all.conf"), "all\n");
}
