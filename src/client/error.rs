//! What can go wrong between a node and its server. The variant of [`Error`] decides the exit code and whether another
//! server is tried; its content has the details.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use ecconfigd_base::system_error::with_advice;
use ecconfigd_momentum::Address;

use crate::limits::{CONNECT_TIMEOUT, HANDSHAKE_TIMEOUT, IDLE_TIMEOUT, RESOLVE_TIMEOUT};
use crate::{ServerRefusal, TrustError};

/// A failed request. Its `Display` is the message without the hint.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The name or the password is wrong, or the account may not do this.
    #[error(transparent)]
    Authentication(Box<ServerRefusal>),
    /// The server does not know the key of this node, or not for this subcluster. Another one may.
    #[error(transparent)]
    UnknownNode(Box<ServerRefusal>),
    /// The server refuses the request.
    #[error(transparent)]
    Refused(Box<ServerRefusal>),
    /// The commit changes files for which other administrators have to approve it.
    #[error(transparent)]
    NeedsApproval(Box<ServerRefusal>),
    /// The subcluster, or what was requested of it, does not exist.
    #[error(transparent)]
    NotFound(Box<ServerRefusal>),
    /// The subcluster is in CONFLICT, or the request contradicts the state of the server.
    #[error(transparent)]
    Conflict(Box<ServerRefusal>),
    /// Somebody else has changed the branch meanwhile, and this push was refused.
    #[error("{subcluster} has newer changes on the server")]
    Stale {
        /// The subcluster that the branch belongs to.
        subcluster: String,
    },
    /// The server cannot be reached, ends the connection too early, or fails.
    #[error(transparent)]
    Connection(Box<ConnectionError>),
    /// The server's certificate is not trusted.
    #[error(transparent)]
    Certificate(Box<TrustError>),
    /// This machine failed: its disk, or the repository of the working copy.
    #[error(transparent)]
    Local(#[from] LocalError),
}

/// Why a server gives no usable response.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message describes each variant and its fields")]
pub enum ConnectionError {
    #[error("no server is named")]
    NoServer,
    #[error("no configuration server can be reached: {}", joined(.0))]
    NoneReachable(Vec<Error>),
    #[error("no configuration server can do this: {}", joined(.0))]
    NoneAble(Vec<Error>),
    #[error("the host name {0} has no address")]
    NoAddress(String),
    #[error("the host name {0} cannot be resolved ({1})")]
    Unresolved(String, #[source] io::Error),
    #[error("the host name {0} cannot be resolved: the name server has not answered within {seconds} seconds", seconds = RESOLVE_TIMEOUT.as_secs())]
    ResolveTimeout(String),
    #[error("{0} does not answer: no connection within {seconds} seconds", seconds = CONNECT_TIMEOUT.as_secs())]
    ConnectTimeout(Address),
    #[error("{0} refuses the connection")]
    NotListening(Address),
    #[error("{0} resets the connection")]
    Reset(Address),
    #[error("{0} cannot be reached ({1})")]
    Network(Address, #[source] io::Error),
    #[error("{0} took the connection and has said nothing for {seconds} seconds: it is overloaded, or no ecconfigd", seconds = HANDSHAKE_TIMEOUT.as_secs())]
    HandshakeTimeout(Address),
    #[error(
        "{0} closes connections before TLS is agreed on: it is being restarted, or no ecconfigd"
    )]
    ClosedInHandshake(Address),
    #[error("what listens on {0} does not speak TLS: is this the port of an ecconfigd?")]
    NotTls(Address),
    #[error("{0} and this machine do not agree on TLS: {1}")]
    Tls(Address, #[source] rustls::Error),
    #[error("{0} has no certificate")]
    NoCertificate(Address),
    #[error("{0} has ended the connection at once")]
    ClosedAtOnce(Address),
    #[error("what answers on {0} is no ecconfigd: it does not speak HTTP")]
    NotHttp(Address),
    #[error("what answers on {0} is no ecconfigd, or none of this version")]
    NotEcconfigd(Address),
    #[error("{server} has not answered within {} seconds: it is overloaded or hangs", .timeout.as_secs())]
    ResponseTimeout { server: Address, timeout: Duration },
    #[error(
        "{0} has ended the connection without an answer: it was stopped, or the network failed"
    )]
    Closed(Address),
    #[error("{0} has stopped in the middle of its answer and said nothing for {seconds} seconds", seconds = IDLE_TIMEOUT.as_secs())]
    Stalled(Address),
    #[error("the answer of {0} was cut off in the middle: it was stopped, or the network failed")]
    CutOff(Address),
    #[error("what {server} sent for {subcluster} is damaged ({why})")]
    DamagedPack { server: Address, subcluster: String, why: String },
    #[error(
        "{0} has ended the connection before it told what became of the commit, and cannot be asked now"
    )]
    OutcomeUnknown(Address),
    /// The server reports a failure of its own.
    #[error(transparent)]
    Reported(Box<ServerRefusal>),
}

