//! `eccfg rollback` and `eccfg undo`.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn rollback_commits_the_earlier_files_and_pulls_them() {
    let server = Server::start_without_validation();
    let machine = Machine::of(&server);
    machine.commit_file("default/new.conf", "1\n");
    machine.write("default/new.conf", "2\n");
    machine.write("default/other.conf", "other\n");
    machine.remove("default/common.conf");
    machine.ok("commit --add-all --delete-all -m Wrong");
    let stdout = machine.ok("rollback --yes 2");
    assert!(stdout.contains("Committed revision 4.\n"), "{stdout}");
    assert!(
        stdout.contains("U    default/new.conf\n") && stdout.contains("D    default/other.conf\n")
    );
    assert_eq!(machine.read("default/new.conf"), "1\n");
    assert!(machine.has("default/common.conf") && !machine.has("default/other.conf"));
    machine.assert_clean();
    assert_eq!(machine.reloads(), 1);
    assert_eq!(
        machine.git(".", &["log", "-1", "--format=%an %s"]),
        "admin Roll back to revision 2\n"
    );
    assert_eq!(machine.ok("cat -r 3 default/new.conf"), "2\n", "no history is lost");
    let printed = machine.fails(1, "rollback r2 -m Again");
    assert!(
        printed.contains("nothing to roll back") && printed.contains("eccfg undo"),
        "{printed}"
    );
    assert_eq!(machine.ok("rollback --mess Forward -y 3 --quiet"), "");
    assert_eq!(machine.git(".", &["log", "-1", "--format=%s"]), "Forward\n");
}

#[test]
fn undo_keeps_later_revisions() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let lines = |first: &str, last: &str| format!("{first}\n2\n3\n4\n5\n6\n7\n{last}\n");
    machine.commit_file("a.conf", lines("1", "8"));
    machine.write("added.conf", "added\n");
    machine.write("a.conf", lines("wrong", "8"));
    machine.ok("commit --add-all -m Wrong");
    machine.commit_file("a.conf", lines("wrong", "right"));
    machine.commit_file("b.conf", "b\n");
    let stdout = machine.ok("undo --yes 3");
    let (undone, _) = stdout.split_once("diff --git").unwrap();
    assert!(undone.contains("revision 3 of") && !undone.contains("revision 4 of"), "{stdout}");
    assert_eq!(machine.read("a.conf"), lines("1", "right"));
    assert!(machine.has("b.conf") && !machine.has("added.conf"));
    machine.assert_clean();
    assert_eq!(machine.git(".", &["log", "-1", "--format=%s"]), "Undo revision 3\n");
    assert!(machine.ok("revert-revision --yes 5").contains("D    b.conf\n"));
}
