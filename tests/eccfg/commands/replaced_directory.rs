//! A shell whose current directory is replaced by an update.

use std::process::Command;

use crate::fixture::Server;
use crate::fixture::machine::{ECCFG, Machine};

/// Runs shell commands in a directory of the working copy, with `eccfg` defined as a function.
fn in_directory(machine: &Machine, directory: &str, commands: &str) -> String {
    let define =
        format!("eccfg() {{ '{ECCFG}' --root '{}' \"$@\" 2>&1; }}", machine.root.display());
    let mut shell = Command::new("bash");
    shell.args(["-c", &format!("{define}; {commands}")]).current_dir(machine.conf.join(directory));
    let shell = shell.env("USER", "admin").env("ECCFG_PASSWORD", &machine.password);
    let output =
        shell.env("ECCFG_HEALTH", "false").env("ECCFG_RELOAD", "pwd >&2; false").output().unwrap();
    String::from_utf8(output.stdout).unwrap()
}

fn push_two_files(server: &Server, content: &str) {
    let clone = server.git().clone_of("default");
    clone.write("default/a.conf", content);
    clone.push_file("default/b.conf", content);
}

#[test]
fn commands_warn_and_act_on_the_new_directory() {
    let server = Server::start();
    let machine = Machine::of(&server);
    push_two_files(&server, "1\n");
    let printed = in_directory(&machine, "default", "eccfg pull; ls; eccfg status; eccfg info");
    assert!(printed.contains("is down\n  /\n"), "{printed}");
    assert_eq!(printed.matches("to enter the new directory, run `cd .`\n").count(), 2, "{printed}");
    assert!(!printed.contains("\na.conf\n"), "the shell itself cannot see them: {printed}");
    push_two_files(&server, "2\n");
    let printed = in_directory(
        &machine,
        "default",
        "eccfg pull; eccfg cat a.conf; eccfg diff .; cd .; cat a.conf; eccfg diff",
    );
    assert_eq!(printed.matches("run `cd .`\n").count(), 2, "{printed}");
    assert!(printed.ends_with("\n2\n"), "{printed}");
}

#[test]
fn warning_about_a_deleted_directory_suggests_cd() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("old/a.conf", "1\n");
    let clone = server.git().clone_of("default");
    clone.git(&["rm", "-rq", "old"]);
    clone.push_file("new.conf", "1\n");
    let printed = in_directory(&machine, "old", "eccfg pull; eccfg diff");
    let hint = format!(
        "deleted the current directory\nhint: to return to the working copy, run `cd {}`\n",
        machine.conf.display()
    );
    assert!(printed.ends_with(&hint), "{printed}");
}