/// A failure of this machine. `doing` names the activity.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message describes each variant and its fields")]
pub enum LocalError {
    #[error("{doing} failed: {}", with_advice(&.source.to_string()))]
    Io { doing: &'static str, source: io::Error },
    #[error("{doing} failed: {}", with_advice(.source.message()))]
    Git { doing: &'static str, source: git2::Error },
    #[error("{path} cannot be read ({source})")]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("{path} cannot be written ({source})")]
    Unwritable { path: PathBuf, source: io::Error },
    #[error("{path}, line {line}, is not of the form KEY HOST:PORT")]
    InvalidPin { path: PathBuf, line: usize },
}

impl Error {
    /// What an administrator can do about it, if the message does not say so.
    pub fn hint(&self) -> Option<String> {
        let hint = match self {
            Self::Authentication(refusal)
            | Self::UnknownNode(refusal)
            | Self::Refused(refusal)
            | Self::NeedsApproval(refusal)
            | Self::NotFound(refusal)
            | Self::Conflict(refusal) => return refusal.hint(),
            Self::Connection(error) => return error.hint(),
            Self::Certificate(error) => return error.hint(),
            Self::Stale { .. } => "run `eccfg pull` first",
            Self::Local(LocalError::Io { .. } | LocalError::Git { .. }) => return None,
            Self::Local(LocalError::Unreadable { .. }) => "check its owner and mode",
            Self::Local(LocalError::Unwritable { .. }) => {
                "check the owner, mode and free space of its directory"
            }
            Self::Local(LocalError::InvalidPin { .. }) => {
                "delete the line, and accept the server anew with `eccfg trust HOST:PORT`"
            }
        };
        Some(hint.to_owned())
    }

    /// The message, and the hint on a line of its own.
    pub fn with_hint(&self) -> String {
        self.hint().map_or_else(|| self.to_string(), |hint| format!("{self}\nhint: {hint}"))
    }

    /// The exit code, as eccfg(8) lists them.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Refused(_) | Self::NotFound(_) | Self::Conflict(_) | Self::Stale { .. } => 1,
            Self::NeedsApproval(_) => 1,
            Self::Authentication(_) | Self::UnknownNode(_) => 3,
            Self::Connection(_) => 4,
            Self::Certificate(_) => 5,
            Self::Local(_) => 6,
        }
    }

    /// Whether a server that is being restarted fails in this way for a moment.
    pub(crate) fn suggests_restart(&self) -> bool {
        use ConnectionError::{ClosedInHandshake, NotListening, Reset};
        matches!(self, Self::Connection(why) if matches!(**why, NotListening(_) | Reset(_) | ClosedInHandshake(_)))
    }

    pub(crate) fn git(doing: &'static str, source: git2::Error) -> Self {
        LocalError::Git { doing, source }.into()
    }

    pub(crate) fn io(doing: &'static str, source: io::Error) -> Self {
        LocalError::Io { doing, source }.into()
    }
}

impl ConnectionError {
    fn hint(&self) -> Option<String> {
        let hint = match self {
            Self::NoneReachable(errors) | Self::NoneAble(errors) => {
                return errors.iter().find_map(Error::hint);
            }
            Self::Reported(refusal) => return refusal.hint(),
            Self::NoServer => "see repo= in cluster.boot",
            Self::Unresolved(..) => "check how it is written, and DNS or /etc/hosts",
            Self::ConnectTimeout(_) => "check the network and the firewalls on the way",
            Self::NotListening(_) => "is ecconfigd running there, and is this its port?",
            Self::Network(..) => "check the network",
            Self::NotEcconfigd(_) => "check host and port",
            Self::ClosedAtOnce(_) | Self::Closed(_) | Self::CutOff(_) => "try again",
            Self::ResponseTimeout { .. } => "try again later, and look at its log",
            Self::Stalled(_) | Self::DamagedPack { .. } => "try again, and look at its log",
            Self::OutcomeUnknown(_) => {
                "when it is back, run `eccfg pull`; what has arrived is then no local change any more"
            }
            _ => return None,
        };
        Some(hint.to_owned())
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

fn joined(errors: &[Error]) -> String {
    errors.iter().map(Error::to_string).collect::<Vec<_>>().join("; ")
}
