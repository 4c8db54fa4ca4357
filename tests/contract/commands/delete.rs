//! `eccfg delete`.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn deletion_is_committed_without_a_prompt() {
    let server = Server::start_without_validation();
    let machine = Machine::of(&server);
    assert_eq!(machine.ok("delete default/common.conf"), "D    default/common.conf\n");
    assert!(!machine.has("default/common.conf"));
    assert_eq!(machine.ok("status"), "D    default/common.conf\n");
    assert_eq!(machine.git(".", &["status", "--porcelain"]), "D  default/common.conf\n");
    assert_eq!(server.revision("default"), 1);
    assert!(machine.ok("commit -m Gone").contains("Deleting       default/common.conf\n"));
    machine.assert_clean();
    assert_eq!(server.curl("/config/default/boot/default/common.conf").send().status, 404);
}
