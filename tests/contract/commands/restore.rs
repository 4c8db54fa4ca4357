//! `eccfg restore`.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn deleted_file_is_restored() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("n1/new.conf", "1\n");
    machine.commit_file("n1/new.conf", "2\n");
    machine.remove("n1/new.conf");
    machine.ok("restore n1/new.conf");
    assert_eq!(machine.read("n1/new.conf"), "2\n", "the deletion was not committed");
    machine.remove("n1/new.conf");
    machine.ok("commit --delete-all -m Gone");
    let printed = machine.ok("restore n1/new.conf");
    assert_eq!(
        printed,
        "A    n1/new.conf\nRestored from revision 3. To deploy it, run `eccfg commit`.\n"
    );
    assert_eq!(machine.ok("status"), "A    n1/new.conf\n");
    machine.ok("commit -m Back");
    assert_eq!(machine.read("n1/new.conf"), "2\n");
    machine.assert_clean();
}
