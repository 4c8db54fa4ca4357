//! Many nodes commit different files at the same time.

use std::thread;

use crate::fixture::Server;
use crate::machine::Machine;

#[test]
fn concurrent_commits_succeed_without_retries() {
    let server = Server::start();
    let machines: Vec<Machine> =
        (0..6).map(|number| Machine::named(&server, &format!("n{number}"))).collect();
    thread::scope(|scope| {
        for (number, machine) in machines.iter().enumerate() {
            machine.write(&format!("default/{number}.conf"), "# new\n");
            scope.spawn(move || {
                assert!(machine.ok("commit --add-all -m New").contains("Committed revision"))
            });
        }
    });
    assert_eq!((server.revision("default"), server.log().matches("fetch first").count()), (7, 0));
    for machine in &machines {
        assert_eq!(machine.ok("status"), "");
        machine.ok("pull");
        assert!((0..6).all(|number| machine.read(&format!("default/{number}.conf")) == "# new\n"));
    }
}
