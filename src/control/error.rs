//! Why requests fail, and what the client is told. Causes of the server's own failures go to the
//! log and nowhere else.

use std::borrow::Cow;
use std::error::Error as _;
use std::fmt::Display;

use ecconfigd_api::{ErrorCode, Problem};
use ecconfigd_base::events;
use ecconfigd_base::message::Message;
use ecconfigd_base::print::printable;
use ecconfigd_git::protocol;
use ecconfigd_policy::PolicyRejection;
use ecconfigd_repository as repository;
use hyper::StatusCode;

const LOG_HINT: &str = "hint: to see the cause, run `journalctl -u ecconfigd` on the server";

/// Why a request was not done.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Error {
    #[error("the address is not one of this server's")]
    NoRoute,
    #[error("malformed address")]
    BadUrl,
    #[error("{0}")]
    BadRequest(String),
    #[error("only {0} can be done here")]
    BadMethod(&'static str),
    #[error("there is no such method: the names of methods are written in capital letters")]
    NoMethod,
    #[error("name and password of an account are needed")]
    Unauthorized,
    /// The connection has proved a key by which no node is known.
    #[error("no node has this key: an administrator registers it with eccfg register")]
    UnknownKey,
    #[error("{0}")]
    Forbidden(Cow<'static, str>),
    /// The name is none of a member of the cluster. The sentence lists the members.
    #[error("{0}")]
    NoMember(String),
    #[error("this content type is not the service's")]
    BadContentType,
    #[error("the request must be of the content type application/json")]
    NotJson,
    #[error("the request is too large: the limit is {0} bytes")]
    TooLarge(u64),
    #[error("too many failed logins from your address: try again later")]
    TooManyLogins,
    #[error("the server is busy: try again later")]
    Busy,
    #[error(
        "this server has been admitted to a cluster and has nothing of it yet: try again later, or ask another one"
    )]
    Joining,
    #[error(
        "this server is no member of the cluster any more, and what it has is old: ask another one"
    )]
    Removed,
    #[error(
        "this server keeps copies and votes, and serves nobody (--vote-only): ask another one of the cluster"
    )]
    OnlyVotes,
    #[error("the request came too slowly")]
    TooSlow,
    #[error("the client went away")]
    ClientGone,
    #[error("the requested range does not lie within the file")]
    BadRange { length: u64 },
    #[error("a worker of the server failed")]
    Panicked,
    #[error(transparent)]
    Problem(#[from] Problem),
    #[error(transparent)]
    Repository(#[from] repository::Error),
}

impl From<PolicyRejection> for Error {
    fn from(rejection: PolicyRejection) -> Self {
        Self::Problem(rejection.into())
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
            Self::BadUrl | Self::BadRequest(_) | Self::ClientGone => ErrorCode::InvalidRequest,
            Self::BadMethod(_) => ErrorCode::MethodNotAllowed,
            Self::NoMethod => ErrorCode::UnknownMethod,
            Self::Unauthorized => ErrorCode::Unauthenticated,
            Self::UnknownKey => ErrorCode::UnknownKey,
            Self::Forbidden(_) => ErrorCode::Forbidden,
            Self::BadContentType | Self::NotJson => ErrorCode::UnsupportedMediaType,
            Self::TooLarge(_) => ErrorCode::TooLarge,
            Self::NoMember(_) => ErrorCode::NoSuchMember,
            Self::TooManyLogins => ErrorCode::TooManyLogins,
            Self::Busy => ErrorCode::Busy,
            Self::Joining => ErrorCode::Joining,
            Self::Removed => ErrorCode::Removed,
            Self::OnlyVotes => ErrorCode::Witness,
            Self::TooSlow => ErrorCode::RequestTimeout,
            Self::BadRange { .. } => ErrorCode::RangeNotSatisfiable,
            Self::Panicked => ErrorCode::Internal,
            Self::Problem(problem) => problem.code,
            Self::Repository(error) => repository_code(error),
        }
    }

    /// The status of the response, which follows from the error code.
    pub fn status(&self) -> StatusCode {
        StatusCode::from_u16(self.code().status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
    }

    /// All that a client may know.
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
            // The name comes straight from the request, and a line break in it would add a hint.
            Self::Repository(NoSubcluster(name)) => {
                NoSubcluster(printable(name.as_bytes()).to_string()).to_string()
            }
            error if error.status() == StatusCode::INTERNAL_SERVER_ERROR => {
                format!("internal server error\n{LOG_HINT}")
            }
            error => error.to_string(),
        }
    }

    /// Whether the server is at fault and the log does not tell of it yet. It tells of a broken
    /// repository when the repository is found to be broken.
    pub fn is_ours(&self) -> bool {
        let is_known = matches!(
            self,
            Self::NoMethod
                | Self::Busy
                | Self::Joining
                | Self::Removed
                | Self::OnlyVotes
                | Self::Repository(repository::Error::Unreadable { .. })
        );
        self.status().is_server_error() && !is_known
    }

    /// The id of the message for operators, if there is one.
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
        Error::Unreplicated(_)
        | Error::RejectedCommand(ecconfigd_state::Rejection::Pinned { .. }) => {
            ErrorCode::Unavailable
        }
        Error::OutcomeUnknown(_) => ErrorCode::OutcomeUnknown,
        Error::Protocol(protocol::Error::TooMany { .. }) => ErrorCode::TooLarge,
        // An error without a number of the system's comes from damaged gzip, which the client sent.
        Error::Protocol(protocol::Error::Io(cause)) if cause.raw_os_error().is_some() => {
            ErrorCode::Internal
        }
        Error::Protocol(_) | Error::BadPack(_) | Error::Cancelled => ErrorCode::InvalidRequest,
        Error::Exists(_) => ErrorCode::AlreadyExists,
        Error::InConflict(_) => ErrorCode::SubclusterInConflict,
        Error::Corrupt(_) => ErrorCode::RepositoryDamaged,
        Error::Stale { .. } => ErrorCode::Stale,
        Error::BadRef(_) | Error::RejectedCommand(_) => ErrorCode::Rejected,
        Error::Locked(_) => ErrorCode::Locked,
        Error::DiskFull => ErrorCode::DiskFull,
        Error::DiskReadOnly => ErrorCode::DiskReadOnly,
        Error::Git(_) | Error::Io(_) => ErrorCode::Internal,
    }
}
