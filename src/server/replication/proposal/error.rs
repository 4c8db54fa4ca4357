//! Why a command did not take effect.

use std::io;

use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_repository::{self as repository, SubclusterName};
use ecconfigd_state::Rejection;

/// A failure of the log, or of the repository that a command changes. `control` decides how much of it clients see.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.to_message())]
pub enum Error {
    /// A repository or a local file failed, or the command does not fit the repository's refs.
    #[error(transparent)]
    Repository(#[from] repository::Error),
    /// The replicated state rejected the change for a reason that has no variant of its own.
    #[error(transparent)]
    RejectedCommand(Rejection),
    /// The replicated state rejected the update of one ref.
    #[error(transparent)]
    RejectedRef(Rejection),
    /// A server cannot be admitted or removed, or a member is too old for a change. The reason is shown to clients.
    RejectedMembership(Message),
    /// The rules forbid an import from Subversion. The reason is shown to clients.
    RejectedImport(Message),
    /// The server to remove is not a member. The reason is shown to clients.
    NoMember(Message),
    /// The cluster did not accept the change. The reason is shown to clients.
    Unreplicated(Message),
    /// The change may or may not have been committed. The reason is shown to clients.
    OutcomeUnknown(Message),
}

impl ToMessage for Error {
    fn to_message(&self) -> Message {
        match self {
            Self::Repository(error) => error.to_message(),
            Self::RejectedCommand(rejection) => rejection.to_message(),
            Self::RejectedRef(rejection) => rejection.to_message(),
            Self::RejectedMembership(message) => message.clone(),
            Self::RejectedImport(message) => message.clone(),
            Self::NoMember(message) => message.clone(),
            Self::Unreplicated(message) => message.clone(),
            Self::OutcomeUnknown(message) => message.clone(),
        }
    }
}

/// A rejection that a repository could also find gets the repository's error, so that callers handle one form.
impl From<Rejection> for Error {
    fn from(rejection: Rejection) -> Self {
        use repository::Error::{Exists, InConflict, NoSubcluster, Stale};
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
            | Rejection::TooManyContributions(_) => return Self::RejectedRef(rejection),
            Rejection::Expired => return Self::OutcomeUnknown(rejection.to_message()),
            other => return Self::RejectedCommand(other),
        })
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        Self::Repository(error.into())
    }
}
