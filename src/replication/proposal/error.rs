//! Why a command did not take effect.

use std::io;

use ecconfigd_repository::{self as repository, SubclusterName};
use ecconfigd_state::Rejection;

/// A failure of the log, or of the repository that a command changes. `control` decides how much of it clients see.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A repository or a local file failed, or the command does not fit the repository's refs.
    #[error(transparent)]
    Repository(#[from] repository::Error),
    /// The replicated state rejected the change for a reason that has no variant of its own.
    #[error(transparent)]
    RejectedCommand(Rejection),
    /// The cluster did not accept the change. The reason is shown to clients.
    #[error("{0}")]
    Unreplicated(String),
    /// The change may or may not have been committed. The reason is shown to clients.
    #[error("{0}")]
    OutcomeUnknown(String),
}

/// A rejection that a repository could also find gets the repository's error, so that callers handle one form.
impl From<Rejection> for Error {
    fn from(rejection: Rejection) -> Self {
        use repository::Error::{BadRef, Exists, InConflict, NoSubcluster, Stale};
        let named = |name: String, error: fn(SubclusterName) -> repository::Error| {
            SubclusterName::new(&name).map_or(NoSubcluster(name), error)
        };
        Self::Repository(match rejection {
            Rejection::NoSubcluster(name) => NoSubcluster(name),
            Rejection::SubclusterExists(name) => named(name, Exists),
            Rejection::InConflict(name) => named(name, InConflict),
            Rejection::StaleRef { reference, .. } => Stale { name: reference },
            Rejection::StaleRollouts(_) => Stale { name: "the rollouts".into() },
            // This concerns one reference, so a push can retry the others without it.
            Rejection::RefNameConflict { .. }
            | Rejection::ImmutableSchedule(_)
            | Rejection::JointProposal { .. }
            | Rejection::TooManyContributions(_) => BadRef(rejection.to_string()),
            Rejection::Expired => return Self::OutcomeUnknown(rejection.to_string()),
            other => return Self::RejectedCommand(other),
        })
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        Self::Repository(error.into())
    }
}
