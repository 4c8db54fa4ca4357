//! Account selection and password prompts.

use std::fs;
use std::process::{Command, Stdio};

use ecconfigd_base::layout::Layout;
use ecconfigd_eccfg::password::store_service_password;
use tempfile::TempDir;

use crate::fake_server::{FakeServer, json, response};
use crate::fixture::{fails, respond_to_prompts, succeeds};
use crate::passwords::{installation, last_login};

const ECCFG: &str = env!("CARGO_BIN_EXE_eccfg");
const CREATE: &str = "subcluster create west";
const UNAUTHORIZED: &str = "401 Unauthorized";

/// An eccfg command line with no inherited identity. `settings` are variables or options for env(1).
fn command_line(dir: &TempDir, settings: &str, arguments: &str) -> String {
    let root = dir.path().display();
    format!(
        "env --unset ECCFG_PASSWORD --unset ECCFG_USERNAME XDG_CONFIG_HOME={root}/config {settings} \
         {ECCFG} --root {root} {arguments}"
    )
}

#[track_caller]
fn run_with_prompts(command: &str, replies: &[(&str, &str)]) -> String {
    let (status, screen) = respond_to_prompts(command, replies);
    assert!(status.success(), "{screen}");
    screen
}

#[test]
fn each_command_prompts_with_or_without_no_auth_cache() {
    let fake = FakeServer::responding_with(json("[]"));
    let dir = installation(&fake);
    for (option, password) in [("", "first"), ("", "second"), ("--no-auth-cache", "third")] {
        let editor = command_line(&dir, "USER=editor", &format!("{option} {CREATE}"));
        run_with_prompts(&editor, &[("Password for editor: ", &format!("{password}\n"))]);
        assert_eq!(last_login(&fake).1, password);
    }
}

#[test]
fn account_sources_apply_in_order_and_root_is_prompted() {
    let fake = FakeServer::responding_with(json("[]"));
    let dir = installation(&fake);
    let root = command_line(&dir, "USER=root", CREATE);
    run_with_prompts(&root, &[("Username: ", "editor\n"), ("Password for editor: ", "s3cret\n")]);
    assert_eq!(last_login(&fake).0, "editor");
    fs::create_dir_all(dir.path().join("config/eccfg")).unwrap();
    fs::write(dir.path().join("config/eccfg/account"), "own\n").unwrap();
    run_with_prompts(&root, &[("Password for own: ", "s3cret\n")]);
    let variable = command_line(&dir, "ECCFG_USERNAME=variable", CREATE);
    run_with_prompts(&variable, &[("Password for variable: ", "s3cret\n")]);
    let option = command_line(&dir, "ECCFG_USERNAME=variable", &format!("-u option {CREATE}"));
    run_with_prompts(&option, &[("Password for option: ", "s3cret\n")]);
}

/// Runs eccfg as root, with no terminal and no account given.
fn unattended(dir: &TempDir, arguments: &[&str]) -> Command {
    let mut command = Command::new("setsid");
    command.args(["--wait", ECCFG, "--root"]).arg(dir.path()).args(arguments);
    command.env("USER", "root").env("XDG_CONFIG_HOME", dir.path()).env_remove("ECCFG_PASSWORD");
    command.env_remove("ECCFG_USERNAME").stdin(Stdio::null());
    command
}

#[test]
fn read_only_commands_use_the_nodes_password() {
    let fake = FakeServer::responding_with(json("[]"));
    let dir = installation(&fake);
    let printed = fails(unattended(&dir, &["subcluster", "clusters"]).output().unwrap());
    assert!(printed.contains("add `--username NAME`, or set ECCFG_USERNAME"), "{printed}");
    store_service_password(&Layout::new(dir.path()), "stored").unwrap();
    succeeds(unattended(&dir, &["subcluster", "clusters"]).output().unwrap());
    assert_eq!(last_login(&fake), ("ecuser".to_owned(), "stored".to_owned()));
    fails(unattended(&dir, &["subcluster", "create", "west"]).output().unwrap());
}

#[test]
fn rejected_stored_password_is_reported_with_its_file() {
    let fake = FakeServer::responding_with(response(UNAUTHORIZED, &[], "text/plain", "no"));
    let dir = installation(&fake);
    store_service_password(&Layout::new(dir.path()), "stored").unwrap();
    let printed = fails(unattended(&dir, &["subcluster", "clusters"]).output().unwrap());
    assert!(
        printed.contains(
            ".eccfg/password\nhint: to store the current password, run `eccfg store-password`"
        ),
        "{printed}"
    );
}
