//! Request errors and their messages for clients. The cause of a server error is logged but never sent.

use std::error::Error as _;

use ecconfigd_api::{ErrorCode, Problem};
use ecconfigd_base::events;
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::print::printable;
use ecconfigd_changes::{prepare, secrets};
use ecconfigd_fleet::rollout::CommandError;
use ecconfigd_git::protocol;
use ecconfigd_policy::PolicyRejection;
use ecconfigd_replication as replication;
use ecconfigd_repository as repository;
use ecconfigd_state::{ApiTokenRejection, Rejection};
use hyper::StatusCode;

const LOG_HINT: &str = "to see the cause, run `journalctl -u ecconfigd` on the server";

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
#[error("{}", self.to_message())]
pub enum Error {
    NoRoute,
    BadUrl,
    BadRequest(Message),
    BadMethod(String),
    UnknownMethod,
    Unauthorized,
    InvalidToken,
    /// The client authenticated with a key that is not registered.
    UnknownKey,
    Forbidden(Message),
    /// The request breaks a rule, or contradicts the current state.
    Rejected(Message),
    /// Something outside the repositories does not exist, such as a token, a key or a node.
    NotFound(Message),
    StillInConflict {
        name: String,
        damage: String,
    },
    /// The named server is not a cluster member. The message lists the members.
    NotAMember(String),
    BadContentType,
    NotJson,
    TooLarge(u64),
    TooManyLogins,
    Busy,
    Impaired(ecconfigd_api::Impairment),
    Joining,
    Removed,
    Witness,
    TooSlow,
    ClientDisconnected,
    BadRange {
        length: u64,
    },
    Panicked,
    #[error(transparent)]
    Problem(#[from] Problem),
    #[error(transparent)]
    Repository(#[from] repository::Error),
    /// A secret is invalid or cannot be decrypted.
    #[error(transparent)]
    Secret(Box<Problem>),
    /// The replicated state rejected a command.
    #[error(transparent)]
    RejectedCommand(Rejection),
    /// The cluster cannot serve the request now, and nothing was changed.
    Unavailable(Message),
    /// The change may or may not have been committed.
    OutcomeUnknown(Message),
}

impl ToMessage for Error {
    fn to_message(&self) -> Message {
        match self {
            Self::NoRoute => Message::new("unknown URL"),
            Self::BadUrl => Message::new("malformed URL"),
            Self::BadRequest(message) => message.clone(),
            Self::BadMethod(methods) => {
                Message::new(format!("method not allowed (this URL supports {methods})"))
            }
            Self::UnknownMethod => {
                Message::new("unknown HTTP method (method names are upper case)")
            }
            Self::Unauthorized => Message::new("a valid username and password are required"),
            Self::InvalidToken => Message::new("the API token is invalid, expired or revoked")
                .hint("to create a new one, run `eccfg token create NAME`"),
            Self::UnknownKey => Message::new("no node is registered with this key")
                .hint("to register this node, run `eccfg register`"),
            Self::Forbidden(message) => message.clone(),
            Self::Rejected(message) => message.clone(),
            Self::NotFound(message) => message.clone(),
            Self::StillInConflict { name, damage } => Message::new(format!(
                "subcluster {name} is still in CONFLICT: {damage}"
            ))
            .hint(format!(
                "repair its repository on the server, then run `eccfg subcluster resolve {name}` \
                 again"
            )),
            Self::NotAMember(text) => Message::new(text),
            Self::BadContentType => Message::new("unsupported content type or content encoding"),
            Self::NotJson => Message::new("the content type must be application/json"),
            Self::TooLarge(limit) => {
                Message::new(format!("request is too large (the limit is {limit} bytes)"))
            }
            Self::TooManyLogins => {
                Message::new("too many failed logins from your address; try again later")
            }
            Self::Busy => Message::new("the server is busy; try again later"),
            Self::Impaired(impairment) => Message::new(impairment.to_string()),
            Self::Joining => Message::new(
                "this server is still joining the cluster; try again later or use another server",
            ),
            Self::Removed => Message::new(
                "this server was removed from the cluster and its data is out of date; use \
                 another server",
            ),
            Self::Witness => Message::new(
                "this server is a witness and does not serve clients; use another server",
            ),
            Self::TooSlow => Message::new("timed out reading the request body"),
            Self::ClientDisconnected => Message::new("the client disconnected"),
            Self::BadRange { .. } => Message::new("the requested range is outside the file"),
            Self::Panicked => Message::new("internal error: a worker thread panicked"),
            Self::Problem(problem) => problem.to_message(),
            Self::Repository(error) => error.to_message(),
            Self::Secret(problem) => problem.to_message(),
            Self::RejectedCommand(rejection) => rejection.to_message(),
            Self::Unavailable(message) => message.clone(),
            Self::OutcomeUnknown(message) => message.clone(),
        }
    }
}

impl From<replication::Error> for Error {
    fn from(error: replication::Error) -> Self {
        match error {
            replication::Error::Repository(error) => Self::Repository(error),
            replication::Error::RejectedCommand(rejection) => Self::RejectedCommand(rejection),
            replication::Error::RejectedRef(rejection) => Self::Rejected(rejection.to_message()),
            replication::Error::RejectedMembership(reason)
            | replication::Error::RejectedImport(reason) => Self::Rejected(reason),
            replication::Error::NoMember(reason) => Self::NotFound(reason),
            replication::Error::Unreplicated(reason) => Self::Unavailable(reason),
            replication::Error::OutcomeUnknown(reason) => Self::OutcomeUnknown(reason),
        }
    }
}

impl From<prepare::Error> for Error {
    fn from(error: prepare::Error) -> Self {
        match error {
            prepare::Error::InvalidOperation(reason) => Self::BadRequest(reason),
            prepare::Error::Inapplicable(reason) => Self::Rejected(reason),
            prepare::Error::Repository(error) => Self::Repository(error),
        }
    }
}

impl From<secrets::Error> for Error {
    fn from(error: secrets::Error) -> Self {
        match error {
            secrets::Error::Invalid(problem) => Self::Secret(problem),
            secrets::Error::MissingKey(reason) => Self::Unavailable(reason),
            secrets::Error::Repository(error) => Self::Repository(error),
        }
    }
}

impl From<PolicyRejection> for Error {
    fn from(rejection: PolicyRejection) -> Self {
        Self::Problem(rejection.into())
    }
}

impl From<CommandError> for Error {
    fn from(error: CommandError) -> Self {
        let (code, note) = match error {
            CommandError::Changed(_) | CommandError::StoppedAgain => {
                (ErrorCode::RolloutChanged, Some("nothing was changed"))
            }
            _ => (ErrorCode::InvalidRequest, None),
        };
        Self::Problem(Problem::new(code, Message::new(error.to_string()).notes(note)))
    }
}

impl From<ecconfigd_http::Error> for Error {
    fn from(error: ecconfigd_http::Error) -> Self {
        match error {
            ecconfigd_http::Error::Busy => Self::Busy,
            ecconfigd_http::Error::Panicked => Self::Panicked,
        }
    }
}

impl From<protocol::Error> for Error {
    fn from(error: protocol::Error) -> Self {
        Self::Repository(error.into())
    }
}

impl Error {
    fn code(&self) -> ErrorCode {
        match self {
            Self::NoRoute => ErrorCode::NoSuchRoute,
            Self::BadUrl | Self::BadRequest(_) | Self::ClientDisconnected => {
                ErrorCode::InvalidRequest
            }
            Self::BadMethod(_) => ErrorCode::MethodNotAllowed,
            Self::UnknownMethod => ErrorCode::UnknownMethod,
            Self::Unauthorized | Self::InvalidToken => ErrorCode::Unauthenticated,
            Self::UnknownKey => ErrorCode::UnknownKey,
            Self::Forbidden(_) => ErrorCode::Forbidden,
            Self::BadContentType | Self::NotJson => ErrorCode::UnsupportedMediaType,
            Self::Rejected(_) => ErrorCode::Rejected,
            Self::NotFound(_) => ErrorCode::NotFound,
            Self::StillInConflict { .. } => ErrorCode::RepositoryDamaged,
            Self::TooLarge(_) => ErrorCode::TooLarge,
            Self::NotAMember(_) => ErrorCode::NoSuchMember,
            Self::TooManyLogins => ErrorCode::TooManyLogins,
            Self::Busy => ErrorCode::Busy,
            Self::Impaired(_) => ErrorCode::Impaired,
            Self::Joining => ErrorCode::Joining,
            Self::Removed => ErrorCode::Removed,
            Self::Witness => ErrorCode::Witness,
            Self::TooSlow => ErrorCode::RequestTimeout,
            Self::BadRange { .. } => ErrorCode::RangeNotSatisfiable,
            Self::Panicked => ErrorCode::Internal,
            Self::Problem(problem) => problem.code,
            Self::Repository(error) => repository_code(error),
            Self::Secret(problem) => problem.code,
            Self::RejectedCommand(rejection) => rejection_code(rejection),
            Self::Unavailable(_) => ErrorCode::Unavailable,
            Self::OutcomeUnknown(_) => ErrorCode::OutcomeUnknown,
        }
    }

    /// Whether the same caller can succeed by computing its change again. After new rules, it needs a new request.
    pub(crate) fn has_lost_race(&self) -> bool {
        self.code() == ErrorCode::Stale
            && !matches!(self, Self::RejectedCommand(Rejection::StaleRules))
    }

    /// Whether the change does not fit the rules, the files or the refs.
    pub(crate) fn is_inapplicable(&self) -> bool {
        use repository::Error::{NoRevisions, RefNameConflict, TooManyFiles};
        matches!(
            self,
            Self::Rejected(_)
                | Self::Repository(TooManyFiles { .. } | NoRevisions(_) | RefNameConflict(_))
        )
    }

    /// Whether the other refs of a push might be accepted without the one that has caused this error.
    pub(crate) fn may_concern_one_ref(&self) -> bool {
        use repository::Error::{Locked, Stale};
        self.is_inapplicable()
            || matches!(self, Self::Repository(Stale { .. } | Locked(_)) | Self::Secret(_))
    }

    /// The HTTP status, which follows from the error code.
    pub fn status(&self) -> StatusCode {
        StatusCode::from_u16(self.code().status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
    }

    /// The problem details for the client.
    pub fn problem(&self) -> Problem {
        use repository::Error::{Exists, InConflict, NoSubcluster, Unreadable};
        let mut problem = Problem::new(self.code(), self.public());
        match self {
            Self::Problem(complete) => problem.clone_from(complete),
            Self::TooLarge(limit) => problem.limit = Some(*limit),
            Self::Repository(NoSubcluster(name) | Unreadable { name, .. }) => {
                problem.subcluster = Some(name.clone());
            }
            Self::Repository(Exists(name) | InConflict(name)) => {
                problem.subcluster = Some(name.to_string());
            }
            _ => {}
        }
        problem
    }

    /// The [`Message`] for the client. Client errors are described in full, but server errors only point to the log.
    pub fn public(&self) -> Message {
        use repository::Error::{DiskFull, DiskReadOnly, NoSubcluster, Unreadable};
        match self {
            Self::Repository(DiskFull) => Message::new("the server's disk is full")
                .note("nothing was changed")
                .hint("free some space in /var/ecconfigd on the server, then retry"),
            Self::Repository(DiskReadOnly) => Message::new("the server's disk is read-only")
                .note("nothing was changed")
                .hint(LOG_HINT),
            Self::Repository(Unreadable { name, .. }) => {
                Message::new(unreadable(name)).hint(LOG_HINT)
            }
            // The name comes straight from the request, so a line break in it could add a line.
            Self::Repository(NoSubcluster(name)) => {
                NoSubcluster(printable(name.as_bytes()).to_string()).to_message()
            }
            error if error.status() == StatusCode::INTERNAL_SERVER_ERROR => {
                Message::new("internal server error").hint(LOG_HINT)
            }
            error => error.to_message(),
        }
    }

    /// Whether this is a server error that has not been logged yet. An unreadable repository is logged when it is first
    /// detected.
    pub fn is_unexpected(&self) -> bool {
        let is_known = matches!(
            self,
            Self::UnknownMethod
                | Self::Busy
                | Self::Impaired(_)
                | Self::Joining
                | Self::Removed
                | Self::Witness
                | Self::Repository(repository::Error::Unreadable { .. })
        );
        self.status().is_server_error() && !is_known
    }

    /// The journal message ID, if this error has one.
    pub fn event(&self) -> Option<&'static str> {
        match self {
            Self::Repository(repository::Error::DiskFull) => Some(events::DISK_FULL),
            _ => None,
        }
    }

    /// The error and its causes on one line and without hints, for the log.
    pub fn chain(&self) -> String {
        let mut text = self.to_message().one_line();
        let mut next = self.source();
        while let Some(cause) = next {
            let cause_text = Message::new(cause.to_string()).one_line();
            if !text.ends_with(&cause_text) {
                text = format!("{text}: {cause_text}");
            }
            next = cause.source();
        }
        text
    }
}

/// The one-line message for clients about a repository that cannot be read.
pub fn unreadable(subcluster: &str) -> String {
    format!("the server cannot read the repository of subcluster {subcluster}")
}

fn repository_code(error: &repository::Error) -> ErrorCode {
    use repository::Error;
    match error {
        Error::NoSubcluster(_) => ErrorCode::NoSuchSubcluster,
        Error::NotFound(_) => ErrorCode::NotFound,
        Error::Unreadable { .. } | Error::Subversion => ErrorCode::RepositoryUnreadable,
        Error::InProgress(_) => ErrorCode::Busy,

        Error::Protocol(protocol::Error::TooMany { .. }) => ErrorCode::TooLarge,
        // An I/O error without an errno means that the client sent corrupt gzip data.
        Error::Protocol(protocol::Error::Io(cause)) if cause.raw_os_error().is_some() => {
            ErrorCode::Internal
        }
        Error::Protocol(_) | Error::BadPack(_) | Error::Cancelled => ErrorCode::InvalidRequest,
        Error::Exists(_) => ErrorCode::AlreadyExists,
        Error::InConflict(_) => ErrorCode::SubclusterInConflict,
        Error::Corrupt(_) => ErrorCode::RepositoryDamaged,
        Error::Stale { .. } => ErrorCode::Stale,
        Error::TooManyFiles { .. } | Error::NoRevisions(_) | Error::RefNameConflict(_) => {
            ErrorCode::Rejected
        }
        Error::Locked(_) => ErrorCode::Locked,
        Error::DiskFull => ErrorCode::DiskFull,
        Error::DiskReadOnly => ErrorCode::DiskReadOnly,
        Error::Git(_) | Error::Io(_) => ErrorCode::Internal,
    }
}

fn rejection_code(rejection: &Rejection) -> ErrorCode {
    match rejection {
        Rejection::CredentialEnded => ErrorCode::Unauthenticated,
        Rejection::StaleRules | Rejection::SupportingCredentialEnded => ErrorCode::Stale,
        Rejection::TooFrequent { .. } => ErrorCode::TooManyRequests,
        Rejection::Pinned { .. } => ErrorCode::Unavailable,
        Rejection::ApiToken(ApiTokenRejection::NameInUse { .. }) => ErrorCode::AlreadyExists,
        Rejection::StaleSecretKeys(_) => ErrorCode::SecretKeyChanged,
        Rejection::NoSubcluster(_) => ErrorCode::NoSuchSubcluster,
        _ => ErrorCode::Rejected,
    }
}
