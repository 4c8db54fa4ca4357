//! Puts the errors that a server reports into sentences for the person at the terminal.

use ecconfigd_api::{ErrorCode, Problem};
use ecconfigd_momentum::Address;
use hyper::StatusCode;

use crate::credentials::PasswordSource;
use crate::sanitize::sanitize;
use crate::{Credentials, Error};

/// The error for an error response. `credentials` are those that were sent. Most codes need nothing beyond their
/// status, so codes of later versions are handled too.
pub(crate) fn status_error(
    address: &Address,
    credentials: Option<&Credentials>,
    problem: &Problem,
) -> Error {
    let Ok(status) = StatusCode::from_u16(problem.status) else { return not_an_ecconfigd(address) };
    let message = &*sanitize(problem.detail.as_bytes());
    let because = match message {
        "" => String::new(),
        message => format!(": {message}"),
    };
    let code = status.as_u16();
    let of_node = credentials.is_some_and(|it| it.source == PasswordSource::NodeKey);
    match status {
        StatusCode::UNAUTHORIZED if of_node => {
            Error::UnknownNode(format!("{address} does not know this node{because}"))
        }
        StatusCode::UNAUTHORIZED => Error::Authentication(unauthorized(address, credentials)),
        StatusCode::FORBIDDEN if problem.code == ErrorCode::WrongSubcluster => {
            Error::UnknownNode(format!("{address} refuses this{because}"))
        }
        StatusCode::FORBIDDEN if of_node => {
            Error::Authentication(format!("{address} refuses this to this node{because}"))
        }
        StatusCode::FORBIDDEN => Error::Authentication(format!(
            "{} may not do this on {address}{because}; name an administrator's account: eccfg --username NAME …",
            credentials.map_or("nobody without a name", |credentials| &credentials.name),
        )),
        StatusCode::NOT_FOUND | StatusCode::GONE => match message {
            "" => not_an_ecconfigd(address),
            message => Error::NotFound(format!("{address}: {message}")),
        },
        StatusCode::CONFLICT => Error::Conflict(format!("{address} refuses this{because}")),
        StatusCode::PAYLOAD_TOO_LARGE => Error::Refused(format!(
            "{address} does not take so much at once{because}; commit less at a time"
        )),
        StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE => {
            Error::Connection(format!("{address} cannot do this at the moment{because}"))
        }
        StatusCode::REQUEST_TIMEOUT => Error::Connection(format!(
            "{address} has waited too long for what this machine sends: the network is slow or was interrupted; try again"
        )),
        StatusCode::INSUFFICIENT_STORAGE => Error::Connection(format!(
            "the disk of {address} is full, and nothing was changed{because}"
        )),
        _ if status.is_server_error() => {
            Error::Connection(format!("{address} failed with status {code}{because}"))
        }
        _ if status.is_client_error() && !message.is_empty() => {
            Error::Refused(format!("{address} refuses this{because}"))
        }
        _ => not_an_ecconfigd(address),
    }
}

fn unauthorized(address: &Address, credentials: Option<&Credentials>) -> String {
    let Some(Credentials { name, source, .. }) = credentials else {
        return format!("{address} wants a name and a password: give --username and --password");
    };
    match source {
        PasswordSource::Stored(path) => format!(
            "{address} does not accept the password of {name} that this node keeps in {}: run `eccfg store-password` with the one that is valid now",
            path.display()
        ),
        PasswordSource::Token => format!(
            "{address} does not accept this token: its time is over, or it was used already; on a server, this makes another one: ecconfigd token --node {name}"
        ),
        PasswordSource::Remembered => format!(
            "{address} does not accept the password of {name} any more that was typed here before. It is forgotten: run this again to type the new one"
        ),
        PasswordSource::Given | PasswordSource::Typed | PasswordSource::NodeKey => format!(
            "{address} does not accept this password of {name}: either the name or the password is wrong; an administrator sets a new one on the server with: ecconfigd passwd {name}"
        ),
    }
}

/// The error for an `ERR` line of git's protocol.
pub(crate) fn git_error(address: &Address, why: &str) -> Error {
    let Problem { code, detail, .. } = Problem::from_git_reason(why);
    let text = format!("{address}: {}", sanitize(detail.as_bytes()));
    match code {
        ErrorCode::SubclusterInConflict => Error::Conflict(text),
        _ => Error::NotFound(text),
    }
}

/// The error for a server that answers, but not as an ecconfigd does.
pub(crate) fn not_an_ecconfigd(address: &Address) -> Error {
    Error::Connection(format!(
        "what answers on {address} is no ecconfigd, or none of this version: check host and port"
    ))
}
