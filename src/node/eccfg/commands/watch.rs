//! `eccfg watch`: runs the agent until a signal arrives or a permanent error occurs.

use std::{io, process};

use ecconfigd_agent::{Shutdown, watch};
use ecconfigd_base::message::ToMessage;
use ecconfigd_base::{files, print};

use crate::Error;
use crate::session::Session;

pub fn run(session: &Session) -> Result<(), Error> {
    let shutdown = Shutdown::listen()?;
    exit_on_replacement(session)?;
    Ok(watch(session.agent(), shutdown, &|| Ok(Box::new(Session::new(session.options.clone())?)))?)
}

/// Exits if the directory that holds the working copy is replaced, for example by a late mount. Revisions installed in
/// the old directory would otherwise be missed, because the server does not announce them again.
fn exit_on_replacement(session: &Session) -> Result<(), Error> {
    let directory = session.layout.etc();
    let cause = "moved, unmounted or covered by a mount while eccfg watch was running";
    let error = Error::file(&directory)(io::Error::other(cause));
    let message = error.to_message();
    let code = error.exit_code();
    let exit = move || {
        print::error(message);
        process::exit(code.into());
    };
    match files::on_replacement(directory.clone(), exit) {
        // The node has not been bootstrapped yet.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        watched => watched.map_err(Error::file(&directory)),
    }
}
