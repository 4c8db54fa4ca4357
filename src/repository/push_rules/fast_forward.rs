//! The branches `boot` and `running` are the history of the cluster: they only move forward, so
//! that every push to them must be a fast-forward.

use ecconfigd_git::protocol::RefCommand;
use git2::{Oid, Repository};

use crate::Error;
use crate::refs::ref_names;

/// Why this command, which moves a reference to the commit `tip`, is no fast-forward where it must
/// be one; `None` if it may go on. The reason is what git clients know from other servers.
pub(super) fn check(
    repository: &Repository,
    command: &RefCommand,
    tip: Oid,
) -> Result<Option<&'static str>, Error> {
    if !ref_names::is_protected(&command.name) {
        return Ok(None);
    }
    let old = Oid::from(command.old);
    // A commit that is not in the repository cannot be the value of the branch.
    if !old.is_zero() && repository.find_commit(old).is_err() {
        return Ok(Some("fetch first"));
    }
    Ok(match is_fast_forward(repository, old, tip)? {
        true => None,
        false => Some("non-fast forward"),
    })
}

fn is_fast_forward(repository: &Repository, old: Oid, tip: Oid) -> Result<bool, Error> {
    // In most pushes the old commit is a parent of the new one, and no history has to be walked.
    if old.is_zero()
        || old == tip
        || repository.find_commit(tip)?.parent_ids().any(|parent| parent == old)
    {
        return Ok(true);
    }
    Ok(repository.graph_descendant_of(tip, old)?)
}
