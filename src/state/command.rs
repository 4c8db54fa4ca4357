//! What the log carries, and what can come of it.

use ecconfigd_accounts::AccountChange;
use ecconfigd_base::audit::AuditRecord;
use serde::{Deserialize, Serialize};

use crate::{NodeKeyChange, NodeKeyRejection, OutboxChange, Overrides, Refs, SubclusterChange};

/// A change that every member applies. A member submits a command again if the response is lost, so each can
/// be in the log more than once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Changes one or several subclusters: all of them, or none.
    ChangeSubclusters {
        /// At most one for each subcluster.
        changes: Vec<SubclusterChange>,
        /// The host name of the member that submits the command. A pinned subcluster accepts commits from one only.
        member: String,
    },
    /// Deletes a subcluster. Members keep its repository for a while.
    DeleteSubcluster {
        /// Its name.
        subcluster: String,
    },
    /// Accepts a repository that an administrator has changed or added by hand on a standalone server.
    AdoptRepository {
        /// The name of its subcluster.
        subcluster: String,
        /// All references that it has.
        refs: Refs,
        /// The overrides that it has.
        overrides: Overrides,
    },
    /// Creates, changes or removes an account if it still has its old value, so that a retry cannot undo a later change.
    ChangeAccount(AccountChange),
    /// Registers or revokes the key of a node, or creates a join token.
    ChangeNodeKeys(NodeKeyChange),
    /// Adds an audit record for a change that has no command of its own, or whose command names no author.
    RecordAudit {
        /// A random number that tells a retry from a second, identical change.
        id: u64,
        /// Who changed what.
        record: AuditRecord,
    },
    /// Queues notifications, or records an attempt to deliver one.
    ChangeNotifications(OutboxChange),
    /// Allows a server to become a member.
    AdmitMember {
        /// Its host name, in lower case.
        name: String,
        /// The id of its key.
        key: String,
    },
    /// Revokes the admission of a server.
    RemoveMember {
        /// The host name under which it was admitted.
        name: String,
    },
    /// Records that an admitted server has started, for the first time or with an empty disk.
    AnnounceMember {
        /// The id of its key.
        key: String,
        /// The number of its new log.
        id: u64,
    },
}

impl Command {
    /// The changes of a [`Command::ChangeSubclusters`]; empty for other commands.
    pub fn subcluster_changes(&self) -> &[SubclusterChange] {
        match self {
            Self::ChangeSubclusters { changes, .. } => changes,
            _ => &[],
        }
    }
}

/// What came of a command. It is the same on every member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The state has what the command asks for.
    Applied,
    /// The state had it before, which is why this precondition failed. Usually the command is a retry.
    AlreadyApplied(Rejection),
    /// Nothing has changed.
    Rejected(Rejection),
}

/// Why a command was rejected. A variant with a single field holds the name of the subcluster or account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Rejection {
    /// The subcluster does not exist.
    #[error("there is no subcluster \"{0}\"")]
    NoSubcluster(String),
    /// The subcluster to be created exists.
    #[error("there is a subcluster \"{0}\" already")]
    SubclusterExists(String),
    /// The command has two changes for one subcluster.
    #[error("subcluster {0} is changed twice in one command")]
    RepeatedSubcluster(String),
    /// A reference does not have the expected old value.
    #[error("{reference} has been changed by somebody else")]
    StaleRef {
        /// The subcluster that has the reference.
        subcluster: String,
        /// Its full name.
        reference: String,
    },
    /// The new state of the rollouts was computed from an outdated one.
    #[error("the rollouts of {0} have been changed by somebody else")]
    StaleRollouts(String),
    /// The account does not have the expected old value.
    #[error("the account {0} has been changed by somebody else")]
    StaleAccount(String),
    /// git stores a reference as a file, which cannot be the directory of another one.
    #[error("{reference} and {other} cannot both exist")]
    RefNameConflict {
        /// The full name of the reference that the command sets.
        reference: String,
        /// The full name of the one that is in its way.
        other: String,
    },
    /// The subcluster is in CONFLICT.
    #[error("subcluster {0} is in CONFLICT")]
    InConflict(String),
    /// The subcluster accepts commits through another member only.
    #[error(
        "commits to {subcluster} are accepted through {master} only (eccfg subcluster override), and {master} cannot be reached; commit when it is back, or end the override: eccfg subcluster resume {subcluster} NODE"
    )]
    Pinned {
        /// The pinned subcluster.
        subcluster: String,
        /// The host name of that member.
        master: String,
    },
    /// A node key or a join token is not acceptable.
    #[error(transparent)]
    NodeKey(NodeKeyRejection),
}
