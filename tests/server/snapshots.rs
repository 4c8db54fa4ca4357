//! The help pages of `ecconfigd` and `create_ssl_cert`, and the most common errors of `ecconfigd`.
//!
//! After an intended change, run these tests with `INSTA_UPDATE=always` and review the diff of `snapshots/`.

use std::fmt::Write;
use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use crate::fixture::first_start::without_new_site;
use crate::fixture::{Server, ecconfigd, run_with_input, scratch_dir, succeeds};

const PASSWORD: &str = "four unrelated words here\n";

/// A command's help page, followed by its subcommands' pages.
fn help_pages(command: &clap::Command, path: &[&str]) -> String {
    let words = [path, &["--help"][..]].concat();
    let page = succeeds(ecconfigd().args(&words).env("COLUMNS", "80").output().unwrap());
    let subcommands = command
        .get_subcommands()
        .map(|child| help_pages(child, &[path, &[child.get_name()][..]].concat()));
    format!(
        "$ ecconfigd {}\n{}\n{}",
        words.join(" "),
        trim_lines(&page),
        subcommands.collect::<String>()
    )
}

fn trim_lines(text: &str) -> String {
    text.lines().flat_map(|line| [line.trim_end(), "\n"]).collect()
}

fn run(root: &Path, line: &str, input: &str) -> Output {
    let mut command = ecconfigd();
    run_with_input(command.current_dir(root).arg("--root").arg(root).args(line.split(' ')), input)
}

/// Runs commands that must fail, and returns their errors and exit codes without the root and without timestamps.
fn errors(root: &Path, lines: &[&str], input: &str) -> String {
    let mut text = String::new();
    for line in lines {
        let output = run(root, line, input);
        assert!(!output.status.success(), "{line}: {output:?}");
        writeln!(text, "$ ecconfigd {line}").unwrap();
        for line in String::from_utf8_lossy(&output.stderr).lines() {
            match line.split_once("Z ERROR ") {
                Some((_, message)) => writeln!(text, "[TIME] ERROR {message}").unwrap(),
                None => writeln!(text, "{line}").unwrap(),
            }
        }
        writeln!(text, "exit {}\n", output.status.code().unwrap()).unwrap();
    }
    text.replace(root.to_str().unwrap(), "")
}

#[test]
fn ecconfigd_help() {
    insta::assert_snapshot!(help_pages(&ecconfigd::daemon::command(), &[]));
}

#[test]
fn create_ssl_cert_help() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_create_ssl_cert"));
    let page = succeeds(command.arg("--help").env("COLUMNS", "80").output().unwrap());
    insta::assert_snapshot!(trim_lines(&page));
}

#[test]
fn usage_errors() {
    let root = scratch_dir();
    let lines = [
        "start",
        "--log-level 8",
        "passwd",
        "notify",
        "users set-role admin operator",
        "token --node mta1 --expires 1",
    ];
    insta::assert_snapshot!(errors(root.path(), &lines, ""));
}

#[test]
fn account_errors() {
    let root = scratch_dir();
    let root = root.path();
    let mut text = errors(root, &["passwd admin"], "");
    fs::create_dir_all(root.join("var/ecconfigd")).unwrap();
    succeeds(run(root, "users add admin", PASSWORD));
    let lines = [
        "passwd admni",
        "passwd admin",
        "users add admin",
        "users add a:b",
        "users delete admin",
        "users set-role admin reader",
        "users set-role postmaster administrator",
    ];
    text += &errors(root, &lines, "password1\n");
    insta::assert_snapshot!(text);
}

#[test]
fn backup_and_migration_errors() {
    let root = scratch_dir();
    fs::write(root.path().join("notes.txt"), "not an archive\n".repeat(100)).unwrap();
    let lines = [
        "backup /dev/null",
        "backup backup.tar",
        "verify missing.tar",
        "verify notes.txt",
        "import-svn missing.dump west",
        "import-svn --dry-run notes.txt west",
        "takeover --dry-run",
        "takeover --undo",
    ];
    insta::assert_snapshot!(errors(root.path(), &lines, ""));
}

#[test]
fn server_errors() {
    let empty = scratch_dir();
    let mut server = Server::start();
    let address = server.address.to_string();
    let listen = format!("--listen {address}");
    let ping = format!("ping --listen {address}");
    let mut text = without_new_site(&errors(empty.path(), &["ping", &listen], ""));
    text += &errors(&server.root, &["--listen 127.0.0.1:0", "check west", "notify test chat"], "");
    text = text.replace(&format!("process {}", server.pid()), "process [PID]");
    server.stop();
    text += &errors(&server.root, &[&ping], "");
    insta::assert_snapshot!(text.replace(&address, "[ADDRESS]"));
}
