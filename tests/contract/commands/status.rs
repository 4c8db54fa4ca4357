//! `eccfg status`.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn each_kind_of_change_has_a_status_letter() {
    let server = Server::start();
    let machine = Machine::of(&server);
    assert_eq!(machine.ok("status"), "");
    machine.write("default/common.conf", "changed\n");
    machine.write("default/unknown.conf", "unknown\n");
    machine.write("default/added.conf", "added\n");
    machine.git(".", &["add", "default/added.conf"]);
    machine.remove("default/eccluster.conf");
    machine.ok("delete default/ecelerity.conf");
    machine.write("global/all.conf", "all\n");
    let all = "A    default/added.conf\n\
               M    default/common.conf\n\
               !    default/eccluster.conf\n\
               D    default/ecelerity.conf\n\
               ?    default/unknown.conf\n\
               ?    global/all.conf\n";
    assert_eq!(machine.ok("status"), all);
    assert_eq!(machine.ok("status --quiet"), all, "--quiet does not hide the result");
    assert_eq!(machine.ok("status global"), "?    global/all.conf\n");
    assert_eq!(
        machine.ok("status default/common.conf default/eccluster.conf"),
        "M    default/common.conf\n!    default/eccluster.conf\n"
    );
    assert_eq!(machine.ok("status default/ecelerity-cluster.conf"), "");
}
