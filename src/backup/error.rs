//! Backup errors.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use ecconfigd_repository as repository;

use super::file_rules::MAX_ENTRIES;

/// Why a backup cannot be created, checked or restored.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The archive cannot be written.
    #[error("cannot write the backup: {0}")]
    Write(io::Error),
    /// The archive cannot be read.
    #[error("cannot read the backup: {0}")]
    Read(io::Error),
    /// A file outside the archive cannot be read or written.
    #[error("{}: {source}", path.display())]
    File {
        /// The path of the file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The input is not a backup.
    #[error("not an ecconfigd backup: {0}")]
    NotABackup(String),
    /// The backup is in an older format.
    #[error(
        "the backup is in an older format ({format}), which this version cannot read\n\
         note: it is a tar archive, and its repositories in ecconfigd/repo are plain git\n\
         hint: to extract them, run `tar -xf FILE ecconfigd/repo`"
    )]
    Older {
        /// The format number.
        format: u64,
    },
    /// A newer version of ecconfigd created the backup.
    #[error(
        "the backup was created by a newer ecconfigd (format {format})\n\
         note: it is a tar archive, and its repositories in ecconfigd/repo are plain git\n\
         hint: use ecconfigd {program} or later"
    )]
    Newer {
        /// The format number.
        format: u64,
        /// The version of ecconfigd that created it.
        program: String,
    },
    /// The archive's content has changed since it was created.
    #[error("the backup is corrupt: {0}")]
    Corrupt(String),
    /// The accounts cannot be read, so the backup would lack them.
    #[error(
        "cannot back up the accounts: {0}\n\
         hint: repair the accounts file first; to create an account, run `ecconfigd users add NAME`"
    )]
    Accounts(String),
    /// A repository is corrupt.
    #[error("subcluster {subcluster} is corrupt: {source}")]
    CorruptRepository {
        /// The subcluster name.
        subcluster: String,
        /// The cause.
        source: repository::Error,
    },
    /// There are more files than a backup can hold.
    #[error(
        "too many files for a backup (the limit is {MAX_ENTRIES})\nhint: run `git gc` in each repository"
    )]
    TooMany,
    /// The request is not valid for this backup or directory.
    #[error("{0}")]
    Rejected(String),
}

impl Error {
    pub(super) fn file(path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        |source| Self::File { path, source }
    }

    /// Whether the content is invalid, as opposed to unreadable.
    pub fn is_content_error(&self) -> bool {
        use Error::{Corrupt, CorruptRepository, NotABackup};
        matches!(self, Corrupt(_) | NotABackup(_) | CorruptRepository { .. })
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
