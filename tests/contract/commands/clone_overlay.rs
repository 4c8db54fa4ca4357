//! `eccfg clone` and `eccfg overlay`.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn clone_creates_an_exact_copy_in_one_commit() {
    let server = Server::start();
    let machine = machine_with_nodes(&server);
    let stdout = machine.ok("clone n1 n2");
    assert_eq!(stdout, "Committed revision 3.\nUpdated n2. To undo this, run `eccfg undo 3`.\n");
    assert_eq!(machine.git(".", &["log", "--format=%s", "-1", "origin/boot"]), "Clone n1 to n2\n");
    machine.assert_clean();
    assert_eq!(machine.read("n2/own.conf"), "n2\n", "the copy arrives with the next pull");
    machine.ok("pull");
    machine.assert_clean();
    assert_eq!(machine.read("n2/a.conf"), "n1\n");
    assert!(machine.has("n2/sub/b.conf") && !machine.has("n2/own.conf"));
    assert_eq!(machine.ok("clone n1 n2"), "Nothing to commit\n");
}

#[test]
fn overlay_keeps_extra_files_in_the_destination() {
    let server = Server::start();
    let machine = machine_with_nodes(&server);
    machine.ok("overlay -m Why n1 n2");
    machine.ok("pull");
    assert_eq!(machine.git(".", &["log", "--format=%s", "-1"]), "Why\n");
    assert_eq!(
        (machine.read("n2/a.conf"), machine.read("n2/own.conf")),
        ("n1\n".into(), "n2\n".into())
    );
    assert!(machine.has("n2/sub/b.conf"));
}

#[test]
fn destination_is_created_and_paths_can_be_absolute() {
    let server = Server::start();
    let machine = machine_with_nodes(&server);
    let source = machine.conf.join("n1");
    let stdout = machine.ok(&format!("clone {}/ deep/n3/", source.display()));
    assert!(
        stdout.ends_with("Created deep/n3. To get it on this node, run `eccfg pull`.\n"),
        "{stdout}"
    );
    machine.ok("pull");
    assert_eq!(machine.read("deep/n3/sub/b.conf"), "b\n");
}

#[test]
fn overwriting_a_directory_needs_confirmation_on_a_terminal() {
    let server = Server::start();
    let machine = machine_with_nodes(&server);
    let question = "n2 already exists. Copy n1 over it and delete its extra files? (y/n) ";
    let (code, shown) = machine.interact("clone n1 n2", &[(question, "n")]);
    assert_eq!((code, server.revision("default")), (Some(1), 2), "{shown}");
    for (line, replies) in [
        ("clone n1 n3", &[][..]),
        ("overlay --yes n1 n2", &[]),
        ("clone n1 n2", &[(question, "y")]),
        ("clone n1 n2", &[]),
    ] {
        let (code, shown) = machine.interact(line, replies);
        assert_eq!(code, Some(0), "{shown}");
    }
    assert_eq!(server.revision("default"), 5);
}

#[test]
fn local_changes_are_not_copied() {
    let server = Server::start();
    let machine = machine_with_nodes(&server);
    machine.write("n1/a.conf", "not committed\n");
    machine.ok("clone n1 n3");
    machine.ok("pull");
    assert_eq!(machine.read("n3/a.conf"), "n1\n");
    assert_eq!(machine.ok("status"), "M    n1/a.conf\n");
}

#[test]
fn invalid_paths_are_rejected() {
    let server = Server::start();
    let machine = machine_with_nodes(&server);
    for (line, code, reason) in [
        ("clone nowhere n2", 1, "directory nowhere not found in the latest revision"),
        ("clone n1/a.conf n2", 1, "directory n1/a.conf not found"),
        ("clone n1 n1", 2, "must be different directories in the same repository"),
        ("clone n1 global/n1", 2, "must be different directories in the same repository"),
        ("clone . n2", 2, "is outside the working copy"),
        ("clone n1 n1/below", 2, "n1/below is inside n1"),
        ("clone n1/sub n1", 2, "n1/sub is inside n1"),
        ("clone n1", 2, "required"),
        ("overlay n1 n2/own.conf", 1, ": n2/own.conf is in the way"),
        ("clone n1 ../x", 2, "is outside the working copy"),
    ] {
        let printed = machine.fails(code, line);
        assert!(printed.contains(reason), "{line}: {printed}");
    }
    assert_eq!(server.revision("default"), 2);
}

fn machine_with_nodes(server: &Server) -> Machine {
    let machine = Machine::of(server);
    machine.write("n1/a.conf", "n1\n");
    machine.write("n1/sub/b.conf", "b\n");
    machine.write("n2/a.conf", "n2\n");
    machine.write("n2/own.conf", "n2\n");
    machine.ok("commit --add-all -m Nodes");
    machine
}
