//! Import and export errors.

use std::collections::BTreeSet;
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
    /// The revisions to export have these secrets, and the administrator has not said what to do with them.
    #[error("nodes that use Subversion cannot read secrets, and would lose these files:{}", indented(.0))]
    HasSecrets(BTreeSet<String>),
    /// No key fits these secrets of the newest revision.
    #[error("this server has no key that decrypts these secrets:{}", indented(.0))]
    Undecryptable(BTreeSet<String>),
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

fn indented(paths: &BTreeSet<String>) -> String {
    paths.iter().map(|path| format!("\n  {path}")).collect()
}
