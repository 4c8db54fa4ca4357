//! Damaged working copies, and special files that cannot be configuration.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileTypeExt;
use std::os::unix::net::UnixListener;
use std::path::Path;

use nix::sys::stat::Mode;
use nix::unistd::mkfifo;

use crate::fixture::Server;
use crate::fixture::machine::Machine;

/// A description, a function that damages the `etc` directory, and text expected in the output of pull.
type Damage = (&'static str, fn(&Path), &'static str);

const DAMAGES: [Damage; 6] = [
    (".git is missing", |etc| fs::remove_file(etc.join("conf/.git")).unwrap(), "eccfg bootstrap"),
    (
        ".git points elsewhere",
        |etc| fs::write(etc.join("conf/.git"), "gitdir: /nowhere\n").unwrap(),
        "to move its repository aside, run `mv ",
    ),
    (
        "all repositories are missing",
        |etc| fs::remove_dir_all(etc.join(".eccfg/conf")).unwrap(),
        "eccfg bootstrap",
    ),
    (
        "one repository is missing",
        |etc| fs::remove_dir_all(etc.join(".eccfg/conf/subcluster.git")).unwrap(),
        "eccfg bootstrap",
    ),
    (
        "the worktree metadata is missing",
        |etc| {
            for generation in ["a", "b"] {
                let record = etc.join(".eccfg/conf/subcluster.git/worktrees").join(generation);
                let _ = fs::remove_dir_all(record);
            }
        },
        "eccfg bootstrap",
    ),
    (
        "the trusted keys are garbage",
        |etc| fs::write(etc.join(".eccfg/trust"), "garbage\n").unwrap(),
        "eccfg trust",
    ),
];

#[test]
fn damage_is_reported_with_a_hint_and_nothing_is_changed() {
    let server = Server::start();
    for (description, damage, step) in DAMAGES {
        let machine = Machine::of(&server);
        machine.write("default/common.conf", "mine\n");
        let before = machine.files();
        damage(&machine.etc(""));
        let output = machine.run("pull");
        let printed = crate::fixture::fails(output);
        assert!(printed.contains(step), "{description}: {printed}");
        assert!(!printed.contains("panicked"), "{description}: {printed}");
        assert_eq!(machine.files(), before, "{description}");
        assert_eq!(machine.read("default/common.conf"), "mine\n", "{description}");
    }
}

#[test]
fn corrupt_index_is_rebuilt() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("default/common.conf", "mine\n");
    for generation in ["a", "b"] {
        let index =
            machine.etc(".eccfg/conf/subcluster.git/worktrees").join(generation).join("index");
        if index.exists() {
            fs::write(index, "garbage").unwrap();
        }
    }
    assert!(machine.ok("status").contains("M    default/common.conf"));
    server.git().clone_of("default").push_file("new.conf", "new\n");
    machine.ok("pull");
    assert_eq!(machine.ok("status"), "M    default/common.conf\n");
}

#[test]
fn working_copy_without_a_git_file_can_be_bootstrapped_in_place() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("own.txt", "not under version control\n");
    fs::remove_file(machine.conf.join(".git")).unwrap();
    machine.bootstrap("");
    assert_eq!(machine.ok("status"), "?    own.txt\n");
    assert_eq!(machine.git(".", &["diff", "HEAD"]), "");
}

#[test]
fn pipes_and_sockets_survive_and_are_never_read() {
    let server = Server::start();
    let machine = Machine::of(&server);
    mkfifo(&machine.conf.join("pipe"), Mode::S_IRWXU).unwrap();
    let _socket = UnixListener::bind(machine.conf.join("socket")).unwrap();
    assert_eq!(machine.ok("status"), "");
    machine.commit_file("new.conf", "new\n");
    server.git().clone_of("default").push_file("other.conf", "other\n");
    machine.ok("pull");
    let kind = |name| machine.conf.join(name).symlink_metadata().unwrap().file_type();
    assert!(kind("pipe").is_fifo() && kind("socket").is_socket());
    server.git().clone_of("default").push_file("pipe", "a file\n");
    assert!(machine.fails(1, "pull").contains("cannot update pipe: it is not a regular file"));
    assert!(kind("pipe").is_fifo());
}

#[test]
fn non_utf8_name_is_kept_locally_but_cannot_be_committed() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let name = machine.conf.join(OsStr::from_bytes(b"caf\xe9.conf"));
    fs::write(&name, "latin 1\n").unwrap();
    assert!(machine.ok("status").starts_with("?    caf"));
    let printed = machine.fails(1, "commit --add-all -m Why");
    assert!(printed.contains(r#""caf\xe9.conf" is not valid UTF-8"#), "{printed}");
    server.git().clone_of("default").push_file("new.conf", "new\n");
    machine.ok("pull");
    assert_eq!(fs::read(&name).unwrap(), b"latin 1\n");
}
