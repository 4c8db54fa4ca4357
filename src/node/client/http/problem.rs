//! Maps a server's error responses to [`Error`].

use std::fmt;

use ecconfigd_api::{ErrorCode, Problem};
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_momentum::Address;
use hyper::StatusCode;

use self::ServerRejectionKind as Kind;
use crate::limits::MAX_HINTS;
use crate::sanitize::sanitize;
use crate::{ConnectionError, Credentials, Error, PasswordSource};

/// Maximum number of lines of a server's message that are shown.
const MAX_LINES: usize = 30;

/// An error reported by a server. `Display` is a single line without hints.
#[derive(Debug, thiserror::Error)]
pub struct ServerRejection {
    server: Address,
    kind: ServerRejectionKind,
    /// The code in an HTTP error response.
    pub(crate) code: ErrorCode,
    /// The server's message, sanitized. May be empty.
    pub(crate) detail: String,
    /// The same with its details and notes on lines of their own, if the server has sent that.
    text: Option<String>,
    /// The server's hints, sanitized and without labels.
    hints: Vec<String>,
}

/// What was rejected, or why.
#[derive(Debug)]
#[expect(missing_docs, reason = "the message in `Display` describes each variant and its fields")]
pub enum ServerRejectionKind {
    /// The server's message is self-explanatory.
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

impl ServerRejectionKind {
    /// Builds a rejection of this kind with the server's message.
    pub fn rejection(self, server: &Address, detail: impl AsRef<[u8]>) -> Box<ServerRejection> {
        Box::new(ServerRejection {
            server: server.clone(),
            kind: self,
            code: ErrorCode::Unknown,
            detail: sanitize(without_label(detail.as_ref(), "error:")),
            text: None,
            hints: Vec::new(),
        })
    }

    /// Like [`Self::rejection`], for a failure of the server itself, where another server may succeed.
    pub fn server_error(self, server: &Address, detail: impl AsRef<[u8]>) -> Error {
        ConnectionError::Reported(self.rejection(server, detail)).into()
    }
}

impl fmt::Display for ServerRejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { server, kind, detail, .. } = self;
        let cause = if detail.is_empty() { String::new() } else { format!(": {detail}") };
        match kind {
            Kind::Other => write!(f, "{server}{cause}"),
            Kind::Request => write!(f, "{server} rejected the request{cause}"),
            Kind::Commit { subcluster } => {
                write!(f, "{server} rejected the commit to {subcluster}{cause}")
            }
            Kind::NoRevision { subcluster } => {
                write!(f, "subcluster \"{subcluster}\" has no revisions on {server} yet")
            }
            Kind::NoCredentials => write!(f, "{server} requires a username and password"),
            Kind::WrongPassword { name, source } => {
                write!(f, "authentication failed on {server}: ")?;
                match source {
                    PasswordSource::Stored(path) => {
                        write!(f, "wrong password for {name} in {}", path.display())
                    }
                    PasswordSource::Token => {
                        write!(f, "the token is invalid, expired, revoked or already used")
                    }
                    PasswordSource::ApiToken { login: Some(_) } => {
                        write!(f, "the login of {name} has expired or was revoked")
                    }
                    PasswordSource::ApiToken { login: None } => {
                        write!(f, "the token in ECCFG_TOKEN is invalid, expired or revoked")
                    }
                    _ => write!(f, "wrong username or password for {name}"),
                }
            }
            Kind::UnknownKey => write!(f, "{server} does not recognize this node{cause}"),
            Kind::ForbiddenToNode => {
                write!(f, "permission denied for this node on {server}{cause}")
            }
            Kind::Forbidden { account } => {
                let account = account.as_deref().unwrap_or("anonymous users");
                write!(f, "permission denied for {account} on {server}{cause}")
            }
            Kind::TooLarge => write!(f, "the request is too large for {server}{cause}"),
            Kind::TooSlow => {
                write!(
                    f,
                    "{server} timed out waiting for the request: the network is slow or was interrupted"
                )
            }
            Kind::Busy => write!(f, "{server} is unavailable{cause}"),
            Kind::DiskFull => {
                write!(f, "{server} cannot write to its disk, so nothing was changed{cause}")
            }
            Kind::Unpack => write!(f, "{server} could not store the commit{cause}"),
            Kind::Failed { status: None } => write!(f, "server error on {server}{cause}"),
            Kind::Failed { status: Some(code) } => {
                write!(f, "server error on {server} (HTTP {code}){cause}")
            }
        }
    }
}

impl ToMessage for ServerRejection {
    fn to_message(&self) -> Message {
        let message =
            self.text.as_deref().map_or_else(|| Message::new(self.to_string()), Message::decode);
        message.hints(self.advice())
    }
}

impl ServerRejection {
    /// Attaches the server's hints. They are untrusted, so their number and length are limited.
    pub(crate) fn with_server_hints(mut self: Box<Self>, hints: &[String]) -> Box<Self> {
        let hints = hints.iter().map(|hint| sanitize(without_label(hint.as_bytes(), "hint:")));
        self.hints = hints.filter(|hint| !hint.is_empty()).take(MAX_HINTS).collect();
        self
    }

