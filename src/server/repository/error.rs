//! Repository errors.

use std::io;

use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_git::protocol;
use ecconfigd_git::refs::RefNameConflict;

use crate::{PackInProgress, SubclusterName};

/// A repository error, with its cause for the log. `control` decides how much of it clients see.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.to_message())]
pub enum Error {
    /// The subcluster does not exist.
    NoSubcluster(String),
    /// The name is already in use.
    Exists(SubclusterName),
    /// The repository exists but cannot be opened or read.
    Unreadable {
        /// The name of the subcluster.
        name: String,
        /// The cause.
        source: Box<Self>,
    },
    /// The directory is a Subversion repository of the original ecconfigd.
    Subversion,
    /// The branch, revision, file or object does not exist.
    NotFound(Message),
    /// The request violates the git protocol.
    #[error(transparent)]
    Protocol(#[from] protocol::Error),
    /// The pushed pack is invalid or not allowed.
    BadPack(String),
    /// The client is no longer waiting for the result.
    Cancelled,
    /// A subcluster and `global` together have more files than a reader may list.
    TooManyFiles {
        /// The maximum number of files.
        limit: usize,
    },
    /// The subcluster's repository is empty.
    NoRevisions(SubclusterName),
    /// The name of one ref would be a directory in the name of another.
    RefNameConflict(RefNameConflict),
    /// Another program holds a lock that the change needs.
    Locked(String),
    /// The subcluster is in CONFLICT.
    InConflict(SubclusterName),
    /// The repository is corrupt. The description is shown to clients.
    Corrupt(String),
    /// A ref does not have the old value that the change expects.
    Stale {
        /// The full ref name.
        name: String,
    },
    /// The file system that holds the repositories is full.
    DiskFull,
    /// The file system that holds the repositories is mounted read-only.
    DiskReadOnly,
    /// Another request is building the same pack. Retry when it has finished.
    InProgress(PackInProgress),
    /// libgit2 failed.
    Git(git2::Error),
    /// A file operation failed.
    Io(io::Error),
}

impl ToMessage for Error {
    fn to_message(&self) -> Message {
        match self {
            Self::NoSubcluster(name) => {
                Message::new(format!("subcluster \"{name}\" does not exist"))
            }
            Self::Exists(name) => Message::new(format!("subcluster \"{name}\" already exists")),
            Self::Unreadable { name, .. } => {
                Message::new(format!("cannot read the repository of subcluster {name}"))
            }
            Self::Subversion => Message::new(
                "the directory contains a Subversion repository from the original ecconfigd",
            ),
            Self::NotFound(message) => message.clone(),
            Self::Protocol(error) => Message::new(error.to_string()),
            Self::BadPack(reason) => Message::new(reason),
            Self::Cancelled => Message::new("the client disconnected"),
            Self::TooManyFiles { limit } => Message::new(format!(
                "the subcluster and global together have more than {limit} files"
            )),
            Self::NoRevisions(name) => {
                Message::new(format!("subcluster {name} has no revisions yet"))
            }
            Self::RefNameConflict(conflict) => Message::new(conflict.to_string()),
            Self::Locked(name) => {
                Message::new(format!("{name} is locked by another process; try again"))
            }
            Self::InConflict(name) => Message::new(format!(
                "subcluster {name} is in CONFLICT and rejects pulls and commits"
            ))
            .hint(format!(
                "to resolve it, run `eccfg subcluster resolve {name}` as an administrator"
            )),
            Self::Corrupt(damage) => Message::new(damage),
            Self::Stale { name } => Message::new(format!(
                "{name} changed while this request was being processed; try again"
            )),
            Self::DiskFull => Message::new("the disk is full"),
            Self::DiskReadOnly => Message::new("the file system is mounted read-only"),
            Self::InProgress(_) => {
                Message::new("the same data is being prepared for another fetch; try again")
            }
            Self::Git(error) => Message::new(format!("git: {error}")),
            Self::Io(source) => Message::new("I/O error").because(source),
        }
    }
}

impl Error {
    /// Whether the repository, not the request, caused the error. This includes [`Error::Locked`], because libgit2
    /// drops a packed ref from its cache even if it failed to remove it.
    pub fn is_broken(&self) -> bool {
        use Error::{DiskFull, DiskReadOnly, Git, Io, Locked, Subversion, Unreadable};
        let is_storage_error = matches!(self, DiskFull | DiskReadOnly | Git(_) | Io(_) | Locked(_));
        is_storage_error || matches!(self, Unreadable { .. } | Subversion)
    }

    /// Whether the cause is a full or read-only disk, which no repair can fix.
    pub fn is_disk_unwritable(&self) -> bool {
        match self {
            Self::Unreadable { source, .. } => source.is_disk_unwritable(),
            _ => matches!(self, Self::DiskFull | Self::DiskReadOnly),
        }
    }
}

impl From<git2::Error> for Error {
    fn from(error: git2::Error) -> Self {
        // Compares text: libgit2 keeps errno only as its strerror(3) text.
        match error.message() {
            text if text.contains("No space left on device") => Self::DiskFull,
            text if text.contains("Disk quota exceeded") => Self::DiskFull,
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

#[cfg(test)]
mod tests {
    use nix::libc::{EDQUOT, ENOSPC, EROFS};

    use super::*;

    #[test]
    fn unwritable_disk_is_recognized_in_system_and_libgit2_errors() {
        for code in [ENOSPC, EDQUOT, EROFS] {
            let system = io::Error::from_raw_os_error(code);
            let libgit2 = git2::Error::from_str(&format!("failed to write: {system}"));
            assert!(Error::from(system).is_disk_unwritable(), "{code}");
            assert!(Error::from(libgit2).is_disk_unwritable(), "{code}");
        }
    }
}
