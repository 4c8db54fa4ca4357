//! Why the working copy cannot be read or changed.

use std::io;
use std::path::{Path, PathBuf};

/// A failed operation on a working copy.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A person has to do something first.
    #[error("{0}")]
    Refused(String),
    /// The path cannot be a working copy.
    #[error("{0}")]
    Usage(String),
    /// The check has refused the new files.
    #[error("{0}")]
    Check(String),
    /// The mail server has not confirmed the new files.
    #[error("{0}")]
    Unconfirmed(String),
    /// A file or directory cannot be read or written.
    #[error("{path}: {source}")]
    File {
        /// Its path.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// A repository cannot be read or written.
    #[error(transparent)]
    Git(#[from] git2::Error),
}

impl Error {
    pub(crate) fn file(path: &Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::File { path, source }
    }
}
