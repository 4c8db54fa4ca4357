//! Why the agent could not update the node.

use std::io;
use std::path::{Path, PathBuf};

use ecconfigd_base::system_error::with_hint;
use ecconfigd_client as client;
use ecconfigd_momentum::Address;
use ecconfigd_worktree::{self as worktree, TreeRejection};

use super::rejection::{UpdateRejection, failure_of, quote_details};
use crate::mail_server::reload::ReloadError;

/// A failure of the agent. Its `Display` is the message without the hints.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message describes each variant and its fields")]
pub enum Error {
    /// Nothing is broken, but the user must act first. A reason that other code must recognize gets its own variant.
    #[error("{message}")]
    Refused { message: String, hints: Vec<String> },
    #[error(
        "{server} has an older revision of {subcluster} than this working copy, or a different history\n\
         note: the working copy was not changed"
    )]
    Older { server: Address, subcluster: String },
    /// Names the release whose trial was interrupted.
    #[error(
        "{0} was interrupted before it passed its health check\n\
         note: it will be tried again once the mail server is healthy"
    )]
    Deferred(String),
    #[error(
        "{}: line {line}: {problem}\nnote: updates are blocked, because this line may affect an ECCFG_ variable",
        .file.display()
    )]
    InvalidEnvironment { file: PathBuf, line: usize, problem: String },
    #[error(transparent)]
    Remote(#[from] client::Error),
    #[error(transparent)]
    Worktree(#[from] worktree::Error),
    #[error("{path}: {}", with_hint(&.source.to_string()))]
    File { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Reload(#[from] ReloadError),
    /// The node still has its previous files. `is_repeat` is set if the revision had already been rejected earlier.
    #[error("{rejection}")]
    Rejected { rejection: Box<UpdateRejection>, is_repeat: bool },
    #[error("the new files would fail the configuration check{}", quote_details(&failure_of(.0)))]
    WouldBeRejected(TreeRejection),
    #[error("the last good revision now fails the configuration check on this node{}", quote_details(&failure_of(.0)))]
    StableRejected(TreeRejection),
    /// A failure of the [`AgentHost`](super::AgentHost) that has no variant here, such as a missing password.
    /// The agent passes it on without a retry.
    #[error(transparent)]
    Host(Box<dyn std::error::Error + Send + Sync>),
}

impl Error {
    pub(crate) fn refused<const N: usize>(message: impl ToString, hints: [&str; N]) -> Self {
        Self::Refused { message: message.to_string(), hints: at_most_two(hints) }
    }

    /// Attaches a path to an I/O error, for use with `map_err`.
    pub(crate) fn file(path: &Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::File { path, source }
    }

    /// Whether another server might succeed.
    pub fn is_server_specific(&self) -> bool {
        match self {
            Self::Older { .. } => true,
            Self::Remote(error) => error.is_server_specific(),
            _ => false,
        }
    }

    /// Whether the disk is full, read-only or failing.
    pub(crate) fn is_from_disk(&self) -> bool {
        let is_local = matches!(
            self,
            Self::File { .. } | Self::Worktree(_) | Self::Remote(client::Error::Local(_))
        );
        let message = self.to_string();
        let causes = [
            "No space left on device",
            "Disk quota exceeded",
            "Read-only file system",
            "Input/output error",
        ];
        // Compares text: libgit2 keeps errno only as its strerror(3) text.
        is_local && causes.iter().any(|cause| message.contains(cause))
    }

    /// The message followed by its `hint:` lines.
    pub fn with_hints(&self) -> String {
        self.hints().iter().fold(self.to_string(), |text, hint| format!("{text}\nhint: {hint}"))
    }

    /// What the user can do, in at most two sentences.
    pub fn hints(&self) -> Vec<String> {
        match self {
            Self::Refused { hints, .. } => hints.clone(),
            Self::Remote(error) => error.hints(),
            Self::Worktree(error) => error.hints(),
            Self::Older { .. } => at_most_two([
                "if other servers are down, start them, because this one may be out of date",
                "if this is expected, for example after restoring a backup, run `eccfg pull --allow-older`",
            ]),
            Self::Deferred(_) => at_most_two(["to try it again now, run `eccfg pull --retry`"]),
            Self::InvalidEnvironment { .. } => {
                at_most_two(["write each variable as NAME='VALUE' on a line of its own"])
            }
            Self::Rejected { rejection, .. } => rejection.hints(),
            Self::StableRejected(_) => at_most_two(["to see the local edits, run `eccfg diff`"]),
            Self::Reload(_) => at_most_two(["to retry now, run `eccfg pull`"]),
            Self::File { .. } | Self::WouldBeRejected(_) | Self::Host(_) => Vec::new(),
        }
    }
}

impl From<git2::Error> for Error {
    fn from(error: git2::Error) -> Self {
        Self::Worktree(error.into())
    }
}

fn at_most_two<const N: usize>(hints: [&str; N]) -> Vec<String> {
    const { assert!(N <= 2, "an error has at most two hints") };
    hints.map(str::to_owned).into()
}
