//! What a server says when it does not do what was requested, and which kind of [`Error`] that is.

use std::fmt;

use ecconfigd_api::{ErrorCode, Problem};
use ecconfigd_momentum::Address;
use hyper::StatusCode;

use self::ServerRefusalKind as Kind;
use crate::sanitize::sanitize;
use crate::{ConnectionError, Credentials, Error, PasswordSource};

/// A server's statement that it has not done what was requested.
#[derive(Debug, thiserror::Error)]
pub struct ServerRefusal {
    server: Address,
    kind: ServerRefusalKind,
    /// The server's own sentence, sanitized. May be empty.
    detail: String,
}

/// What was refused, or why.
#[derive(Debug)]
#[expect(missing_docs, reason = "the message in `Display` describes each variant and its fields")]
pub enum ServerRefusalKind {
    /// The detail says all.
    Other,
    Request,
    Commit {
        subcluster: String,
    },
    NoRevision {
        subcluster: String,
    },
    NoCredentials,
    WrongPassword {
        name: String,
        source: PasswordSource,
    },
    UnknownKey,
    ForbiddenToNode,
    Forbidden {
        account: Option<String>,
    },
    TooLarge,
    TooSlow,
    Busy,
    DiskFull,
    Unpack,
    Failed {
        status: Option<u16>,
    },
}

impl ServerRefusalKind {
    /// The refusal of this kind by a server, with the text that it has sent.
    pub fn by(self, server: &Address, detail: impl AsRef<[u8]>) -> Box<ServerRefusal> {
        Box::new(ServerRefusal {
            server: server.clone(),
            kind: self,
            detail: sanitize(detail.as_ref()),
        })
    }

    /// The same where the server itself has failed, so that another one may do better.
    pub fn failure_of(self, server: &Address, detail: impl AsRef<[u8]>) -> Error {
        ConnectionError::Reported(self.by(server, detail)).into()
    }
}

impl fmt::Display for ServerRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { server, kind, detail } = self;
        let because = if detail.is_empty() { String::new() } else { format!(": {detail}") };
        match kind {
            Kind::Other => write!(f, "{server}{because}"),
            Kind::Request => write!(f, "{server} refuses this{because}"),
            Kind::Commit { subcluster } => {
                write!(f, "{server} refuses the commit to {subcluster}{because}")
            }
            Kind::NoRevision { subcluster } => {
                write!(f, "the subcluster {subcluster} has no revision yet at {server}")
            }
            Kind::NoCredentials => write!(f, "{server} wants a name and a password"),
            Kind::WrongPassword { name, source } => write!(
                f,
                "{server} does not accept {}",
                match source {
                    PasswordSource::Stored(path) =>
                        format!("the password of {name} that this node keeps in {}", path.display()),
                    PasswordSource::Token =>
                        "this token: its time is over, or it was used already".to_owned(),
                    PasswordSource::Remembered => format!(
                        "the password of {name} any more that was typed here before. It is forgotten"
                    ),
                    _ =>
                        format!("this password of {name}: either the name or the password is wrong"),
                }
            ),
            Kind::UnknownKey => write!(f, "{server} does not know this node{because}"),
            Kind::ForbiddenToNode => write!(f, "{server} refuses this to this node{because}"),
            Kind::Forbidden { account } => {
                let account = account.as_deref().unwrap_or("nobody without a name");
                write!(f, "{account} may not do this on {server}{because}")
            }
            Kind::TooLarge => write!(f, "{server} does not take so much at once{because}"),
            Kind::TooSlow => write!(
                f,
                "{server} has waited too long for what this machine sends: the network is slow or was interrupted"
            ),
            Kind::Busy => write!(f, "{server} cannot do this at the moment{because}"),
            Kind::DiskFull => {
                write!(f, "the disk of {server} is full, and nothing was changed{because}")
            }
            Kind::Unpack => write!(f, "{server} could not take the commit{because}"),
            Kind::Failed { status: None } => write!(f, "{server} failed{because}"),
            Kind::Failed { status: Some(code) } => {
                write!(f, "{server} failed with status {code}{because}")
            }
        }
    }
}

