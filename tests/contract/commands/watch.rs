//! `eccfg watch`.

use crate::fixture::watch::{Watch, machine};
use crate::fixture::{Server, eventually};

#[test]
fn each_commit_is_pulled_and_reloaded_automatically() {
    let server = Server::start();
    let machine = machine(&server);
    let clone = server.git().clone_of("default");
    let watch = Watch::start(&machine);
    for number in 1..4 {
        server.wait_for_log_times("waiting for a change", number);
        clone.push_file("new.conf", format!("{number}\n"));
        eventually("the change is applied", || machine.reloads() == number);
        assert_eq!(machine.read("new.conf"), format!("{number}\n"));
    }
    server.wait_for_log_times("waiting for a change", 4);
    assert_eq!(
        watch.stdout(),
        "A    new.conf\nOK: default at revision 2, global at revision 1.\n\
        U    new.conf\nOK: default at revision 3, global at revision 1.\n\
        U    new.conf\nOK: default at revision 4, global at revision 1.\n"
    );
    machine.assert_clean();
}
