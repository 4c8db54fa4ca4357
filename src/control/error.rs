//! Request errors and their messages for clients. The cause of a server error is logged but never sent.

use std::borrow::Cow;
use std::error::Error as _;
use std::fmt::Display;

use ecconfigd_api::{ErrorCode, Problem};
use ecconfigd_base::events;
use ecconfigd_base::message::Message;
use ecconfigd_base::print::printable;
use ecconfigd_changes::secrets;
use ecconfigd_fleet::rollout::CommandError;
use ecconfigd_git::protocol;
use ecconfigd_policy::PolicyRejection;
use ecconfigd_replication as replication;
use ecconfigd_repository as repository;
use ecconfigd_state::{ApiTokenRejection, Rejection};
use hyper::StatusCode;

const LOG_HINT: &str = "hint: to see the cause, run `journalctl -u ecconfigd` on the server";

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Error {
    #[error("unknown URL")]
    NoRoute,
    #[error("malformed URL")]
    BadUrl,
    #[error("{0}")]
    BadRequest(String),
    #[error("method not allowed (this URL supports {0})")]
    BadMethod(String),
    #[error("unknown HTTP method (method names are upper case)")]
    UnknownMethod,
    #[error("a valid username and password are required")]
    Unauthorized,
    #[error(
        "the API token is invalid, expired or revoked\nhint: to create a new one, run `eccfg token create NAME`"
    )]
    InvalidToken,
    /// The client authenticated with a key that is not registered.
    #[error(
        "no node is registered with this key\nhint: to register this node, run `eccfg register`"
    )]
    UnknownKey,
    #[error("{0}")]
    Forbidden(Cow<'static, str>),
    /// The named server is not a cluster member. The message lists the members.
    #[error("{0}")]
    NotAMember(String),
    #[error("unsupported content type or content encoding")]
    BadContentType,
    #[error("the content type must be application/json")]
    NotJson,
    #[error("request is too large (the limit is {0} bytes)")]
    TooLarge(u64),
    #[error("too many failed logins from your address; try again later")]
    TooManyLogins,
    #[error("the server is busy; try again later")]
    Busy,
    #[error("{0}")]
    Impaired(ecconfigd_api::Impairment),
    #[error("this server is still joining the cluster; try again later or use another server")]
    Joining,
    #[error(
        "this server was removed from the cluster and its data is out of date; use another server"
    )]
    Removed,
    #[error("this server is a witness and does not serve clients; use another server")]
    Witness,
    #[error("timed out reading the request body")]
    TooSlow,
    #[error("the client disconnected")]
    ClientDisconnected,
    #[error("the requested range is outside the file")]
    BadRange { length: u64 },
    #[error("internal error: a worker thread panicked")]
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
    #[error("{0}")]
    Unavailable(String),
    /// The change may or may not have been committed.
    #[error("{0}")]
    OutcomeUnknown(String),
}

impl From<replication::Error> for Error {
    fn from(error: replication::Error) -> Self {
        match error {
            replication::Error::Repository(error) => Self::Repository(error),
            replication::Error::RejectedCommand(rejection) => Self::RejectedCommand(rejection),
            replication::Error::Unreplicated(reason) => Self::Unavailable(reason),
            replication::Error::OutcomeUnknown(reason) => Self::OutcomeUnknown(reason),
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
                (ErrorCode::RolloutChanged, "\nnote: nothing was changed")
            }
            _ => (ErrorCode::InvalidRequest, ""),
        };
        Self::Problem(Problem::new(code, format!("{error}{note}")))
    }
}

impl From<ecconfigd_http::Error> for Error {
    fn from(error: ecconfigd_http::Error) -> Self {
        match error {
            ecconfigd_http::Error::Busy => Self::Busy,
            ecconfigd_http::Error::TooManyLogins => Self::TooManyLogins,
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
    pub fn public(&self) -> String {
        use repository::Error::{DiskFull, DiskReadOnly, NoSubcluster, Unreadable};
        match self {
            Self::Repository(DiskFull) => "the server's disk is full\nnote: nothing was changed\n\
                 hint: free some space in /var/ecconfigd on the server, then retry"
                .into(),
            Self::Repository(DiskReadOnly) => {
                format!("the server's disk is read-only\nnote: nothing was changed\n{LOG_HINT}")
            }
            Self::Repository(Unreadable { name, .. }) => {
                format!("{}\n{LOG_HINT}", unreadable(name))
            }
            // The name comes straight from the request, so a line break in it could inject a hint.
            Self::Repository(NoSubcluster(name)) => {
                NoSubcluster(printable(name.as_bytes()).to_string()).to_string()
            }
            error if error.status() == StatusCode::INTERNAL_SERVER_ERROR => {
                format!("internal server error\n{LOG_HINT}")
            }
            error => error.to_string(),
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
        let one_line = |error: &dyn Display| Message::new(error).one_line();
        let mut text = one_line(self);
        let mut next = self.source();
        while let Some(cause) = next {
            let cause_text = one_line(&cause);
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
        Error::BadRef(_) => ErrorCode::Rejected,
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
