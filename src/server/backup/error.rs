//! Backup errors.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_repository as repository;

use super::file_rules::MAX_ENTRIES;

/// Why a backup cannot be created, checked or restored.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.to_message())]
pub enum Error {
    /// The archive cannot be written.
    Write(io::Error),
    /// The archive cannot be read.
    Read(io::Error),
    /// A file outside the archive cannot be read or written.
    File {
        /// The path of the file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The input is not a backup.
    NotABackup(Message),
    /// The backup is in an older format.
    Older {
        /// The format number.
        format: u64,
    },
    /// A newer version of ecconfigd created the backup.
    Newer {
        /// The format number.
        format: u64,
        /// The version of ecconfigd that created it.
        program: String,
    },
    /// The archive's content has changed since it was created.
    Corrupt(Message),
    /// A repository of the server is missing, or older than its log.
    Unavailable {
        /// The subcluster name.
        subcluster: String,
        /// The cause.
        source: repository::Error,
    },
    /// A repository is corrupt.
    CorruptRepository {
        /// The subcluster name.
        subcluster: String,
        /// The cause.
        source: repository::Error,
    },
    /// There are more files than a backup can hold.
    TooMany,
    /// The request is not valid for this backup or directory.
    Rejected(Message),
}

impl ToMessage for Error {
    fn to_message(&self) -> Message {
        match self {
            Self::Write(source) => Message::new("cannot write the backup").because(source),
            Self::Read(source) => Message::new("cannot read the backup").because(source),
            Self::File { path, source } => Message::new(path.display().to_string()).because(source),
            Self::NotABackup(message) => Message::new("not an ecconfigd backup").because(message),
            Self::Older { format } => Message::new(format!(
                "the backup is in an older format ({format}), which this version cannot read"
            ))
            .note("it is a tar archive, and its repositories in ecconfigd/repo are plain git")
            .hint("to extract them, run `tar -xf FILE ecconfigd/repo`"),
            Self::Newer { format, program } => Message::new(format!(
                "the backup was created by a newer ecconfigd (format {format})"
            ))
            .note("it is a tar archive, and its repositories in ecconfigd/repo are plain git")
            .hint(format!("use ecconfigd {program} or later")),
            Self::Corrupt(message) => Message::new("the backup is corrupt").because(message),
            Self::Unavailable { subcluster, source } => {
                Message::new(format!("cannot read the repository of subcluster {subcluster}"))
                    .because(source)
                    .note("a running server repairs it if its log or another member has the data")
                    .hint("put the directory back, or run `ecconfigd restore FILE`")
                    .hint("to see what continuing without it would lose, run `ecconfigd recover`")
            }
            Self::CorruptRepository { subcluster, source } => {
                Message::new(format!("subcluster {subcluster} is corrupt")).because(source)
            }
            Self::TooMany => {
                Message::new(format!("too many files for a backup (the limit is {MAX_ENTRIES})"))
                    .hint("run `runuser -u $(stat -c %U .) -- git gc` in each repository")
            }
            Self::Rejected(message) => message.clone(),
        }
    }
}

impl Error {
    pub(super) fn file(path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        |source| Self::File { path, source }
    }

    /// Whether the content is invalid, as opposed to unreadable.
    pub fn is_content_error(&self) -> bool {
        use Error::{Corrupt, CorruptRepository, NotABackup, Unavailable};
        matches!(self, Corrupt(_) | NotABackup(_) | CorruptRepository { .. } | Unavailable { .. })
    }

    /// Whether the disk is full.
    pub fn is_disk_full(&self) -> bool {
        let is_full = |error: &io::Error| {
            matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
        };
        match self {
            Self::Write(error) | Self::File { source: error, .. } => is_full(error),
            Self::CorruptRepository { source, .. } => matches!(source, repository::Error::DiskFull),
            _ => false,
        }
    }
}
