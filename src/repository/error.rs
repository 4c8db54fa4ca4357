//! Errors of the repositories.

use std::io;

use ecconfigd_git::protocol;
use ecconfigd_state::Rejection;

use crate::{AnswerInProgress, SubclusterName};

/// An error with its cause for the log. `server` decides what clients are told.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// There is no subcluster with this name.
    #[error("there is no subcluster \"{0}\"")]
    NoSubcluster(String),
    /// There is a subcluster with this name already.
    #[error("there is a subcluster \"{0}\" already")]
    Exists(SubclusterName),
    /// The repository exists but cannot be opened or read.
    #[error("the repository of subcluster {name} cannot be read")]
    Unreadable {
        /// The name of the subcluster.
        name: String,
        /// The cause.
        source: Box<Self>,
    },
    /// The directory is a Subversion repository of the original ecconfigd.
    #[error("it is a Subversion repository of the original")]
    Subversion,
    /// There is no such branch, revision, file or object.
    #[error("{0}")]
    NotFound(String),
    /// The request contradicts itself or the protocol.
    #[error(transparent)]
    Protocol(#[from] protocol::Error),
    /// The pushed pack is invalid or not allowed.
    #[error("{0}")]
    BadPack(String),
    /// The client does not wait for the result any more.
    #[error("the client went away")]
    Cancelled,
    /// A reference cannot be created or changed. The reason is for clients.
    #[error("{0}")]
    BadRef(String),
    /// Another program holds a lock that the change needs.
    #[error("{0} is locked by another program; try again")]
    Locked(String),
    /// The subcluster is in CONFLICT.
    #[error(
        "subcluster {0} is in CONFLICT: updates and commits are refused until an administrator runs eccfg subcluster resolve {0}"
    )]
    InConflict(SubclusterName),
    /// The repository is damaged. The description is for clients.
    #[error("{0}")]
    Corrupt(String),
    /// A reference does not have the old value that the change expects.
    #[error("{name} has been changed by somebody else")]
    Stale {
        /// The full name of the reference.
        name: String,
    },
    /// The replicated state rejects the change, for a reason that no other variant stands for.
    #[error(transparent)]
    RejectedCommand(Rejection),
    /// The cluster has not accepted the change. The reason is for clients.
    #[error("{0}")]
    Unreplicated(String),
    /// The change may have been committed all the same. The reason is for clients.
    #[error("{0}")]
    OutcomeUnknown(String),
    /// The disk with the repositories is full.
    #[error("the disk is full")]
    DiskFull,
    /// The file system with the repositories is mounted read-only.
    #[error("the disk cannot be written: it is mounted read-only")]
    DiskReadOnly,
    /// Another request is building the same pack: ask again when it has finished.
    #[error("what is asked for is being made for somebody else")]
    InProgress(AnswerInProgress),
    /// An error of libgit2.
    #[error("git: {0}")]
    Git(git2::Error),
    /// An error of the file system.
    #[error("file system: {0}")]
    Io(io::Error),
}

impl Error {
    /// Whether the repository is at fault and not the request. This includes [`Error::Locked`]:
    /// after it, libgit2 has forgotten a packed reference that it could not remove.
    pub fn is_broken(&self) -> bool {
        use Error::{DiskFull, DiskReadOnly, Git, Io, Locked, Subversion, Unreadable};
        let is_files = matches!(self, DiskFull | DiskReadOnly | Git(_) | Io(_) | Locked(_));
        is_files || matches!(self, Unreadable { .. } | Subversion)
    }
}

impl From<Rejection> for Error {
    fn from(rejection: Rejection) -> Self {
        let named = |name: String, error: fn(SubclusterName) -> Self| {
            SubclusterName::new(&name).map_or(Self::NoSubcluster(name), error)
        };
        match rejection {
            Rejection::NoSubcluster(name) => Self::NoSubcluster(name),
            Rejection::SubclusterExists(name) => named(name, Self::Exists),
            Rejection::InConflict(name) => named(name, Self::InConflict),
            Rejection::StaleRef { reference, .. } => Self::Stale { name: reference },
            Rejection::StaleRollouts(_) => Self::Stale { name: "the rollouts".into() },
            other => Self::RejectedCommand(other),
        }
    }
}

impl From<git2::Error> for Error {
    fn from(error: git2::Error) -> Self {
        // Compares text: libgit2 keeps errno only as its strerror(3) text.
        match error.message() {
            text if text.contains("No space left on device") => Self::DiskFull,
            text if text.contains("Read-only file system") => Self::DiskReadOnly,
            _ => Self::Git(error),
        }
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Self::DiskFull,
            io::ErrorKind::ReadOnlyFilesystem => Self::DiskReadOnly,
            _ => Self::Io(error),
        }
    }
}
