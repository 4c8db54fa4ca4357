//! Client errors. The variant of [`Error`] determines the exit code and whether another server is tried.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use ecconfigd_api::ErrorCode;
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::system_error::explain;
use ecconfigd_momentum::Address;

use crate::limits::{CONNECT_TIMEOUT, HANDSHAKE_TIMEOUT, IDLE_TIMEOUT, RESOLVE_TIMEOUT};
use crate::{ServerRejection, TrustError};

/// A failed request. `Display` may span several lines, and omits the hints.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.to_cause().text())]
pub enum Error {
    /// The credentials are wrong, or the user lacks permission.
    Authentication(Box<ServerRejection>),
    /// The server does not accept this node's key, at least not for this subcluster. Another server might.
    UnknownNode(Box<ServerRejection>),
    /// The server rejected the request.
    Rejected(Box<ServerRejection>),
    /// The commit changes files that require another administrator's approval.
    NeedsApproval(Box<ServerRejection>),
    /// The subcluster or the requested resource does not exist.
    NotFound(Box<ServerRejection>),
    /// The subcluster is in CONFLICT, or the request conflicts with the server's state.
    Conflict(Box<ServerRejection>),
    /// The push was rejected because the branch has moved.
    Stale {
        /// The subcluster that the branch belongs to.
        subcluster: String,
        /// Whether a response was lost, so that the branch may have moved on from the pushed commit.
        may_be_applied: bool,
    },
    /// The server is unreachable, closed the connection early, or reported an internal error.
    Connection(Box<ConnectionError>),
    /// The server's certificate is not trusted.
    Certificate(Box<TrustError>),
    /// A local failure, in the file system or the working copy's repository.
    Local(#[from] LocalError),
}

impl ToMessage for Error {
    fn to_message(&self) -> Message {
        match self {
            Self::Authentication(rejection) => rejection.to_message(),
            Self::UnknownNode(rejection) => rejection.to_message(),
            Self::Rejected(rejection) => rejection.to_message(),
            Self::NeedsApproval(rejection) => rejection.to_message(),
            Self::NotFound(rejection) => rejection.to_message(),
            Self::Conflict(rejection) => rejection.to_message(),
            Self::Stale { subcluster, .. } => {
                Message::new(format!("subcluster \"{subcluster}\" has newer changes on the server"))
                    .hint("to merge them, run `eccfg pull`, then try again")
            }
            Self::Connection(error) => error.to_message(),
            Self::Certificate(error) => error.to_message(),
            Self::Local(error) => error.to_message(),
        }
    }
}

/// Why no usable response was received.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message describes each variant and its fields")]
#[error("{}", self.to_cause().text())]
pub enum ConnectionError {
    NoServer,
    NoneReachable(Vec<Error>),
    AllFailed(Vec<Error>),
    NoAddress(String),
    Unresolved(String, #[source] io::Error),
    ResolveTimeout(String),
    ConnectTimeout(Address),
    NotListening(Address),
    Reset(Address),
    Network(Address, #[source] io::Error),
    HandshakeTimeout(Address),
    ClosedInHandshake(Address),
    NotTls(Address),
    Tls(Address, #[source] rustls::Error),
    NoCertificate(Address),
    ClosedAfterHandshake(Address),
    NotHttp(Address),
    NotEcconfigd(Address),
    Standalone(Address),
    ResponseTimeout {
        server: Address,
        timeout: Duration,
    },
    Closed(Address),
    Stalled(Address),
    Truncated(Address),
    CorruptPack {
        server: Address,
        subcluster: String,
        reason: String,
    },
    OutcomeUnknown(Address),
    /// A change other than a commit was sent, and this failure has prevented its response.
    Unconfirmed(Error),
    /// The server reported an internal failure.
    Reported(Box<ServerRejection>),
}

impl ToMessage for ConnectionError {
    fn to_message(&self) -> Message {
        match self {
            Self::NoServer => {
                Message::new("no configuration server is set: check repo= in cluster.boot")
            }
            Self::Standalone(server) => Message::new(format!(
                "{server} is standalone, but this node knows it as a member of a cluster"
            ))
            .hint("if it runs on an old disk or backup, run `eccfg join HOST` on it")
            .hint(format!("if it has replaced the cluster, run `eccfg relocate {server}` here")),
            Self::NoneReachable(errors) => {
                on_every_server("cannot connect to any configuration server", errors)
            }
            Self::AllFailed(errors) => {
                on_every_server("the request failed on every configuration server", errors)
            }
            Self::NoAddress(host) => {
                Message::new(format!("cannot resolve host {host}: no addresses found"))
                    .hint(check_name(host))
            }
            Self::Unresolved(host, source) => Message::new(format!("cannot resolve host {host}"))
                .because(source)
                .hint(check_name(host)),
            Self::ResolveTimeout(host) => Message::new(format!(
                "cannot resolve host {host}: timed out after {} seconds",
                RESOLVE_TIMEOUT.as_secs()
            ))
            .hint(check_name(host)),
            Self::ConnectTimeout(server) => Message::new(format!(
                "cannot connect to {server}: timed out after {} seconds",
                CONNECT_TIMEOUT.as_secs()
            ))
            .hint(check_network(server)),
            Self::NotListening(server) => {
                Message::new(format!("cannot connect to {server}: connection refused"))
                    .hint(check_service(server))
            }
            Self::Reset(server) => {
                Message::new(format!("cannot connect to {server}: connection reset"))
                    .hint(check_service(server))
            }
            Self::Network(server, source) => Message::new(format!("cannot connect to {server}"))
                .because(source)
                .hint(check_network(server)),
            Self::HandshakeTimeout(server) => Message::new(format!(
                "TLS handshake with {server} timed out after {} seconds",
                HANDSHAKE_TIMEOUT.as_secs()
            ))
            .note("the server is overloaded, or another service is using this port")
            .hint(check_service(server)),
            Self::ClosedInHandshake(server) => {
                Message::new(format!("{server} closed the connection during the TLS handshake"))
                    .note("the server is restarting, or another service is using this port")
                    .hint(check_service(server))
            }
            Self::NotTls(server) => {
                Message::new(format!("{server} is not an ecconfigd server: it does not speak TLS"))
                    .note("check the host name and port")
            }
            Self::Tls(server, error) => {
                Message::new(format!("TLS handshake with {server} failed: {error}"))
            }
            Self::NoCertificate(server) => {
                Message::new(format!("{server} did not present a certificate"))
            }
            Self::ClosedAfterHandshake(server) => Message::new(format!(
                "{server} closed the connection right after the TLS handshake"
            ))
            .hint(try_again(server)),
            Self::NotHttp(server) => {
                Message::new(format!("{server} is not an ecconfigd server: it does not speak HTTP"))
                    .note("check the host name and port")
            }
            Self::NotEcconfigd(server) => Message::new(format!(
                "{server} is not an ecconfigd server, or runs an incompatible version"
            ))
            .note("check the host name and port"),
            Self::ResponseTimeout { server, timeout } => Message::new(format!(
                "{server} did not respond within {} seconds",
                timeout.as_secs()
            ))
            .hint(try_again(server)),
            Self::Closed(server) => {
                Message::new(format!("lost the connection to {server} before it responded"))
                    .hint(try_again(server))
            }
            Self::Stalled(server) => Message::new(format!(
                "the response from {server} stalled for {} seconds",
                IDLE_TIMEOUT.as_secs()
            ))
            .hint(try_again(server)),
            Self::Truncated(server) => {
                Message::new(format!("lost the connection to {server} while reading the response"))
                    .hint(try_again(server))
            }
            Self::CorruptPack { server, subcluster, reason } => Message::new(format!(
                "received corrupt data for subcluster \"{subcluster}\" from {server}: {reason}"
            ))
            .hint(try_again(server)),
            Self::OutcomeUnknown(server) => {
                Message::new(format!("{server} did not confirm the commit"))
                    .note("the commit may or may not have been applied")
                    .hint(
                        "when the server is back, run `eccfg pull`, then `eccfg status` to see \
                         what is still uncommitted",
                    )
            }
            Self::Unconfirmed(cause) => Message::new(cause.to_message().one_line())
                .note("the change may or may not have been applied")
                .hint("to find out, run `eccfg audit`"),
            Self::Reported(rejection) => rejection.to_message(),
        }
    }
}

/// A failure on this machine. `action` completes the phrase "cannot ...".
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message describes each variant and its fields")]
#[error("{}", self.to_cause().text())]
pub enum LocalError {
    Io { action: &'static str, source: io::Error },
    Git { action: &'static str, source: git2::Error },
    Unreadable { path: PathBuf, source: io::Error },
    Unwritable { path: PathBuf, source: io::Error },
    InvalidPin { path: PathBuf, line: usize },
}

impl ToMessage for LocalError {
    fn to_message(&self) -> Message {
        match self {
            Self::Io { action, source } => {
                Message::new(format!("cannot {action}")).because(explain(source))
            }
            Self::Git { action, source } => {
                Message::new(format!("cannot {action}")).because(explain(source.message()))
            }
            Self::Unreadable { path, source } => {
                Message::new(format!("cannot read {}", path.display())).because(explain(source))
            }
            Self::Unwritable { path, source } => {
                Message::new(format!("cannot write {}", path.display())).because(explain(source))
            }
            Self::InvalidPin { path, line } => Message::new(format!(
                "{}:{line}: invalid trusted key entry (expected KEY HOST:PORT)",
                path.display()
            ))
            .hint(format!("to delete the line, run `sed -i {line}d '{}'`", path.display()))
            .hint("to trust the server again afterwards, run `eccfg trust`"),
        }
    }
}

impl Error {
    /// Whether another server might succeed. This one may be unreachable, joining, a witness, lagging, unaware of
    /// this node, or have a repository that is damaged or in CONFLICT.
    pub fn is_server_specific(&self) -> bool {
        matches!(
            self,
            Self::Connection(_) | Self::Conflict(_) | Self::NotFound(_) | Self::UnknownNode(_)
        )
    }

    /// The code of the HTTP response that rejected the request; [`ErrorCode::Unknown`] for any other failure.
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Authentication(rejection)
            | Self::UnknownNode(rejection)
            | Self::Rejected(rejection)
            | Self::NotFound(rejection)
            | Self::Conflict(rejection) => rejection.code,
            _ => ErrorCode::Unknown,
        }
    }

    /// The server's description of its problem, if it rejected the request because it is impaired.
    pub fn impairment(&self) -> Option<&str> {
        let Self::Connection(reason) = self else { return None };
        let ConnectionError::Reported(rejection) = &**reason else { return None };
        (rejection.code == ErrorCode::Impaired).then_some(&rejection.detail)
    }

    /// Whether the server may have applied the change despite this error.
    pub fn is_outcome_unknown(&self) -> bool {
        let Self::Connection(reason) = self else { return false };
        match &**reason {
            ConnectionError::Reported(rejection) => rejection.code == ErrorCode::OutcomeUnknown,
            ConnectionError::OutcomeUnknown(_) | ConnectionError::Unconfirmed(_) => true,
            ConnectionError::AllFailed(errors) => errors.iter().any(Self::is_outcome_unknown),
            _ => false,
        }
    }

    /// The exit code, as listed in eccfg(8).
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Rejected(_) | Self::NotFound(_) | Self::Conflict(_) | Self::Stale { .. } => 1,
            Self::NeedsApproval(_) => 1,
            Self::Authentication(_) | Self::UnknownNode(_) => 3,
            Self::Connection(_) => 4,
            Self::Certificate(_) => 5,
            Self::Local(_) => 6,
        }
    }

    /// Whether this error is typical of a server that is restarting.
    pub(crate) fn suggests_restart(&self) -> bool {
        use ConnectionError::{ClosedInHandshake, NotListening, Reset};
        matches!(self, Self::Connection(reason) if matches!(**reason, NotListening(_) | Reset(_) | ClosedInHandshake(_)))
    }

    pub(crate) fn git(action: &'static str, source: git2::Error) -> Self {
        LocalError::Git { action, source }.into()
    }

    pub(crate) fn io(action: &'static str, source: io::Error) -> Self {
        LocalError::Io { action, source }.into()
    }
}

impl From<ConnectionError> for Error {
    fn from(error: ConnectionError) -> Self {
        Self::Connection(Box::new(error))
    }
}

impl From<TrustError> for Error {
    fn from(error: TrustError) -> Self {
        Self::Certificate(Box::new(error))
    }
}

/// One detail line for each server, and the hints of the first error that has any.
fn on_every_server(summary: &str, errors: &[Error]) -> Message {
    let messages: Vec<Message> = errors.iter().map(Error::to_message).collect();
    let hints = messages.iter().map(Message::own_hints).find(|hints| !hints.is_empty());
    Message::new(summary)
        .quote(messages.iter().map(Message::one_line))
        .hints(hints.unwrap_or_default())
}

fn check_name(host: &str) -> String {
    format!("check the spelling, DNS and /etc/hosts, then test with `getent hosts {host}`")
}

fn check_network(server: &Address) -> String {
    let host = &server.host;
    format!("run `ecconfigd ping` on {host}; if it succeeds, check the network and firewalls")
}

fn check_service(server: &Address) -> String {
    let host = &server.host;
    format!("to check that the server is running, run `systemctl status ecconfigd` on {host}")
}

fn try_again(server: &Address) -> String {
    format!("try again; if it still fails, run `journalctl -u ecconfigd` on {}", server.host)
}
