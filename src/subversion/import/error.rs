//! Errors of imports and exports.

use std::io;

use ecconfigd_momentum::LiveDirectory;

/// Why a history cannot be converted.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The dump contradicts its format or itself, or cannot be read to its end.
    #[error("{0}")]
    Damaged(String),
    /// The administrator has to do something first.
    #[error("{0}")]
    Refused(String),
    /// The newest revision lacks the directory that nodes check out.
    #[error("the newest revision has no directory {directory}\n  top-level entries: {found:?}")]
    NoLiveDirectory {
        /// The directory that was expected.
        directory: LiveDirectory,
        /// The top-level entries that the revision has.
        found: Vec<String>,
    },
    /// A file on this host failed.
    #[error("a file cannot be written or read: {0}")]
    Io(#[from] io::Error),
    /// The repository failed.
    #[error("the repository cannot be read: {}", .0.message())]
    Git(#[from] git2::Error),
}

impl Error {
    pub(super) fn damaged(what: impl Into<String>) -> Self {
        Self::Damaged(what.into())
    }
}
