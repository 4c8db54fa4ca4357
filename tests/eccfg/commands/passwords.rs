//! How eccfg selects the account and obtains its password.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use crate::fixture::machine::{ECCFG, Machine};
use crate::fixture::{Server, text};

#[test]
fn password_is_prompted_for_once_and_not_echoed() {
    let server = Server::start_without_validation();
    let mut machine = Machine::of(&server).without_key();
    let password = std::mem::take(&mut machine.password);
    machine.write("default/common.conf", "changed\n");
    let replies = [("Password for admin: ", &*password)];
    let (code, shown) = machine.interact("commit -m Why", &replies);
    assert_eq!(code, Some(0), "{shown}");
    assert!(shown.contains("Committed revision 2.\n") && !shown.contains(&password), "{shown}");
    let (code, shown) = machine.interact("pull", &[("Password for admin: ", "wrong")]);
    assert_eq!(code, Some(3), "{shown}");
}

#[test]
fn missing_password_without_a_terminal_suggests_alternatives() {
    let server = Server::start();
    let machine = Machine::of(&server).without_key();
    // A new session has no terminal.
    let mut command = Command::new("setsid");
    command.arg("--wait").arg(ECCFG).arg("--root").arg(&machine.root).arg("pull");
    let output = command.env("USER", "admin").env_remove("ECCFG_PASSWORD").output().unwrap();
    assert_eq!(output.status.code(), Some(3));
    let printed = text(&output);
    assert!(printed.contains("ECCFG_PASSWORD") && printed.contains("--password-file"), "{printed}");
}

#[test]
fn password_can_be_read_from_a_file() {
    let server = Server::start();
    let mut machine = Machine::of(&server);
    let file = machine.root.join("password");
    fs::write(&file, format!("{}\nmore\n", std::mem::take(&mut machine.password))).unwrap();
    fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
    machine.ok(&format!("pull --password-file {}", file.display()));
    fs::set_permissions(&file, fs::Permissions::from_mode(0o644)).unwrap();
    let line = format!("pull --password-file {}", file.display());
    let printed = machine.warns(&line);
    assert!(printed.starts_with("warning: password file "), "{printed}");
    assert_eq!(machine.ok(&format!("{line} --quiet")), "");
}
