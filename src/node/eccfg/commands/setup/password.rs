//! `eccfg store-password` stores the service account's password, and `eccfg passwd` changes the user's.

use std::io::{IsTerminal, stdin};

use ecconfigd_accounts::{SERVICE, read_new_password};
use ecconfigd_api::output::ChangeFlag;
use ecconfigd_api::{Done, PasswordRequest};
use ecconfigd_base::message::Message;
use ecconfigd_client as client;
use ecconfigd_client::Credentials;
use ecconfigd_worktree::WorkingCopy;
use hyper::Method;

use crate::Error;
use crate::login::LoginAs;
use crate::session::Session;

pub fn store(session: &Session) -> Result<ChangeFlag, Error> {
    let read = if stdin().is_terminal() {
        rpassword::prompt_password(format!("Password for {SERVICE}: "))
    } else {
        let mut line = String::new();
        stdin().read_line(&mut line).map(|_| line.trim_end_matches(['\r', '\n']).to_owned())
    };
    let password = read.map_err(Error::file("standard input".as_ref()))?;
    if password.is_empty() {
        return Err(Error::usage(
            "no password was given",
            ["to read it from a file, run `eccfg store-password < FILE`"],
        ));
    }
    let credentials = Credentials::new(SERVICE, password);
    verify_password(session, &credentials)?;
    session.store_if_service(&credentials).map(ChangeFlag::new)
}

/// Verifies the password now, so that a timer does not fail later. An unreachable server is not an error.
fn verify_password(session: &Session, credentials: &Credentials) -> Result<(), Error> {
    let is_bootstrapped =
        session.paths().is_ok_and(|paths| matches!(WorkingCopy::open(&paths), Ok(Some(_))));
    if !is_bootstrapped {
        return Ok(());
    }
    session.log_in_as(credentials.clone());
    match session.connect_to_any(LoginAs::Service) {
        Err(error @ Error::Remote(client::Error::Authentication(_))) => Err(error),
        _ => Ok(()),
    }
}

pub fn change(session: &Session) -> Result<ChangeFlag, Error> {
    let (mut remote, _) = session.connect_to_any(LoginAs::Password)?;
    let password =
        read_new_password(session.author()).map_err(Error::file("standard input".as_ref()))?;
    let password = password.ok_or_else(|| {
        Error::usage(
            Message::new("the passwords do not match").note("the password was not changed"),
            [],
        )
    })?;
    remote.send::<Done>(Method::PUT, "/password", &PasswordRequest { password })?;
    session.output.info("Password changed. It will reach the other servers within seconds.");
    session.output.note(
        "any API tokens of this account are no longer valid, including those of `eccfg login`",
    );
    if let Some(user) = &session.user
        && user.login.as_ref().is_some_and(|stored| stored.account == session.author())
    {
        session.output.info(format_args!("To log in again, run `eccfg login {}`.", user.server));
    }
    Ok(ChangeFlag::new(true))
}
