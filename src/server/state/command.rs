//! The commands in the log, and their outcomes.

use std::sync::Arc;

use ecconfigd_accounts::{AccountChange, AccountEdit};
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::state_format::{self, OLDEST_FORMAT};
use ecconfigd_fleet::rollout::{ChangeOptions, TrafficSeries};
use ecconfigd_git::refs::RefNameConflict;
use serde::{Deserialize, Serialize};

use crate::waiting::{MAX_CONTRIBUTIONS, MAX_RETAINED, MAX_WAITING};
use crate::{
    ApiTokenChange, ChangeTransition, JoinTokenChange, NodeKeyChange, NodeKeyRejection,
    OutboxChange, SubclusterChange,
};

/// A change that every member applies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Changes one or more subclusters atomically.
    ChangeSubclusters {
        /// The changes, at most one per subcluster.
        changes: Vec<SubclusterChange>,
        /// The host name of the submitting member. A pinned subcluster accepts commits from only one member.
        member: String,
        /// Whether a commit to `global` changes what anybody may do.
        changes_rules: bool,
        /// What the author has asked for, if the command moves `boot`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        options: Option<Box<ChangeOptions>>,
        /// What happens to the proposals and scheduled changes whose branches the command moves.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        transitions: Vec<ChangeTransition>,
    },
    /// Deletes a subcluster.
    DeleteSubcluster {
        /// The name of the subcluster.
        subcluster: String,
    },
    /// Creates, changes or removes an account if it still has its old value.
    ChangeAccount(AccountChange),
    /// Registers or revokes a node's key.
    ChangeNodeKeys(NodeKeyChange),
    /// Creates or revokes join tokens.
    ChangeJoinTokens(JoinTokenChange),
    /// Creates or revokes an API token, or records its use.
    ChangeApiTokens(ApiTokenChange),
    /// Creates or destroys a key for secrets.
    ChangeSecretKeys(crate::SecretKeyChange),
    /// Only records the request's events, such as the reading of a secret.
    RecordAudit,
    /// Queues notifications, or records an attempt to deliver one.
    ChangeNotifications(OutboxChange),
    /// Stores the time series of a rollout, or a later version of it.
    RecordTraffic(Arc<TrafficSeries>),
    /// Removes whatever has expired. Nothing else deletes because of a clock.
    Expire {
        /// The time of the [`ExpiryClock`](crate::ExpiryClock), in Unix seconds.
        now: i64,
        /// How many days audit records are kept; `None` if the settings are unusable.
        audit_days: Option<u32>,
    },
    /// Allows a server to become a member.
    AdmitMember {
        /// The server's host name, in lowercase.
        name: String,
        /// The server's key ID.
        key: String,
    },
    /// Revokes the admission of a server.
    RemoveMember {
        /// The host name under which the server was admitted.
        name: String,
    },
    /// Records that an admitted server has started, for the first time or with an empty disk.
    AnnounceMember {
        /// The server's key ID.
        key: String,
        /// The ID of the server's new log.
        id: u64,
    },
    /// Raises the cluster's format. The leader appends it once every member supports that format.
    RaiseFormat {
        /// The new format.
        #[serde(deserialize_with = "state_format::deserialize_known")]
        format: u32,
    },
}

impl Command {
    /// The format that a member must support to read and apply this command.
    pub fn required_format(&self) -> u32 {
        // There is no wildcard, so that a new command has to name its format.
        match self {
            Self::ChangeSubclusters { .. }
            | Self::DeleteSubcluster { .. }
            | Self::ChangeAccount(_)
            | Self::ChangeNodeKeys(_)
            | Self::ChangeJoinTokens(_)
            | Self::ChangeApiTokens(_)
            | Self::ChangeSecretKeys(_)
            | Self::RecordAudit
            | Self::ChangeNotifications(_)
            | Self::RecordTraffic(_)
            | Self::Expire { .. }
            | Self::AdmitMember { .. }
            | Self::RemoveMember { .. }
            | Self::AnnounceMember { .. } => OLDEST_FORMAT,
            Self::RaiseFormat { format } => *format,
        }
    }

    /// The changes of a [`Command::ChangeSubclusters`]; empty for other commands.
    pub fn subcluster_changes(&self) -> &[SubclusterChange] {
        match self {
            Self::ChangeSubclusters { changes, .. } => changes,
            _ => &[],
        }
    }

    /// The transitions of a [`Command::ChangeSubclusters`]; empty for other commands.
    pub fn transitions(&self) -> &[ChangeTransition] {
        match self {
            Self::ChangeSubclusters { transitions, .. } => transitions,
            _ => &[],
        }
    }

