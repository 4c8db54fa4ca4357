//! `eccfg passwd`: changes the password of the account that asks.

use ecconfigd_accounts::read_new_password;
use hyper::Method;
use serde_json::json;

use crate::credentials::PasswordSource;
use crate::login::LoginAs;
use crate::session::Session;
use crate::{Credentials, Error};

pub fn run(session: &Session) -> Result<(), Error> {
    let (mut remote, _) = session.connect_to_any(LoginAs::Caller)?;
    let password =
        read_new_password(session.author()).map_err(Error::file("the standard input".as_ref()))?;
    let password = password
        .ok_or_else(|| Error::Usage("the two passwords differ: nothing was changed".into()))?;
    remote.call(Method::PUT, "/password", Some(&json!({ "password": password })))?;
    let login = Credentials::new(session.author(), password).from(PasswordSource::Typed);
    session.caller().remember(&login);
    session.output.info(
        "Your password has been changed. The other servers of the cluster have it within seconds.",
    );
    Ok(())
}
