//! `eccfg nodes forget`.

use ecconfigd_api::NodeRemoval;
use ecconfigd_client::percent_encode;
use hyper::Method;

use crate::Error;
use crate::login::LoginAs;
use crate::session::Session;

/// Has all servers forget a node.
pub fn forget(session: &Session, node: &str) -> Result<(), Error> {
    let (mut remote, _) = session.connect_to_any(LoginAs::Caller)?;
    let path = format!("/nodes/{}", percent_encode(node));
    let NodeRemoval { known, missed } = remote.call(Method::DELETE, &path)?;
    match known {
        true => session.output.info(format_args!("{node} is forgotten.")),
        false => session.output.info(format_args!("{} has not heard of {node}.", remote.address())),
    }
    match missed.is_empty() {
        true => Ok(()),
        false => Err(Error::refused(
            format!("{} could not be told and may still list {node}", missed.join(", ")),
            ["repeat this when they answer"],
        )),
    }
}
