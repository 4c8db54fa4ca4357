//! Updates of references, as the replicated log and the repositories both store them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::protocol::Id;

/// The live configuration. The branch only moves forward and cannot be deleted.
pub const BOOT: &str = "refs/heads/boot";
/// The prefix of the branches of the changes that wait.
pub const PROPOSALS: &str = "refs/heads/proposals/";

/// A compare-and-swap of one reference. The zero ID means that the reference does not exist.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefUpdate {
    /// The full name, such as `refs/heads/boot`.
    pub name: String,
    /// The value that the reference must have before the update.
    pub old: Id,
    /// The value after the update.
    pub new: Id,
}

impl RefUpdate {
    /// The update that undoes this one.
    pub fn reversed(&self) -> Self {
        Self { name: self.name.clone(), old: self.new, new: self.old }
    }
}

/// Who requested a change, from where and when.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Author {
    /// The name of the account.
    pub who: String,
    /// The address of the client.
    pub from: String,
    /// The time of the request, in Unix time.
    pub when: i64,
}

impl Author {
    /// The author name of changes that a server makes itself.
    pub const SERVER: &str = "ecconfigd";
}

/// git stores each reference as a file, so one name cannot be a directory prefix of another.
#[derive(Debug, thiserror::Error)]
#[error("{reference} and {other} cannot both exist")]
pub struct RefNameConflict {
    /// The full name of the reference that an update sets.
    pub reference: String,
    /// The full name of the conflicting reference.
    pub other: String,
}

/// Checks that no update sets a reference whose name is a directory prefix of another reference, or vice versa.
/// `first_from` returns the first existing reference name that is not less than its argument.
///
/// # Errors
/// If there is a conflict, even if the other reference is deleted by the same updates.
pub fn check_ref_names<'a>(
    updates: &[RefUpdate],
    first_from: impl Fn(&str) -> Option<&'a str>,
) -> Result<(), RefNameConflict> {
    let set = updates.iter().filter(|update| !update.new.is_zero());
    let set: BTreeSet<&str> = set.map(|update| update.name.as_str()).collect();
    for &name in &set {
        // Names are sorted, so if any is below this directory, the first one from there on is.
        let directory = format!("{name}/");
        let next = [first_from(&directory), set.range(directory.as_str()..).next().copied()];
        let mut below = next.into_iter().flatten().filter(|other| other.starts_with(&directory));
        let directories = name.match_indices('/').map(|(end, _)| &name[..end]);
        let mut above = directories.filter(|dir| set.contains(dir) || first_from(dir) == Some(dir));
        if let Some(other) = below.next().or_else(|| above.next()) {
            return Err(RefNameConflict { reference: name.into(), other: other.into() });
        }
    }
    Ok(())
}
