//! `eccfg delete`.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn directory_is_deleted_recursively() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("n1/sub/a.conf", "a\n");
    machine.write("n1/b.conf", "b\n");
    machine.ok("commit --add-all -m Why");
    assert_eq!(machine.ok("delete n1"), "D    n1/b.conf\nD    n1/sub/a.conf\n");
    assert!(!machine.has("n1"));
    machine.ok("commit -m Gone");
    machine.assert_clean();
    machine.write("global/x/y.conf", "y\n");
    machine.ok("commit --add-all -m Global");
    assert_eq!(machine.ok("delete global/x"), "D    global/x/y.conf\n");
    machine.ok("commit -m Gone");
    machine.assert_clean();
}

#[test]
fn scheduled_deletion_survives_a_pull_and_can_be_reverted() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.ok("delete default/common.conf");
    server.git().clone_of("default").push_file("new.conf", "new\n");
    machine.ok("pull");
    assert_eq!(machine.ok("status"), "D    default/common.conf\n");
    assert_eq!(machine.ok("revert default/common.conf"), "Reverted default/common.conf\n");
    machine.assert_clean();
}

#[test]
fn uncommitted_changes_prevent_the_entire_deletion() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("default/common.conf", "changed\n");
    let printed = machine.fails(1, "delete default/ecelerity.conf default/common.conf");
    assert!(printed.contains("cannot delete default/common.conf"), "{printed}");
    assert!(printed.contains("revert or remove the file first"), "{printed}");
    let printed = machine.fails(1, "delete default");
    assert!(printed.contains("default/common.conf has uncommitted changes"), "{printed}");
    machine.write("default/unknown.conf", "x\n");
    let printed = machine.fails(1, "delete default/unknown.conf");
    assert!(
        printed.contains("is not under version control\nhint: to delete an untracked file, use rm"),
        "{printed}"
    );
    machine.fails(1, &format!("delete '{}'", machine.conf.display()));
    machine.fails(2, "delete .");
    machine.fails(1, "delete nowhere");
    assert_eq!(machine.ok("status"), "M    default/common.conf\n?    default/unknown.conf\n");
}

#[test]
fn files_behind_a_symlink_are_not_touched() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let outside = machine.root.join("outside");
    std::fs::create_dir_all(&outside).unwrap();
    std::fs::write(outside.join("common.conf"), "precious\n").unwrap();
    std::fs::remove_dir_all(machine.conf.join("default")).unwrap();
    std::os::unix::fs::symlink(&outside, machine.conf.join("default")).unwrap();
    machine.run("delete default/common.conf");
    let printed = machine.fails(1, "revert default/common.conf");
    assert!(
        printed.contains("default is no longer a directory\nhint: to move it aside"),
        "{printed}"
    );
    assert_eq!(std::fs::read_to_string(outside.join("common.conf")).unwrap(), "precious\n");
    assert_eq!(std::fs::read_dir(outside).unwrap().count(), 1);
}
