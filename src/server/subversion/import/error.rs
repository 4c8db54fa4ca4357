//! Import and export errors.

use std::collections::BTreeSet;
use std::io;

use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_momentum::LiveDirectory;

/// Why a history cannot be converted.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.to_message())]
pub enum Error {
    /// The dump is malformed, inconsistent or truncated.
    Corrupt(Message),
    /// The administrator must resolve something first.
    Rejected(Message),
    /// The newest revision lacks the directory that nodes check out.
    NoLiveDirectory {
        /// The directory that was expected.
        directory: LiveDirectory,
        /// The top-level entries that the revision has.
        found: Vec<String>,
    },
    /// The revisions to export have these secrets, and the administrator has not said what to do with them.
    HasSecrets(BTreeSet<String>),
    /// No key fits these secrets of the newest revision.
    Undecryptable(BTreeSet<String>),
    /// A local file cannot be read or written.
    Io(#[from] io::Error),
    /// libgit2 reported an error.
    Git(#[from] git2::Error),
}

impl ToMessage for Error {
    fn to_message(&self) -> Message {
        match self {
            Self::Corrupt(message) => message.clone(),
            Self::Rejected(message) => message.clone(),
            Self::NoLiveDirectory { directory, found } => {
                Message::new(format!("the latest revision has no directory {directory}"))
                    .detail(format!("top-level entries: {found:?}"))
            }
            Self::HasSecrets(paths) => Message::new(
                "nodes that use Subversion cannot read secrets, and would lose these files:",
            )
            .quote(paths),
            Self::Undecryptable(paths) => {
                Message::new("this server has no key that decrypts these secrets:").quote(paths)
            }
            Self::Io(source) => Message::new("I/O error").because(source),
            Self::Git(error) => {
                Message::new(format!("cannot read the repository: {}", error.message()))
            }
        }
    }
}

impl Error {
    pub(super) fn corrupt(what: impl Into<Message>) -> Self {
        Self::Corrupt(what.into())
    }
}
