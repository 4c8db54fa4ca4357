//! `eccfg cat`.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn cat_prints_a_file_at_any_revision() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("default/new.conf", "1\n");
    machine.commit_file("default/new.conf", "2\r\n");
    machine.write("default/new.conf", "not committed\n");
    let id = machine.git(".", &["rev-parse", "HEAD~1"]);
    let id = id.trim();
    for (line, content) in [
        ("cat default/new.conf", "2\r\n"),
        ("cat -r 2 default/new.conf", "1\n"),
        ("cat default/new.conf -r 2", "1\n"),
        ("cat -rev r2 default/new.conf", "1\n"),
        ("cat 2:default/new.conf", "1\n"),
        ("cat default/new.conf@2", "1\n"),
        ("cat -r PREV default/new.conf", "1\n"),
        (&format!("cat -r {id} default/new.conf"), "1\n"),
        (&format!("cat -r {} default/new.conf", &id[..7]), "1\n"),
        (&format!("cat -r {} default/new.conf", id.to_uppercase()), "1\n"),
    ] {
        assert_eq!(machine.ok(line), content, "{line}");
    }
    machine.remove("default/new.conf");
    machine.ok("commit --delete-all -m Gone");
    assert_eq!(machine.ok("cat -r 3 default/new.conf"), "2\r\n");
}
