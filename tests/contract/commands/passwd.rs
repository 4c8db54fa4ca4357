//! `eccfg passwd`

use crate::fixture::machine::Machine;
use crate::fixture::{Server, run_with_input, succeeds, text};

#[test]
fn passwd_changes_the_password_of_the_logged_in_account() {
    let server = Server::start();
    let mut machine = Machine::of(&server);
    let weak = run_with_input(&mut machine.eccfg(&["passwd"]), "admin1\n");
    assert!(!weak.status.success() && text(&weak).contains("easy to guess"), "{}", text(&weak));
    machine.ok("subcluster clusters");

    let new = "four words of mine";
    let stdout = succeeds(run_with_input(&mut machine.eccfg(&["passwd"]), format!("{new}\n")));
    assert_eq!(stdout, "Password changed. It will reach the other servers within seconds.\n");
    assert!(!machine.run("subcluster clusters").status.success());
    machine.password = new.into();
    machine.ok("subcluster clusters");
}
