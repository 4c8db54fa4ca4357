//! `ecconfigd restore-settings`.

use crate::fixture::machines::Machines;
use crate::fixture::{fails, succeeds};

#[test]
fn root_lifts_rules_that_lock_everybody_out() {
    let machines = Machines::cluster(2);
    let members = machines.read(0, "global/boot/msgc_server.conf");
    succeeds(machines.push(0, "global", "ecconfigd.conf", "approval { required = 3 }\n"));
    fails(machines.push(0, "global", "ecconfigd.conf", "\n"));

    machines.curl(0, "/subclusters/global/override").json("PUT", r#"{"node":"m0"}"#).json();
    machines.curl(0, "/subclusters/global/conflict").method("PUT").json();
    machines.catch_up(1);

    let restore = |revision| machines.ecconfigd(1, &["restore-settings", revision]);
    assert!(fails(restore("9")).contains("has no revision 9"));
    let printed = succeeds(restore("1"));
    let (diff, _) = printed.split_once("Committed revision 4 of global.").expect(&printed);
    assert!(diff.contains("\n-approval { required = 3 }\n"), "{diff}");
    assert!(succeeds(restore("1")).contains("already apply"));

    assert_eq!(machines.read(0, "global/boot/msgc_server.conf"), members);
    succeeds(machines.push(0, "default", "some.conf", "x\n"));
    let audit = succeeds(machines.ecconfigd(0, &["audit", "--format", "json"]));
    assert!(audit.contains("bypassed the rules to restore the settings of revision 1"), "{audit}");
}
