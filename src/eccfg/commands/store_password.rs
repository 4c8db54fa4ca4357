//! `eccfg store-password`: stores the password of the service account, if the server accepts it.

use std::io::{IsTerminal, stdin};

use ecconfigd_accounts::SERVICE;

use crate::login::LoginAs;
use crate::session::Session;
use crate::working_copy::WorkingCopy;
use crate::{Credentials, Error, remote};

pub fn run(session: &Session) -> Result<(), Error> {
    let read = if stdin().is_terminal() {
        rpassword::prompt_password(format!("Password of {SERVICE}: "))
    } else {
        let mut line = String::new();
        stdin().read_line(&mut line).map(|_| line.trim_end_matches(['\r', '\n']).to_owned())
    };
    let password = read.map_err(Error::file("the standard input".as_ref()))?;
    let credentials = Credentials::new(SERVICE, password);
    refuse_wrong_password(session, &credentials)?;
    session.store_if_service(&credentials).map(drop)
}

/// Asks the server, as a timer would fail at night otherwise. A server that cannot be asked is no obstacle.
fn refuse_wrong_password(session: &Session, credentials: &Credentials) -> Result<(), Error> {
    let is_bootstrapped =
        session.paths().is_ok_and(|paths| matches!(WorkingCopy::open(&paths), Ok(Some(_))));
    if !is_bootstrapped {
        return Ok(());
    }
    session.log_in_as(credentials.clone());
    match session.connect_to_any(LoginAs::Service) {
        Err(error @ Error::Remote(remote::Error::Authentication(_))) => Err(error),
        _ => Ok(()),
    }
}
