//! An import from Subversion is replicated as a log entry.

use crate::fixture::machines::Machines;
use crate::fixture::{Svn, fails, succeeds};

#[test]
#[ignore = "needs Subversion"]
fn import_on_one_member_reaches_all() {
    let mut machines = Machines::cluster(3);
    let svn = Svn::new("default", "head -c 100k /dev/urandom >boot/big; ci");
    machines.stop(2);
    let printed = fails(machines.ecconfigd(2, &["import-svn", svn.path(), "west"]));
    assert!(printed.contains("this cluster member is not running"), "{printed}");
    for member in [0, 1] {
        machines.catch_up(member);
        svn.run(&format!("echo {member} >boot/new; ci"));
        for name in ["default", "west"] {
            succeeds(machines.ecconfigd(member, &["import-svn", svn.path(), name]));
        }
    }
    machines.start(2);
    for name in ["default", "west"] {
        machines.assert_same(name);
        svn.assert_same_as(&machines.all[2].running().repository(name));
    }
}