    /// Whether the command only takes access away. Nothing that an intruder can fill may block such a command.
    pub fn is_revocation(&self) -> bool {
        match self {
            Self::ChangeAccount(AccountChange { from, edit, .. }) => match edit {
                AccountEdit::Delete { .. } => true,
                AccountEdit::SetRights(rights) => {
                    from.as_ref().is_some_and(|from| from.rights.includes(rights))
                }
                AccountEdit::Create(_) | AccountEdit::SetPassword { .. } => false,
            },
            Self::ChangeApiTokens(
                ApiTokenChange::Revoke { .. } | ApiTokenChange::LogOut { .. },
            )
            | Self::ChangeJoinTokens(JoinTokenChange::Revoke { .. })
            | Self::ChangeNodeKeys(NodeKeyChange::Revoke { .. }) => true,
            _ => false,
        }
    }
}

/// The outcome of a command, which is the same on every member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The command took effect.
    Applied,
    /// An earlier entry with the same request ID took effect.
    AlreadyApplied,
    /// The command was rejected and changed nothing.
    Rejected(Rejection),
}

/// Why a command was rejected. A variant with a single field holds the name of the subcluster or account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{}", self.to_message())]
pub enum Rejection {
    /// The outcome of an earlier attempt, if there was one, is no longer stored.
    Expired,
    /// The sender's password, role, token or key has changed since the request was authenticated.
    CredentialEnded,
    /// One of [`Authority::relies_on`](crate::Authority::relies_on) has changed.
    SupportingCredentialEnded,
    /// The request was authorized under earlier rules.
    StaleRules,
    /// The sender has caused too many audit records.
    TooFrequent {
        /// The account or token.
        who: String,
        /// How long the sender has to wait.
        seconds: i64,
    },
    /// The subcluster does not exist.
    NoSubcluster(String),
    /// The subcluster already exists.
    SubclusterExists(String),
    /// The change was prepared for a subcluster that has been deleted, and whose name is in use again.
    StaleSubcluster(String),
    /// An undeletion does not match the last deletion of this name.
    StaleDeletion(String),
    /// The command has two changes for one subcluster.
    RepeatedSubcluster(String),
    /// A reference does not have the expected old value.
    StaleRef {
        /// The subcluster of the reference.
        subcluster: String,
        /// The full name of the reference.
        reference: String,
    },
    /// The new rollout state was computed from an outdated one.
    StaleRollouts(String),
    /// The key of a server that is to be admitted belongs to the server with this name.
    KeyInUse(String),
    /// The account does not have the expected old value.
    StaleAccount(String),
    /// The change would leave the cluster without an administrator.
    LastAdministrator(String),
    /// A new token names another parent than its sender, or the sender cannot create a token or a proposal.
    WrongParent,
    /// The account has used up its budget of proposals and scheduled changes.
    TooManyWaiting {
        /// The submitter's account.
        account: String,
        /// The subcluster of the changes.
        subcluster: String,
    },
    /// The account has used up its budget of changes, including cancelled ones.
    TooManyCancelled {
        /// The submitter's account.
        account: String,
        /// The subcluster of the changes.
        subcluster: String,
    },
    /// A push would move or delete the branch of this scheduled change.
    ImmutableSchedule(String),
    /// A push would move or delete one half of a joint proposal.
    JointProposal {
        /// The name of the proposal.
        name: String,
        /// The subcluster of the other half.
        other: String,
    },
    /// A new scheduled change builds on this one, which no longer waits.
    PredecessorEnded(String),
    /// The record of this proposal would grow too large.
    TooManyContributions(String),
    /// The current key is not the expected one, or a key that a commit needs has been destroyed.
    StaleSecretKeys(String),
    /// git stores each reference as a file, so one name cannot be a directory prefix of another.
    RefNameConflict {
        /// The full name of the reference that the command sets.
        reference: String,
        /// The full name of the conflicting reference.
        other: String,
    },
    /// The subcluster is in CONFLICT.
    InConflict(String),
    /// The subcluster accepts commits only through another member.
    Pinned {
        /// The pinned subcluster.
        subcluster: String,
        /// The host name of the member that it is pinned to.
        master: String,
    },
    /// A node key or join token is invalid.
    #[error(transparent)]
    NodeKey(NodeKeyRejection),
    /// An API token cannot be created.
    #[error(transparent)]
    ApiToken(crate::ApiTokenRejection),
}

