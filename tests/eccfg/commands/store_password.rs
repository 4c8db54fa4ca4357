//! `eccfg store-password`.

use std::os::unix::fs::PermissionsExt;

use crate::fixture::machine::Machine;
use crate::fixture::{Server, run_with_input, text};

#[test]
fn password_is_read_from_stdin_and_stored_privately() {
    let server = Server::start();
    let machine = Machine::of(&server).without_key();
    machine.store_password(&server);
    let file = machine.etc(".eccfg/password");
    assert_eq!(std::fs::metadata(&file).unwrap().permissions().mode() & 0o077, 0);
    server.git().clone_of("default").push_file("new.conf", "new\n");
    let mut command = machine.eccfg(&["pull", "--auto", "--quiet"]);
    let output = command.env_remove("ECCFG_PASSWORD").env_remove("USER").output().unwrap();
    assert!(output.status.success() && output.stdout.is_empty() && output.stderr.is_empty());
    assert_eq!(machine.read("new.conf"), "new\n");
}

#[test]
fn password_can_be_stored_before_bootstrap() {
    let server = Server::start();
    let machine = Machine::new(&server);
    machine.store_password(&server);
    machine.bootstrap("");
    machine.ok("pull --auto");
}

#[test]
fn password_is_not_echoed_on_a_terminal() {
    let server = Server::start();
    let machine = Machine::of(&server).without_key();
    let password = server.password("ecuser");
    let (code, shown) = machine.interact("store-password", &[("Password for ecuser: ", &password)]);
    assert_eq!(code, Some(0), "{shown}");
    assert!(shown.contains("Password") && !shown.contains(&password), "{shown}");
    machine.ok("pull --auto");
}

#[test]
fn wrong_password_is_not_stored() {
    let server = Server::start();
    let machine = Machine::of(&server).without_key();
    let mut command = machine.eccfg(&["store-password"]);
    let output = run_with_input(&mut command, "wrong\n");
    assert_eq!(output.status.code(), Some(3), "{}", text(&output));
    assert!(machine.fails(3, "pull --auto").contains("eccfg store-password"));
}
