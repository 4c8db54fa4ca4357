//! Client errors. The variant of [`Error`] determines the exit code and whether another server is tried.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use ecconfigd_api::ErrorCode;
use ecconfigd_base::message::{Message, quote};
use ecconfigd_base::system_error::with_hint;
use ecconfigd_momentum::Address;

use crate::limits::{CONNECT_TIMEOUT, HANDSHAKE_TIMEOUT, IDLE_TIMEOUT, RESOLVE_TIMEOUT};
use crate::{ServerRejection, TrustError};

/// A failed request. `Display` may span several lines, and omits [`Error::hints`].
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The credentials are wrong, or the user lacks permission.
    #[error(transparent)]
    Authentication(Box<ServerRejection>),
    /// The server does not accept this node's key, at least not for this subcluster. Another server might.
    #[error(transparent)]
    UnknownNode(Box<ServerRejection>),
    /// The server rejected the request.
    #[error(transparent)]
    Rejected(Box<ServerRejection>),
    /// The commit changes files that require another administrator's approval.
    #[error(transparent)]
    NeedsApproval(Box<ServerRejection>),
    /// The subcluster or the requested resource does not exist.
    #[error(transparent)]
    NotFound(Box<ServerRejection>),
    /// The subcluster is in CONFLICT, or the request conflicts with the server's state.
    #[error(transparent)]
    Conflict(Box<ServerRejection>),
    /// The push was rejected because the branch has moved.
    #[error("subcluster \"{subcluster}\" has newer changes on the server")]
    Stale {
        /// The subcluster that the branch belongs to.
        subcluster: String,
    },
    /// The server is unreachable, closed the connection early, or reported an internal error.
    #[error(transparent)]
    Connection(Box<ConnectionError>),
    /// The server's certificate is not trusted.
    #[error(transparent)]
    Certificate(Box<TrustError>),
    /// A local failure, in the file system or the working copy's repository.
    #[error(transparent)]
    Local(#[from] LocalError),
}

/// Why no usable response was received.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message describes each variant and its fields")]
pub enum ConnectionError {
    #[error("no configuration server is set: check repo= in cluster.boot")]
    NoServer,
    #[error("cannot connect to any configuration server{}", as_details(.0))]
    NoneReachable(Vec<Error>),
    #[error("the request failed on every configuration server{}", as_details(.0))]
    AllFailed(Vec<Error>),
    #[error("cannot resolve host {0}: no addresses found")]
    NoAddress(String),
    #[error("cannot resolve host {0}: {1}")]
    Unresolved(String, #[source] io::Error),
    #[error("cannot resolve host {0}: timed out after {seconds} seconds", seconds = RESOLVE_TIMEOUT.as_secs())]
    ResolveTimeout(String),
    #[error("cannot connect to {0}: timed out after {seconds} seconds", seconds = CONNECT_TIMEOUT.as_secs())]
    ConnectTimeout(Address),
    #[error("cannot connect to {0}: connection refused")]
    NotListening(Address),
    #[error("cannot connect to {0}: connection reset")]
    Reset(Address),
    #[error("cannot connect to {0}: {1}")]
    Network(Address, #[source] io::Error),
    #[error(
        "TLS handshake with {0} timed out after {seconds} seconds\n\
         note: the server is overloaded, or another service is using this port",
        seconds = HANDSHAKE_TIMEOUT.as_secs()
    )]
    HandshakeTimeout(Address),
    #[error(
        "{0} closed the connection during the TLS handshake\n\
         note: the server is restarting, or another service is using this port"
    )]
    ClosedInHandshake(Address),
    #[error(
        "{0} is not an ecconfigd server: it does not speak TLS\nnote: check the host name and port"
    )]
    NotTls(Address),
    #[error("TLS handshake with {0} failed: {1}")]
    Tls(Address, #[source] rustls::Error),
    #[error("{0} did not present a certificate")]
    NoCertificate(Address),
    #[error("{0} closed the connection right after the TLS handshake")]
    ClosedAfterHandshake(Address),
    #[error(
        "{0} is not an ecconfigd server: it does not speak HTTP\nnote: check the host name and port"
    )]
    NotHttp(Address),
    #[error(
        "{0} is not an ecconfigd server, or runs an incompatible version\nnote: check the host name and port"
    )]
    NotEcconfigd(Address),
    #[error("{server} did not respond within {} seconds", .timeout.as_secs())]
    ResponseTimeout { server: Address, timeout: Duration },
    #[error("lost the connection to {0} before it responded")]
    Closed(Address),
    #[error("the response from {0} stalled for {seconds} seconds", seconds = IDLE_TIMEOUT.as_secs())]
    Stalled(Address),
    #[error("lost the connection to {0} while reading the response")]
    Truncated(Address),
    #[error("received corrupt data for subcluster \"{subcluster}\" from {server}: {reason}")]
    CorruptPack { server: Address, subcluster: String, reason: String },
    #[error("{0} did not confirm the commit\nnote: the commit may or may not have been applied")]
    OutcomeUnknown(Address),
    /// The server reported an internal failure.
    #[error(transparent)]
    Reported(Box<ServerRejection>),
}

