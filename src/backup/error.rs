//! Errors of backups.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use ecconfigd_repository as repository;

use super::file_rules::MAX_ENTRIES;

/// Why a backup cannot be created, checked or restored.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The archive cannot be written.
    #[error("the backup cannot be written: {0}")]
    Write(io::Error),
    /// The archive cannot be read.
    #[error("the backup cannot be read: {0}")]
    Read(io::Error),
    /// A file outside of the archive cannot be read or written.
    #[error("{}: {source}", path.display())]
    File {
        /// The path of the file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The input is no backup.
    #[error("this is no backup of ecconfigd: {0}")]
    NotABackup(String),
    /// The backup was created by a newer program.
    #[error(
        "this backup is of form {format}, and this program (ecconfigd {}) knows form {} and older ones: use ecconfigd {program} or a newer one",
        env!("CARGO_PKG_VERSION"),
        super::manifest::FORMAT
    )]
    Newer {
        /// The version of the format.
        format: u32,
        /// The version of the program.
        program: String,
    },
    /// The content of the archive has changed since it was created.
    #[error("this backup is damaged: {0}")]
    Damaged(String),
    /// The accounts cannot be read, and would be missing in the backup.
    #[error("there would be no accounts in this backup: {0}; fix that first (ecconfigd passwd)")]
    Accounts(String),
    /// A repository is damaged.
    #[error("subcluster {subcluster} is not whole: {source}")]
    CorruptRepository {
        /// The name of the subcluster.
        subcluster: String,
        /// The cause.
        source: repository::Error,
    },
    /// There are more files than a backup can hold.
    #[error(
        "there are more files than a backup can hold ({MAX_ENTRIES}): run git gc in the repositories"
    )]
    TooMany,
    /// The request cannot be fulfilled. The reason is for the administrator.
    #[error("{0}")]
    Refused(String),
}

impl Error {
    pub(super) fn file(path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        |source| Self::File { path, source }
    }

    /// Whether the checked content is at fault, and not the attempt to read it.
    pub fn is_content_error(&self) -> bool {
        use Error::{CorruptRepository, Damaged, Newer, NotABackup};
        matches!(self, Damaged(_) | Newer { .. } | NotABackup(_) | CorruptRepository { .. })
    }

    /// Whether the disk is full.
    pub fn is_full_disk(&self) -> bool {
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
