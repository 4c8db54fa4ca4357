//! Account selection and password caching.

use std::fs;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ecconfigd_base::layout::Layout;
use ecconfigd_eccfg::password::store_service_password;
use tempfile::TempDir;

use crate::fake_server::{Fake, answer, json};
use crate::fixture::{fails, respond_to_prompts, succeeds};
use crate::passwords::{asked_as, installation};

const ECCFG: &str = env!("CARGO_BIN_EXE_eccfg");
const CREATE: &str = "subcluster create west";
/// `jane:old`, encoded for HTTP Basic authentication.
const OLD: &str = "amFuZTpvbGQ=";
const REFUSED: &str = "401 Unauthorized";

/// An eccfg command line with no inherited identity. `settings` are variables or options for env(1).
fn typed(dir: &TempDir, settings: &str, arguments: &str) -> String {
    let root = dir.path().display();
    format!(
        "env --unset ECCFG_PASSWORD --unset ECCFG_USERNAME XDG_CONFIG_HOME={root}/config {settings} \
         {ECCFG} --root {root} {arguments}"
    )
}

#[track_caller]
fn answered(command: &str, answers: &[(&str, &str)]) -> String {
    let (status, shown) = respond_to_prompts(command, answers);
    assert!(status.success(), "{shown}");
    shown
}

#[test]
fn password_is_cached_for_later_commands() {
    let fake = Fake::answering(json("[]"));
    let dir = installation(&fake);
    let jane = typed(&dir, "USER=jane", CREATE);
    answered(&jane, &[("Password for jane: ", "s3cret\n")]);
    let shown = answered(&jane, &[]);
    assert!(!shown.contains("Password"), "{shown}");
    assert_eq!(asked_as(&fake).1, "s3cret");
    // Another account gets a prompt, and its password is not cached.
    let joe = typed(&dir, "USER=jane", &format!("--no-auth-cache -u joe {CREATE}"));
    for _ in 0..2 {
        answered(&joe, &[("Password for joe: ", "other\n")]);
    }
    answered(&jane, &[]);
    assert_eq!(asked_as(&fake), ("jane".to_owned(), "s3cret".to_owned()));
}

#[test]
fn rejected_cached_password_prompts_again() {
    let is_rejected = Arc::new(AtomicBool::new(false));
    let rejects = is_rejected.clone();
    let fake = Fake::new(move |_, talk| {
        while let Some(request) = talk.request() {
            let is_old = String::from_utf8_lossy(&request).contains(OLD);
            talk.send(&match is_old && rejects.load(Ordering::Relaxed) {
                true => answer(REFUSED, &[], "text/plain", "no"),
                false => json("[]"),
            });
        }
    });
    let dir = installation(&fake);
    let jane = typed(&dir, "USER=jane", CREATE);
    answered(&jane, &[("Password for jane: ", "old\n")]);
    is_rejected.store(true, Ordering::Relaxed);
    answered(&jane, &[("Password for jane: ", "new\n")]);
    assert_eq!(asked_as(&fake).1, "new");
    let shown = answered(&jane, &[]);
    assert!(!shown.contains("Password"), "{shown}");
}

#[test]
fn account_sources_apply_in_order_and_root_is_prompted() {
    let fake = Fake::answering(json("[]"));
    let dir = installation(&fake);
    let root = typed(&dir, "USER=root", CREATE);
    answered(&root, &[("Username: ", "jane\n"), ("Password for jane: ", "s3cret\n")]);
    answered(&typed(&dir, "USER=joe", CREATE), &[]);
    assert_eq!(asked_as(&fake).0, "jane");
    fs::create_dir_all(dir.path().join("config/eccfg")).unwrap();
    fs::write(dir.path().join("config/eccfg/account"), "own\n").unwrap();
    answered(&root, &[("Password for own: ", "s3cret\n")]);
    let variable = typed(&dir, "ECCFG_USERNAME=variable", CREATE);
    answered(&variable, &[("Password for variable: ", "s3cret\n")]);
    let option = typed(&dir, "ECCFG_USERNAME=variable", &format!("-u option {CREATE}"));
    answered(&option, &[("Password for option: ", "s3cret\n")]);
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
    let fake = Fake::answering(json("[]"));
    let dir = installation(&fake);
    let printed = fails(unattended(&dir, &["subcluster", "clusters"]).output().unwrap());
    assert!(printed.contains("add `--username NAME`, or set ECCFG_USERNAME"), "{printed}");
    store_service_password(&Layout::new(dir.path()), "stored").unwrap();
    succeeds(unattended(&dir, &["subcluster", "clusters"]).output().unwrap());
    assert_eq!(asked_as(&fake), ("ecuser".to_owned(), "stored".to_owned()));
    fails(unattended(&dir, &["subcluster", "create", "west"]).output().unwrap());
}

#[test]
fn rejected_stored_password_is_reported_with_its_file() {
    let fake = Fake::answering(answer(REFUSED, &[], "text/plain", "no"));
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
