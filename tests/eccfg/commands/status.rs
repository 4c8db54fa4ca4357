//! `eccfg status`.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn paths_resolve_against_the_working_copy_from_any_directory() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("default/common.conf", "changed\n");
    let changed = "M    default/common.conf\n";
    for (typed, here) in [
        ("default/common.conf", "/"),
        ("./default/../default/common.conf", "/"),
        ("common.conf", machine.conf.join("default").to_str().unwrap()),
        ("default", machine.conf.to_str().unwrap()),
        (machine.conf.join("default").to_str().unwrap(), "/"),
    ] {
        let output = machine.eccfg(&["status", typed]).current_dir(here).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stdout), changed, "{typed} in {here}");
    }
    for outside in ["/etc/passwd", "../cluster.boot", "default/../../x", ".git/HEAD", "global/.git"]
    {
        let printed = machine.fails(2, &format!("status {outside}"));
        assert!(printed.contains("is outside the working copy"), "{printed}");
    }
}

#[test]
fn nonexistent_path_is_an_error() {
    let server = Server::start();
    let machine = Machine::of(&server);
    for command in ["status", "diff", "revert", "resolve"] {
        let printed = machine.fails(1, &format!("{command} default/comon.conf"));
        assert!(printed.contains("default/comon.conf not found"), "{printed}");
    }
}

#[test]
fn file_rewritten_with_the_same_contents_is_unchanged() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let content = machine.read("default/common.conf");
    machine.write("default/common.conf", "other\n");
    machine.write("default/common.conf", content);
    machine.assert_clean();
}

#[test]
fn change_with_the_same_size_and_timestamp_is_detected() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("x.conf", "aaaa\n");
    machine.write("x.conf", "bbbb\n");
    assert_eq!(machine.ok("status"), "M    x.conf\n");
    server.git().clone_of("default").push_file("other.conf", "new\n");
    machine.ok("pull");
    machine.write("x.conf", "cccc\n");
    assert_eq!(machine.ok("status"), "M    x.conf\n");
}

#[test]
fn control_characters_in_names_do_not_reach_the_terminal() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("bad\u{1b}[2J\nname", "x\n");
    assert_eq!(machine.ok("status"), "?    bad\u{fffd}[2J\u{fffd}name\n");
}
