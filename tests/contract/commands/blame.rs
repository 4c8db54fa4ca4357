//! `eccfg blame`.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn blame_follows_renames_and_marks_local_changes() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("old.conf", "1\n2\n3\n4\n5\n");
    std::fs::rename(machine.conf.join("old.conf"), machine.conf.join("new.conf")).unwrap();
    machine.ok("commit --add-all --delete-all -m Renamed");
    machine.commit_file("new.conf", "1\n2\nthree\n4\n5\n");
    let date = machine.git(".", &["log", "-1", "--format=%cs"]);
    let line = |revision: u32, text: &str| format!("{revision}  admin  {}  {text}\n", date.trim());
    let expected = [line(2, "1"), line(2, "2"), line(4, "three"), line(2, "4"), line(2, "5")];
    assert_eq!(machine.ok("blame new.conf"), expected.concat());
    assert_eq!(machine.ok("blame -L 3 new.conf"), line(4, "three"));
    assert_eq!(machine.ok("blame -L 2,3 new.conf"), expected[1..3].concat());
    assert_eq!(machine.ok("blame -r 2 old.conf").matches("2  admin").count(), 5);
    machine.write("new.conf", "zero\n1\n2\nthree\n4\n5\n");
    let shown = machine.ok("blame new.conf");
    let lines: Vec<&str> = shown.lines().collect();
    assert!(lines[0].starts_with("-  (not committed) ") && lines[0].ends_with("  zero"), "{shown}");
    assert!(lines[3].starts_with("4  admin ") && lines[3].ends_with("  three"), "{shown}");
    for line in ["blame old.conf", "blame default", "blame nowhere.conf"] {
        assert!(machine.fails(1, line).contains("not found in this revision"), "{line}");
    }
    assert_eq!(machine.ok("blame 4 new.conf"), expected.concat());
    assert!(machine.fails(1, "blame -L 9 new.conf").contains("the last line is 6"));
    machine.fails(2, "blame -L x new.conf");
    machine.fails(2, "blame new.conf default/common.conf");
}
