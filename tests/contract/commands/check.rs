//! `eccfg check`.

use std::fs;

use crate::fixture::Server;
use crate::fixture::machine::Machine;

/// A stanza without its closing brace.
const UNCLOSED: &str =
    "Relay_Domains = (\n  \"example.com\"\n)\nESMTP_Listener {\n  Enable = true\n";

#[test]
fn check_reports_a_missing_brace() {
    let server = Server::start();
    let machine = Machine::of(&server);
    assert_eq!(
        machine.ok("check"),
        "No configuration files have changed. To check all files, run `eccfg check --all`.\n"
    );
    let main = machine.read("default/ecelerity.conf");
    machine.write("default/ecelerity.conf", format!("include \"listeners.conf\"\n{main}"));
    machine.write("default/listeners.conf", "");
    machine.ok("commit --add-all -m Include");
    machine.write("default/listeners.conf", UNCLOSED);
    let shown = machine.fails(10, "check");
    assert!(shown.contains("error[unclosed-bracket]: "), "{shown}");
    assert!(shown.contains("default/listeners.conf:4:16\n"), "{shown}");
    assert!(shown.contains("\n4 | ESMTP_Listener {\n  |                ^"), "{shown}");
    assert!(shown.contains("\n1 error in 1 file\n"), "{shown}");
    machine.write("default/listeners.conf", format!("{UNCLOSED}}}\n"));
    assert_eq!(machine.ok("check"), "No problems found in 1 changed file.\n");
    assert_eq!(machine.ok("check --quiet"), "");
}

#[test]
fn unchanged_files_are_checked_if_named() {
    let server = Server::start();
    let machine = Machine::of(&server);
    assert_eq!(machine.ok("check default/common.conf"), "No problems found in 1 file.\n");
    assert!(machine.ok("check --all").starts_with("No problems found in "));
    machine.write("default/listeners.conf", UNCLOSED);
    machine.ok("check default/common.conf");
    for line in ["check default", "check --all", "check default/listeners.conf"] {
        assert!(machine.fails(10, line).contains("default/listeners.conf:4:16"), "{line}");
    }
    assert!(
        machine.fails(1, "check default/nowhere.conf").contains("default/nowhere.conf not found")
    );
}

#[test]
fn check_works_in_a_git_clone() {
    let server = Server::start();
    let machine = Machine::new(&server);
    let clone = server.git().clone_of("default");
    clone.write("default/listeners.conf", UNCLOSED);
    let check = |arguments: &[&str]| {
        let mut command = machine.eccfg(arguments);
        let output = command.current_dir(clone.path.join("default")).output().unwrap();
        (output.status.code(), String::from_utf8(output.stdout).unwrap())
    };
    for arguments in [&["check"][..], &["check", "--all"], &["check", "listeners.conf"]] {
        let (code, shown) = check(arguments);
        assert_eq!(code, Some(10), "{shown}");
        assert!(shown.contains(" default/listeners.conf:4:16\n"), "{shown}");
    }
    let no_problems = (Some(0), "No problems found in 1 file.\n".to_owned());
    assert_eq!(check(&["check", "common.conf"]), no_problems);
    std::fs::remove_file(clone.path.join("default/common.conf")).unwrap();
    for (arguments, severity) in [(&["check"][..], "warning"), (&["check", "--all"], "note")] {
        let (_, shown) = check(arguments);
        assert!(shown.contains(&format!("{severity}[missing-include]")), "{shown}");
        assert!(shown.contains("if the file is in `global`"), "{shown}");
    }
    // On a node, an unrelated git repository is ignored.
    machine.bootstrap("");
    assert_eq!(check(&["check"]).0, Some(10));
    clone.git(&["remote", "remove", "origin"]);
    assert_eq!(check(&["check"]).0, Some(0));
    assert_eq!(check(&["check", "--wc", "."]).0, Some(10));
}

#[test]
fn file_outside_the_working_copy_is_checked_in_isolation() {
    let server = Server::start();
    let machine = Machine::new(&server);
    let file = machine.root.with_file_name("new.conf");
    fs::write(&file, UNCLOSED).unwrap();
    let line = format!("check '{}'", file.display());
    assert!(machine.fails(10, &line).contains("new.conf:4:16"));
    machine.bootstrap("");
    assert!(machine.fails(10, &line).contains("new.conf:4:16"));
    fs::write(&file, "Port = 25\n").unwrap();
    assert_eq!(machine.ok(&line), "No problems found in 1 file.\n");
}
