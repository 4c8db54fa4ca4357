//! What can go wrong between a node and its server, with the exit code of each error.

use ecconfigd_base::system_error::with_advice;

/// A failed request. Each text names the server and says what to do.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The name or the password is wrong, or the account may not do this.
    #[error("{0}")]
    Authentication(String),
    /// The server does not know the key of this node, or not for this subcluster. Another one may.
    #[error("{0}")]
    UnknownNode(String),
    /// The server cannot be reached, ends the connection too early, or fails.
    #[error("{0}")]
    Connection(String),
    /// The server's certificate is not trusted.
    #[error("{0}")]
    Certificate(String),
    /// The server refuses the request.
    #[error("{0}")]
    Refused(String),
    /// The commit changes files for which other administrators have to approve it.
    #[error("{0}")]
    NeedsApproval(String),
    /// The subcluster, or what was requested of it, does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The subcluster is in CONFLICT, or the request contradicts the state of the server.
    #[error("{0}")]
    Conflict(String),
    /// Somebody else has changed the branch meanwhile, and this push was refused.
    #[error("{subcluster} has newer changes on the server: run `eccfg pull` first")]
    Stale {
        /// The subcluster that the branch belongs to.
        subcluster: String,
    },
    /// This machine failed: its disk, or the repository of the working copy.
    #[error("{0}")]
    Local(String),
}

impl Error {
    /// What an administrator can do about it, if the message does not say so.
    pub fn hint(&self) -> Option<String> {
        None
    }

    /// The exit code, as eccfg(8) lists them.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Refused(_) | Self::NotFound(_) | Self::Conflict(_) | Self::Stale { .. } => 1,
            Self::NeedsApproval(_) => 1,
            Self::Authentication(_) | Self::UnknownNode(_) => 3,
            Self::Connection(_) => 4,
            Self::Certificate(_) => 5,
            Self::Local(_) => 6,
        }
    }

    /// The error for a failure of libgit2. `doing` names the activity.
    pub(crate) fn git(doing: &str, error: &git2::Error) -> Self {
        Self::local(doing, error.message())
    }

    /// The error for a failure of the file system. `doing` names the activity.
    pub(crate) fn io(doing: &str, error: &std::io::Error) -> Self {
        Self::local(doing, &error.to_string())
    }

    fn local(doing: &str, why: &str) -> Self {
        Self::Local(format!("{doing} failed: {}", with_advice(why)))
    }
}
