//! Repository errors.

use std::io;

use ecconfigd_git::protocol;

use crate::{PackInProgress, SubclusterName};

/// A repository error, with its cause for the log. `control` decides how much of it clients see.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The subcluster does not exist.
    #[error("subcluster \"{0}\" does not exist")]
    NoSubcluster(String),
    /// The name is already in use.
    #[error("subcluster \"{0}\" already exists")]
    Exists(SubclusterName),
    /// The repository exists but cannot be opened or read.
    #[error("cannot read the repository of subcluster {name}")]
    Unreadable {
        /// The name of the subcluster.
        name: String,
        /// The cause.
        source: Box<Self>,
    },
    /// The directory is a Subversion repository of the original ecconfigd.
    #[error("the directory contains a Subversion repository from the original ecconfigd")]
    Subversion,
    /// The branch, revision, file or object does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The request violates the git protocol.
    #[error(transparent)]
    Protocol(#[from] protocol::Error),
    /// The pushed pack is invalid or not allowed.
    #[error("{0}")]
    BadPack(String),
    /// The client is no longer waiting for the result.
    #[error("the client disconnected")]
    Cancelled,
    /// A ref cannot be created or updated. The reason is shown to clients.
    #[error("{0}")]
    BadRef(String),

    /// Another program holds a lock that the change needs.
    #[error("{0} is locked by another process; try again")]
    Locked(String),
    /// The subcluster is in CONFLICT.
    #[error(
        "subcluster {0} is in CONFLICT and rejects pulls and commits\n\
         hint: to resolve it, run `eccfg subcluster resolve {0}` as an administrator"
    )]
    InConflict(SubclusterName),
    /// The repository is corrupt. The description is shown to clients.
    #[error("{0}")]
    Corrupt(String),
    /// A ref does not have the old value that the change expects.
    #[error("{name} changed while this request was being processed; try again")]
    Stale {
        /// The full ref name.
        name: String,
    },

    /// The file system that holds the repositories is full.
    #[error("the disk is full")]
    DiskFull,
    /// The file system that holds the repositories is mounted read-only.
    #[error("the file system is mounted read-only")]
    DiskReadOnly,
    /// Another request is building the same pack. Retry when it has finished.
    #[error("the same data is being prepared for another fetch; try again")]
    InProgress(PackInProgress),
    /// libgit2 failed.
    #[error("git: {0}")]
    Git(git2::Error),
    /// A file operation failed.
    #[error("I/O error: {0}")]
    Io(io::Error),
}

impl Error {
    /// Whether the repository, not the request, caused the error. This includes [`Error::Locked`], because libgit2
    /// drops a packed ref from its cache even if it failed to remove it.
    pub fn is_broken(&self) -> bool {
        use Error::{DiskFull, DiskReadOnly, Git, Io, Locked, Subversion, Unreadable};
        let is_storage_error = matches!(self, DiskFull | DiskReadOnly | Git(_) | Io(_) | Locked(_));
        is_storage_error || matches!(self, Unreadable { .. } | Subversion)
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
