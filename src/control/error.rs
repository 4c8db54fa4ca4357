//! Why requests fail, and what the client is told. Causes of the server's own failures go to the
//! log and nowhere else.

use std::borrow::Cow;
use std::error::Error as _;

use ecconfigd_accounts::REALM;
use ecconfigd_base::events;
use ecconfigd_git::protocol;
use ecconfigd_http::response::{Body, text};
use ecconfigd_repository as repository;
use headers::{ContentRange, HeaderMapExt};
use hyper::header::{ALLOW, CONNECTION, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE};
use hyper::{Response, StatusCode};

use crate::limits;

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
    Repository(#[from] repository::Error),
}

impl From<ecconfigd_http::Error> for Error {
    fn from(error: ecconfigd_http::Error) -> Self {
        match error {
            ecconfigd_http::Error::Busy => Self::Busy,
            ecconfigd_http::Error::TooManyLogins => Self::TooManyLogins,
            ecconfigd_http::Error::BadUrl => Self::BadUrl,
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
    /// The status of the answer.
    pub fn status(&self) -> StatusCode {
        match self {
            Self::NoRoute => StatusCode::NOT_FOUND,
            Self::BadUrl | Self::BadRequest(_) | Self::ClientGone => StatusCode::BAD_REQUEST,
            Self::BadMethod(_) => StatusCode::METHOD_NOT_ALLOWED,
            Self::NoMethod => StatusCode::NOT_IMPLEMENTED,
            Self::Unauthorized | Self::UnknownKey => StatusCode::UNAUTHORIZED,
            Self::Forbidden(_) => StatusCode::FORBIDDEN,
            Self::BadContentType | Self::NotJson => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            Self::TooLarge(_) => StatusCode::PAYLOAD_TOO_LARGE,
            Self::NoMember(_) => StatusCode::CONFLICT,
            Self::TooManyLogins => StatusCode::TOO_MANY_REQUESTS,
            Self::Busy | Self::Joining | Self::Removed | Self::OnlyVotes => {
                StatusCode::SERVICE_UNAVAILABLE
            }
            Self::TooSlow => StatusCode::REQUEST_TIMEOUT,
            Self::BadRange { .. } => StatusCode::RANGE_NOT_SATISFIABLE,
            Self::Panicked => StatusCode::INTERNAL_SERVER_ERROR,
            Self::Repository(error) => repository_status(error),
        }
    }

    /// The sentence for the client: all that is known if the client is at fault, else nothing but
    /// advice.
    pub fn public(&self) -> String {
        match self {
            Self::Repository(repository::Error::DiskFull) => {
                "the server's disk is full: nothing was changed; tell its administrator".into()
            }
            Self::Repository(repository::Error::DiskReadOnly) => {
                "the server's disk cannot be written: nothing was changed; tell its administrator"
                    .into()
            }
            Self::Repository(repository::Error::Unreadable { name, .. }) => unreadable(name),
            error if error.status() == StatusCode::INTERNAL_SERVER_ERROR => {
                "the server failed; its log tells its administrator why".into()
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

    /// The error and its causes in one line, for the log.
    pub fn chain(&self) -> String {
        let mut text = self.to_string();
        let mut next = self.source();
        while let Some(cause) = next {
            let cause_text = cause.to_string();
            if !text.ends_with(&cause_text) {
                text = format!("{text}: {cause_text}");
            }
            next = cause.source();
        }
        // What libgit2 quotes may have line feeds.
        text.replace(char::is_control, " ")
    }

    /// The answer that tells the client.
    pub fn response(&self) -> Response<Body> {
        let mut response = text(self.status(), &self.public());
        let headers = response.headers_mut();
        match self {
            Self::Unauthorized | Self::UnknownKey => {
                let challenge = format!("Basic realm=\"{REALM}\", charset=\"UTF-8\"");
                let challenge = HeaderValue::from_str(&challenge).expect("the realm is ASCII");
                headers.insert(WWW_AUTHENTICATE, challenge);
            }
            Self::BadMethod(allowed) => {
                headers.insert(ALLOW, HeaderValue::from_static(allowed));
            }
            Self::TooManyLogins
            | Self::Busy
            | Self::Joining
            | Self::Repository(repository::Error::Unreadable { .. }) => {
                headers.insert(RETRY_AFTER, limits::RETRY_AFTER.into());
            }
            Self::BadRange { length } => {
                headers.typed_insert(ContentRange::unsatisfied_bytes(*length));
            }
            // So the client does not send the rest of the body.
            Self::TooLarge(_) | Self::TooSlow => {
                headers.insert(CONNECTION, HeaderValue::from_static("close"));
            }
            _ => {}
        }
        response
    }
}

/// The sentence for clients about a repository that cannot be read.
pub fn unreadable(subcluster: &str) -> String {
    format!(
        "subcluster {subcluster} cannot be read at the moment; the server's log tells its administrator why"
    )
}

fn repository_status(error: &repository::Error) -> StatusCode {
    use repository::Error;
    match error {
        Error::NoSubcluster(_) | Error::NotFound(_) => StatusCode::NOT_FOUND,
        Error::Unreadable { .. }
        | Error::Subversion
        | Error::InProgress(_)
        | Error::RejectedCommand(ecconfigd_state::Rejection::Pinned { .. })
        | Error::Unreplicated(_) => StatusCode::SERVICE_UNAVAILABLE,
        Error::Protocol(protocol::Error::TooMany { .. }) => StatusCode::PAYLOAD_TOO_LARGE,
        // An error without a number of the system's comes from damaged gzip, which the client sent.
        Error::Protocol(protocol::Error::Io(cause)) if cause.raw_os_error().is_some() => {
            StatusCode::INTERNAL_SERVER_ERROR
        }
        Error::Protocol(_) | Error::BadPack(_) | Error::Cancelled => StatusCode::BAD_REQUEST,
        Error::Exists(_) | Error::InConflict(_) | Error::Corrupt(_) => StatusCode::CONFLICT,
        Error::Stale { .. } | Error::BadRef(_) | Error::Locked(_) | Error::RejectedCommand(_) => {
            StatusCode::CONFLICT
        }
        Error::DiskFull | Error::DiskReadOnly => StatusCode::INSUFFICIENT_STORAGE,
        Error::Git(_) | Error::Io(_) => StatusCode::INTERNAL_SERVER_ERROR,
    }
}
