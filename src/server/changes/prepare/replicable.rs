//! Ensures that every member can apply a move.
//!
//! Members have in common only the objects that the references reach. One that has joined, caught up from a snapshot or
//! been repaired lacks the rest, such as the commits of a deleted branch.

use std::path::Path;

use ecconfigd_git::protocol::Id;
use ecconfigd_repository::{BOOT, Error, Quarantine, RUNNING, Subcluster, new_objects};
use ecconfigd_state::{Operation, State};
use git2::Oid;

/// Ties a move to the subcluster in `state`. If it needs objects that are not in `quarantine` and that a member may
/// lack, it gets another pack, which is returned. Blocks.
///
/// # Errors
/// If an object is missing here too, or the pack cannot be written.
pub fn make_replicable(
    state: &State,
    subcluster: &Subcluster,
    operation: &mut Operation,
    quarantine: Option<&Quarantine>,
    spool_dir: &Path,
) -> Result<Option<Quarantine>, Error> {
    let Operation::Move(transaction) = operation else { return Ok(None) };
    let name = subcluster.name().as_str();
    transaction.incarnation = state.incarnation(name);

    // These are still reachable when the move applies: a push cannot rewind a protected branch, and the old values are
    // compared. Any other reference may be gone by then.
    let protected = [BOOT, RUNNING].map(|branch| state.value_of(name, branch));
    let bases = objects(transaction.updates.iter().map(|update| update.old).chain(protected));
    let tips = objects(transaction.updates.iter().map(|update| update.new));
    let completed = new_objects::complete(subcluster, quarantine, &tips, &bases, spool_dir)?;
    if let Some(completed) = &completed {
        transaction.pack = completed.pack().map(str::to_owned);
    }
    Ok(completed)
}

fn objects(values: impl Iterator<Item = Id>) -> Vec<Oid> {
    values.filter(|id| !id.is_zero()).map(Oid::from).collect()
}