impl ToMessage for Rejection {
    fn to_message(&self) -> Message {
        match self {
            Self::Expired => Message::new(
                "this server is too far behind the others, so the change may or may not have been \
                 committed",
            )
            .hint("check before you retry"),
            Self::CredentialEnded => {
                Message::new("the password, token or key of this request is no longer valid")
                    .note("nothing was changed")
            }
            Self::SupportingCredentialEnded => Message::new(
                "an approval or a token that this request depends on is no longer valid",
            )
            .note("nothing was changed"),
            Self::StaleRules => Message::new("global/ecconfigd.conf was changed concurrently")
                .note("nothing was changed; try again"),
            Self::TooFrequent { who, seconds } => {
                Message::new(format!("too many audited requests by {who}"))
                    .note(format!("nothing was changed; try again in {seconds} s"))
            }
            Self::NoSubcluster(name) => {
                Message::new(format!("subcluster \"{name}\" does not exist"))
            }
            Self::SubclusterExists(name) => {
                Message::new(format!("subcluster \"{name}\" already exists"))
            }
            Self::StaleSubcluster(name) => {
                Message::new(format!("subcluster {name} was deleted and created again"))
                    .note("nothing was changed")
            }
            Self::StaleDeletion(name) => {
                Message::new(format!("deleted subcluster {name} was changed concurrently"))
                    .note("nothing was changed; try again")
            }
            Self::RepeatedSubcluster(name) => Message::new(format!(
                "internal error: one replication log entry changes subcluster {name} twice"
            )),
            Self::StaleRef { reference, .. } => {
                Message::new(format!("{reference} was changed concurrently"))
            }
            Self::StaleRollouts(name) => Message::new(format!(
                "the rollout state of subcluster {name} was changed concurrently"
            )),
            Self::KeyInUse(name) => Message::new(format!("this key belongs to member {name}"))
                .note("the machine may be a clone, and members tell each other apart by their keys")
                .hint(
                    "stop ecconfigd on the new server, empty its /var/ecconfigd, start it and join \
                     again",
                )
                .hint(format!("to rename {name}, first run `ecconfigd members remove {name}`")),
            Self::StaleAccount(name) => {
                Message::new(format!("account \"{name}\" was changed concurrently"))
                    .note("nothing was changed; try again")
            }
            Self::LastAdministrator(name) => Message::new(format!(
                "account \"{name}\" is the only administrator who can manage accounts"
            ))
            .note("nothing was changed")
            .hint("to add another one first, run `eccfg account add --role administrator NAME`"),
            Self::WrongParent => Message::new(
                "internal error: the credential of this request cannot be the parent of what it \
                 creates",
            ),
            Self::TooManyWaiting { account, subcluster } => Message::new(format!(
                "{account} has reached its limit of {MAX_WAITING} proposals and scheduled changes \
                 in {subcluster}"
            ))
            .hint("to find one to reject or cancel, run `eccfg changes`"),
            Self::TooManyCancelled { account, subcluster } => Message::new(format!(
                "{account} has reached its limit of {MAX_RETAINED} waiting and cancelled changes \
                 in {subcluster}"
            ))
            .note("the servers are removing the oldest cancelled ones; try again in a minute"),
            Self::ImmutableSchedule(name) => Message::new(format!(
                "{name} is a scheduled change, which cannot be updated or deleted"
            ))
            .hint(format!("to cancel it, run `eccfg undo {name}`")),
            Self::JointProposal { name, other } => Message::new(format!(
                "proposal {name} also changes {other}, so one half cannot be updated or deleted"
            ))
            .hint(format!("to delete both halves, run `eccfg reject {name}`")),
            Self::PredecessorEnded(name) => Message::new(format!(
                "the change builds on scheduled change {name}, which has just been deployed or \
                 cancelled"
            ))
            .hint("pull, then schedule the change again"),
            Self::TooManyContributions(name) => Message::new(format!(
                "proposal {name} shares more than {MAX_CONTRIBUTIONS} commits with other pushes"
            ))
            .hint("squash its commits, and push them under a new name"),
            Self::StaleSecretKeys(name) => Message::new(format!(
                "the secret keys of subcluster {name} were changed concurrently"
            ))
            .note("nothing was changed; try again"),
            Self::RefNameConflict { reference, other } => {
                Message::new(format!("{reference} and {other} cannot both exist"))
            }
            Self::InConflict(name) => Message::new(format!("subcluster {name} is in CONFLICT")),
            Self::Pinned { subcluster, master } => Message::new(format!(
                "subcluster {subcluster} is pinned to {master}, which is unreachable; wait for \
                 it, or unpin the subcluster with `eccfg subcluster resume {subcluster} NODE`"
            )),
            Self::NodeKey(rejection) => rejection.to_message(),
            Self::ApiToken(rejection) => rejection.to_message(),
        }
    }
}

impl From<RefNameConflict> for Rejection {
    fn from(RefNameConflict { reference, other }: RefNameConflict) -> Self {
        Self::RefNameConflict { reference, other }
    }
}
