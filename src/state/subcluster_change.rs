//! The operations on one subcluster, and the overrides that some of them set.

use std::collections::BTreeSet;

use ecconfigd_fleet::rollout::Rollouts;
use ecconfigd_git::protocol::Id;
use serde::{Deserialize, Serialize};

use crate::Rejection;

/// The live configuration. The branch only moves forward and cannot be deleted.
pub const BOOT: &str = "refs/heads/boot";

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
    /// Replaces the state of the rollouts and holds, if this one has a higher serial number: two servers may have
    /// decided at once.
    UpdateRollouts(Rollouts),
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

/// What administrators have set for a subcluster beside its content. Its repository has a copy in a file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Overrides {
    /// Who put the subcluster into CONFLICT. Updates and commits are refused until an administrator
    /// ends it.
    pub conflict: Option<Author>,
    /// The host name of the member that is MASTER without an election.
    pub master: Option<String>,
    /// Which revisions nodes are to run, if not all of them the newest one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollouts: Option<Rollouts>,
}

impl SubclusterChange {
    /// The references that the change sets, if it moves any or creates the subcluster.
    pub fn transaction(&self) -> Option<&RefTransaction> {
        match &self.change {
            Operation::Move(transaction) | Operation::Create(transaction) => Some(transaction),
            _ => None,
        }
    }

    /// The name of the pack with its new objects, if it has any.
    pub fn pack(&self) -> Option<&str> {
        self.transaction()?.pack.as_deref()
    }
}

impl RefTransaction {
    /// The update of [`BOOT`], if there is one.
    pub fn boot(&self) -> Option<&RefUpdate> {
        self.updates.iter().find(|update| update.name == BOOT)
    }
}

impl RefUpdate {
    /// The update that undoes this one.
    pub fn reversed(&self) -> Self {
        Self { name: self.name.clone(), old: self.new, new: self.old }
    }
}

impl Author {
    /// The name under which a server makes changes of its own.
    pub const SERVER: &str = "ecconfigd";
}

impl Overrides {
    /// Makes the part of a change that concerns the overrides.
    pub fn apply(&mut self, change: &SubclusterChange) {
        match &change.change {
            Operation::BeginConflict => _ = self.conflict.get_or_insert(change.author.clone()),
            Operation::EndConflict => self.conflict = None,
            Operation::Pin { node } => self.master = Some(node.clone()),
            Operation::Resume { .. } => self.master = None,
            Operation::UpdateRollouts(next) => {
                if next.serial > self.rollouts.as_ref().map_or(0, |rollouts| rollouts.serial) {
                    self.rollouts = Some(next.clone());
                }
            }
            Operation::Create(_) | Operation::Move(_) => {}
        }
    }
}

/// Checks that no update sets a reference whose name another one needs as a directory, or the reverse.
/// `first_from` returns the first name of an existing reference that is not less than its argument.
///
/// # Errors
/// [`Rejection::RefNameConflict`], even if the other reference is deleted by the same updates.
pub fn check_ref_names<'a>(
    updates: &[RefUpdate],
    first_from: impl Fn(&str) -> Option<&'a str>,
) -> Result<(), Rejection> {
    let set = updates.iter().filter(|update| !update.new.is_zero());
    let set: BTreeSet<&str> = set.map(|update| update.name.as_str()).collect();
    for &name in &set {
        let directory = format!("{name}/");
        let next = [first_from(&directory), set.range(directory.as_str()..).next().copied()];
        let mut below = next.into_iter().flatten().filter(|other| other.starts_with(&directory));
        let directories = name.match_indices('/').map(|(end, _)| &name[..end]);
        let mut above = directories.filter(|it| set.contains(it) || first_from(it) == Some(it));
        if let Some(other) = below.next().or_else(|| above.next()) {
            return Err(Rejection::RefNameConflict { reference: name.into(), other: other.into() });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_that_has_missed_orders_takes_the_next_and_nobody_an_old_one() {
        let mut overrides = Overrides::default();
        let of = |serial| Rollouts { serial, ..Rollouts::default() };
        for (serial, kept) in [(1, 1), (4, 4), (4, 4), (2, 4), (5, 5)] {
            let author = Author { who: "admin".into(), from: "localhost".into(), when: 0 };
            let change = Operation::UpdateRollouts(of(serial));
            overrides.apply(&SubclusterChange { subcluster: "default".into(), change, author });
            assert_eq!(overrides.rollouts, Some(of(kept)));
        }
    }
}
