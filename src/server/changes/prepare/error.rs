//! Why the server cannot build a requested change.

use ecconfigd_base::message::Message;
use ecconfigd_repository as repository;

/// The reasons in the first two variants are shown to clients.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file operation has an invalid path or content, so no repository would accept it.
    #[error("{0}")]
    InvalidOperation(Message),
    /// An edit, a merge or an undo cannot be applied to the repository's files.
    #[error("{0}")]
    Inapplicable(Message),
    /// A repository cannot be read or written, or lacks the revision.
    #[error(transparent)]
    Repository(#[from] repository::Error),
}

impl From<git2::Error> for Error {
    fn from(error: git2::Error) -> Self {
        Self::Repository(error.into())
    }
}