/// A failure on this machine. `action` completes the phrase "cannot ...".
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message describes each variant and its fields")]
pub enum LocalError {
    #[error("cannot {action}: {}", with_hint(&.source.to_string()))]
    Io { action: &'static str, source: io::Error },
    #[error("cannot {action}: {}", with_hint(.source.message()))]
    Git { action: &'static str, source: git2::Error },
    #[error("cannot read {path}: {}", with_hint(&.source.to_string()))]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("cannot write {path}: {}", with_hint(&.source.to_string()))]
    Unwritable { path: PathBuf, source: io::Error },
    #[error("{path}:{line}: invalid trusted key entry (expected KEY HOST:PORT)")]
    InvalidPin { path: PathBuf, line: usize },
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

    /// Returns up to two hints, which may come from the server.
    pub fn hints(&self) -> Vec<String> {
        match self {
            Self::Authentication(rejection)
            | Self::UnknownNode(rejection)
            | Self::Rejected(rejection)
            | Self::NeedsApproval(rejection)
            | Self::NotFound(rejection)
            | Self::Conflict(rejection) => rejection.hints(),
            Self::Connection(error) => error.hints(),
            Self::Certificate(error) => error.hints(),
            Self::Stale { .. } => {
                vec!["to merge them, run `eccfg pull`, then try again".to_owned()]
            }
            Self::Local(LocalError::InvalidPin { path, line }) => vec![
                format!("to delete the line, run `sed -i {line}d '{}'`", path.display()),
                "to trust the server again afterwards, run `eccfg trust`".to_owned(),
            ],
            Self::Local(_) => Vec::new(),
        }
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
            other => matches!(other, ConnectionError::OutcomeUnknown(_)),
        }
    }

    /// The message followed by a `hint:` line for each hint.
    pub fn with_hints(&self) -> String {
        self.hints().iter().fold(self.to_string(), |text, hint| format!("{text}\nhint: {hint}"))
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

impl ConnectionError {
    fn hints(&self) -> Vec<String> {
        let hint = match self {
            Self::NoneReachable(errors) | Self::AllFailed(errors) => {
                return errors.iter().map(Error::hints).find(|hints| !hints.is_empty()).unwrap_or_default();
            }
            Self::Reported(rejection) => return rejection.hints(),
            Self::NoAddress(host) | Self::Unresolved(host, _) | Self::ResolveTimeout(host) => {
                format!("check the spelling, DNS and /etc/hosts, then test with `getent hosts {host}`")
            }
            Self::ConnectTimeout(server) | Self::Network(server, _) => format!(
                "run `ecconfigd ping` on {}; if it succeeds, check the network and firewalls",
                server.host
            ),
            Self::NotListening(server)
            | Self::Reset(server)
            | Self::HandshakeTimeout(server)
            | Self::ClosedInHandshake(server) => format!(
                "to check that the server is running, run `systemctl status ecconfigd` on {}",
                server.host
            ),
            Self::ClosedAfterHandshake(server)
            | Self::Closed(server)
            | Self::Truncated(server)
            | Self::Stalled(server)
            | Self::ResponseTimeout { server, .. }
            | Self::CorruptPack { server, .. } => {
                format!("try again; if it still fails, run `journalctl -u ecconfigd` on {}", server.host)
            }
            Self::OutcomeUnknown(_) => {
                "when the server is back, run `eccfg pull`, then `eccfg status` to see what is still uncommitted"
                    .to_owned()
            }
            Self::NoServer
            | Self::NotTls(_)
            | Self::Tls(..)
            | Self::NoCertificate(_)
            | Self::NotHttp(_)
            | Self::NotEcconfigd(_) => return Vec::new(),
        };
        vec![hint]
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

/// One detail line for each server.
fn as_details(errors: &[Error]) -> String {
    errors.iter().map(|error| quote(&Message::new(error).one_line())).collect()
}