impl ServerRefusal {
    pub(crate) fn hint(&self) -> Option<String> {
        let hint = match &self.kind {
            Kind::NoCredentials => "give --username and --password",
            Kind::WrongPassword { name, source } => match source {
                PasswordSource::Stored(_) => {
                    "run `eccfg store-password` with the one that is valid now"
                }
                PasswordSource::Token => {
                    &format!("on a server, this makes another one: ecconfigd token --node {name}")
                }
                PasswordSource::Remembered => "run this again to type the new one",
                _ => &format!(
                    "an administrator sets a new one on the server with: ecconfigd passwd {name}"
                ),
            },
            Kind::Forbidden { .. } => "name an administrator's account: eccfg --username NAME …",
            Kind::TooLarge => "commit less at a time",
            Kind::TooSlow => "try again",
            _ => return None,
        };
        Some(hint.to_owned())
    }
}

/// The error for an error response. `credentials` are those that were sent. Most codes need nothing beyond their
/// status, so codes of later versions are handled too.
pub(crate) fn status_error(
    address: &Address,
    credentials: Option<&Credentials>,
    problem: &Problem,
) -> Error {
    let Ok(status) = StatusCode::from_u16(problem.status) else { return not_an_ecconfigd(address) };
    let detail = &problem.detail;
    let has_detail = !sanitize(detail.as_bytes()).is_empty();
    let refusal = |kind: Kind| kind.by(address, detail);
    let of_node = credentials.is_some_and(|it| it.source == PasswordSource::NodeKey);
    match status {
        StatusCode::UNAUTHORIZED if of_node => Error::UnknownNode(refusal(Kind::UnknownKey)),
        StatusCode::UNAUTHORIZED => Error::Authentication(refusal(match credentials.cloned() {
            Some(Credentials { name, source, .. }) => Kind::WrongPassword { name, source },
            None => Kind::NoCredentials,
        })),
        StatusCode::FORBIDDEN if problem.code == ErrorCode::WrongSubcluster => {
            Error::UnknownNode(refusal(Kind::Request))
        }
        StatusCode::FORBIDDEN if of_node => Error::Authentication(refusal(Kind::ForbiddenToNode)),
        StatusCode::FORBIDDEN => {
            let account = credentials.map(|it| it.name.clone());
            Error::Authentication(refusal(Kind::Forbidden { account }))
        }
        StatusCode::NOT_FOUND | StatusCode::GONE if has_detail => {
            Error::NotFound(refusal(Kind::Other))
        }
        StatusCode::CONFLICT => Error::Conflict(refusal(Kind::Request)),
        StatusCode::PAYLOAD_TOO_LARGE => Error::Refused(refusal(Kind::TooLarge)),
        StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE => {
            Kind::Busy.failure_of(address, detail)
        }
        StatusCode::REQUEST_TIMEOUT => Kind::TooSlow.failure_of(address, detail),
        StatusCode::INSUFFICIENT_STORAGE => Kind::DiskFull.failure_of(address, detail),
        _ if status.is_server_error() => {
            Kind::Failed { status: Some(problem.status) }.failure_of(address, detail)
        }
        _ if status.is_client_error() && has_detail => Error::Refused(refusal(Kind::Request)),
        _ => not_an_ecconfigd(address),
    }
}

/// The error for an `ERR` line of git's protocol.
pub(crate) fn git_error(address: &Address, why: &str) -> Error {
    let Problem { code, detail, .. } = Problem::from_git_reason(why);
    match code {
        ErrorCode::SubclusterInConflict => Error::Conflict(Kind::Other.by(address, detail)),
        _ => Error::NotFound(Kind::Other.by(address, detail)),
    }
}

/// The error for a server that answers, but not as an ecconfigd does.
pub(crate) fn not_an_ecconfigd(address: &Address) -> Error {
    ConnectionError::NotEcconfigd(address.clone()).into()
}
