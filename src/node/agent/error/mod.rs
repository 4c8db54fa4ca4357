//! Why the agent could not update the node.

pub(crate) mod rejection;

use std::io;
use std::path::{Path, PathBuf};

use ecconfigd_api::NodeFailure;
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::system_error::explain;
use ecconfigd_client as client;
use ecconfigd_fleet::node::FailingEdits;
use ecconfigd_momentum::Address;
use ecconfigd_worktree::{self as worktree, TreeRejection};

use self::rejection::UpdateRejection;
use crate::mail_server::reload::ReloadError;

/// A failure of the agent. Its `Display` is the message without the hints.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message describes each variant and its fields")]
#[error("{}", self.to_cause().text())]
pub enum Error {
    /// Nothing is broken, but the user must act first. A reason that other code must recognize gets its own variant.
    Refused(Message),
    Older {
        server: Address,
        subcluster: String,
    },
    /// An automatic update has to wait until the local edits are gone.
    Postponed,
    InvalidEnvironment {
        file: PathBuf,
        line: usize,
        problem: String,
    },
    Remote(#[from] client::Error),
    Worktree(#[from] worktree::Error),
    File {
        path: PathBuf,
        source: io::Error,
    },
    Reload(#[from] ReloadError),
    /// The node still has its previous files. `is_repeat` is set if the revision had already been rejected earlier.
    Rejected {
        rejection: Box<UpdateRejection>,
        is_repeat: bool,
    },
    WouldBeRejected(TreeRejection),
    /// Uncommitted edits keep the node from its assigned release.
    FailingEdits(Box<NodeFailure>),
    /// A failure of the [`AgentHost`](super::AgentHost) that has no variant here, such as a missing password.
    /// The agent passes it on without a retry.
    Host {
        error: Box<dyn std::error::Error + Send + Sync>,
        message: Message,
    },
}

impl ToMessage for Error {
    fn to_message(&self) -> Message {
        match self {
            Self::Refused(message) => message.clone(),
            Self::Older { server, subcluster } => Message::new(format!(
                "{server} has an older revision of {subcluster} than this working copy, or a \
                 different history"
            ))
            .note("the working copy was not changed")
            .hint("if other servers are down, start them, because this one may be out of date")
            .hint(
                "if this is expected, for example after restoring a backup, run `eccfg pull \
                 --allow-older`",
            ),
            Self::Postponed => Message::new(
                "there are uncommitted changes, and cluster.boot has autoupdate=ifunchanged",
            ),
            Self::InvalidEnvironment { file, line, problem } => {
                Message::new(format!("{}: line {line}: {problem}", file.display()))
                    .note("updates are blocked, because this line may affect an ECCFG_ variable")
                    .hint("write each variable as NAME='VALUE' on a line of its own")
            }
            Self::Remote(error) => error.to_message(),
            Self::Worktree(error) => error.to_message(),
            Self::File { path, source } => {
                Message::new(path.display().to_string()).because(explain(source))
            }
            Self::Reload(error) => error.to_message().hint("to retry now, run `eccfg pull`"),
            Self::Rejected { rejection, .. } => rejection.to_message(),
            Self::WouldBeRejected(rejection) => {
                Message::new("the new files would fail the configuration check")
                    .quote(rejection.0.details())
            }
            Self::FailingEdits(failure) => Message::new(
                "pull aborted: the configuration check fails with the uncommitted edits",
            )
            .quote(failure.details())
            .hint("to see the edits, run `eccfg diff`")
            .hint("to discard those to a file, run `eccfg revert FILE`"),
            Self::Host { message, .. } => message.clone(),
        }
    }
}

impl Error {
    pub(crate) fn refused<const N: usize>(message: impl ToMessage, hints: [&str; N]) -> Self {
        const { assert!(N <= 2, "an error has at most two hints") };
        Self::Refused(message.to_message().hints(hints))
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
}

impl From<FailingEdits> for Error {
    fn from(FailingEdits(failure): FailingEdits) -> Self {
        Self::FailingEdits(failure)
    }
}

impl From<git2::Error> for Error {
    fn from(error: git2::Error) -> Self {
        Self::Worktree(error.into())
    }
}