    /// The server's hints, or the client's own if it sent none. Only the client knows where a password came from, so
    /// its own hints always win for a failed login.
    fn advice(&self) -> Vec<String> {
        let host = &self.server.host;
        let hint = match &self.kind {
            Kind::NoRevision { .. } => {
                "to push its first revisions from a git clone, run `git push origin HEAD:refs/heads/boot`"
                    .to_owned()
            }
            Kind::NoCredentials => "to log in, add `--username NAME`".to_owned(),
            Kind::WrongPassword { name, source } => match source {
                PasswordSource::Stored(_) => {
                    "to store the current password, run `eccfg store-password`".to_owned()
                }
                // Without --subcluster, the printed command would set up a new node in `default`.
                PasswordSource::Token => format!(
                    "to create a new token, run `ecconfigd token --node {name} --subcluster NAME` on {host}"
                ),
                PasswordSource::ApiToken { login: Some(server) } => {
                    format!("to log in again, run `eccfg login {server}`")
                }
                PasswordSource::ApiToken { login: None } => {
                    "to create a new one, run `eccfg token create NAME`".to_owned()
                }
                _ => {
                    return vec![
                        "to log in as another user, add `--username NAME`".to_owned(),
                        format!("to reset the password, run `ecconfigd passwd {name}` on {host}"),
                    ];
                }
            },
            _ if !self.hints.is_empty() => return self.hints.clone(),
            Kind::UnknownKey => "to register this node again, run `eccfg register`".to_owned(),
            Kind::Forbidden { .. } | Kind::ForbiddenToNode => {
                "to log in as an administrator, add `--username NAME`".to_owned()
            }
            Kind::TooLarge => "to commit fewer files at a time, run `eccfg commit FILE`".to_owned(),
            Kind::DiskFull | Kind::Unpack | Kind::Failed { .. } => {
                format!("to see the server's log, run `journalctl -u ecconfigd` on {host}")
            }
            _ => return Vec::new(),
        };
        vec![hint]
    }
}

/// Removes a leading label, which the renderer would otherwise print twice.
fn without_label<'a>(text: &'a [u8], label: &str) -> &'a [u8] {
    text.trim_ascii_start().strip_prefix(label.as_bytes()).unwrap_or(text)
}

/// Classifies an error response. `credentials` are the ones that were sent. The HTTP status is enough for most error
/// codes, so codes added in later versions are handled too.
pub(crate) fn status_error(
    address: &Address,
    credentials: Option<&Credentials>,
    problem: &Problem,
) -> Error {
    let Ok(status) = StatusCode::from_u16(problem.status) else { return not_an_ecconfigd(address) };
    let detail = &problem.detail;
    let has_detail = !sanitize(detail.as_bytes()).is_empty();
    let rejection = |kind: Kind| {
        let mut rejection = kind.rejection(address, detail).with_server_hints(&problem.hints);
        rejection.code = problem.code;
        rejection.text = problem.text.as_ref().map(|text| {
            Vec::from_iter(text.lines().take(MAX_LINES).map(|line| sanitize(line.as_bytes())))
                .join("\n")
        });
        rejection
    };
    let failure = |kind: Kind| Error::from(ConnectionError::Reported(rejection(kind)));
    let is_node = credentials.is_some_and(|sent| sent.source == PasswordSource::NodeKey);
    match status {
        StatusCode::UNAUTHORIZED if is_node => Error::UnknownNode(rejection(Kind::UnknownKey)),
        StatusCode::UNAUTHORIZED => Error::Authentication(rejection(match credentials.cloned() {
            Some(Credentials { name, source, .. }) => Kind::WrongPassword { name, source },
            None => Kind::NoCredentials,
        })),
        StatusCode::FORBIDDEN if problem.code == ErrorCode::WrongSubcluster => {
            Error::UnknownNode(rejection(Kind::Request))
        }
        StatusCode::FORBIDDEN if is_node => Error::Authentication(rejection(Kind::ForbiddenToNode)),
        StatusCode::FORBIDDEN => {
            let account = credentials.map(|sent| sent.name.clone());
            Error::Authentication(rejection(Kind::Forbidden { account }))
        }
        StatusCode::NOT_FOUND | StatusCode::GONE if has_detail => {
            Error::NotFound(rejection(Kind::Other))
        }
        StatusCode::CONFLICT => Error::Conflict(rejection(Kind::Request)),
        StatusCode::PAYLOAD_TOO_LARGE => Error::Rejected(rejection(Kind::TooLarge)),
        StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE => failure(Kind::Busy),
        StatusCode::REQUEST_TIMEOUT => failure(Kind::TooSlow),
        StatusCode::INSUFFICIENT_STORAGE => failure(Kind::DiskFull),
        _ if status.is_server_error() => failure(Kind::Failed { status: Some(problem.status) }),
        _ if status.is_client_error() && has_detail => Error::Rejected(rejection(Kind::Request)),
        _ => not_an_ecconfigd(address),
    }
}

/// Classifies an `ERR` line in git's protocol.
pub(crate) fn git_error(address: &Address, reason: &str) -> Error {
    let Problem { code, detail, hints, .. } = Problem::from_git_reason(reason);
    let rejection = Kind::Other.rejection(address, detail).with_server_hints(&hints);
    match code {
        ErrorCode::SubclusterInConflict => Error::Conflict(rejection),
        _ => Error::NotFound(rejection),
    }
}

/// The error for a response that ecconfigd would not send.
pub(crate) fn not_an_ecconfigd(address: &Address) -> Error {
    ConnectionError::NotEcconfigd(address.clone()).into()
}
