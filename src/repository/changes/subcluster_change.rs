//! The form of every change of a subcluster, in the replicated log too.

use std::time::{SystemTime, UNIX_EPOCH};

use ecconfigd_fleet::rollout::Rollouts;
use ecconfigd_git::protocol::Id;
use git2::{Signature, Time};
use serde::{Deserialize, Serialize};

use crate::Error;

/// A change of one subcluster. Applying it a second time changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubclusterChange {
    /// The name of the subcluster.
    pub subcluster: String,
    /// The operation.
    pub change: Operation,
    /// Who requested the change.
    pub author: Author,
}

/// An operation on a subcluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// Moves references.
    Move(RefTransaction),
    /// Creates the subcluster with these references.
    Create(RefTransaction),
    /// Puts the subcluster into CONFLICT.
    BeginConflict,
    /// Ends the CONFLICT.
    EndConflict,
    /// Makes a member the MASTER until [`Operation::Resume`].
    Pin {
        /// The host name of the member.
        node: String,
    },
    /// Returns to the election of the MASTER.
    Resume {
        /// The host name of the member that is MASTER before this operation.
        node: String,
    },
}

/// Updates of references that are applied together: all of them or none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefTransaction {
    /// The updates, at most one for each reference.
    pub updates: Vec<RefUpdate>,
    /// The name of the pack with the new objects. `None` if the repository has all objects already.
    pub pack: Option<String>,
    /// Who has pushed the new revisions, where their authors do not tell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<Origin>,
    /// Why an administrator has had files with errors go live.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forced: Option<String>,
    /// A new state of the rollouts. It comes alone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollouts: Option<Rollouts>,
}

/// Who has pushed revisions that name others as their authors.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Origin {
    /// The account that requests the change has pushed these.
    Pushed(Vec<Id>),
    /// The revisions are those of this subcluster, and were pushed by the same accounts.
    CopiedFrom(String),
}

/// One reference with its old and its new value. The zero id stands for "no reference".
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefUpdate {
    /// The full name, such as `refs/heads/boot`.
    pub name: String,
    /// The value that the reference must have before the update.
    pub old: Id,
    /// The value after the update.
    pub new: Id,
}

/// Who requested a change, from where and when.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Author {
    /// The name of the account.
    pub who: String,
    /// The address of the client.
    pub from: String,
    /// The time of the request, in seconds since 1970.
    pub when: i64,
}

impl RefUpdate {
    /// The update that undoes this one.
    pub(super) fn reversed(&self) -> Self {
        Self { name: self.name.clone(), old: self.new, new: self.old }
    }
}

impl Author {
    /// The name under which a server repairs a repository.
    pub(crate) const SERVER: &str = "ecconfigd";

    /// The server itself, now.
    pub fn of_server() -> Self {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let from = nix::unistd::gethostname().unwrap_or_default();
        Self {
            who: Self::SERVER.to_owned(),
            from: from.to_string_lossy().into_owned(),
            when: now.as_secs().cast_signed(),
        }
    }

    /// The author in the form that git uses in commits and reference logs.
    pub(crate) fn signature(&self) -> Result<Signature<'static>, Error> {
        let address = format!("{}@{}", self.who, self.from);
        Ok(Signature::new(&self.who, &address, &Time::new(self.when, 0))?)
    }
}
