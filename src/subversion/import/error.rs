//! Import and export errors.

use std::io;

use ecconfigd_momentum::LiveDirectory;

/// Why a history cannot be converted.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The dump is malformed, inconsistent or truncated.
    #[error("{0}")]
    Corrupt(String),
    /// The administrator must resolve something first.
    #[error("{0}")]
    Rejected(String),
    /// The newest revision lacks the directory that nodes check out.
    #[error("the latest revision has no directory {directory}\n  top-level entries: {found:?}")]
    NoLiveDirectory {
        /// The directory that was expected.
        directory: LiveDirectory,
        /// The top-level entries that the revision has.
        found: Vec<String>,
    },
    /// A local file cannot be read or written.
    #[error("I/O error: {0}")]
    Io(#[from] io::Error),
    /// libgit2 reported an error.
    #[error("cannot read the repository: {}", .0.message())]
    Git(#[from] git2::Error),
}

impl Error {
    pub(super) fn corrupt(what: impl Into<String>) -> Self {
        Self::Corrupt(what.into())
    }
}
