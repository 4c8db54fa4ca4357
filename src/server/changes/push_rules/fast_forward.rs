//! `boot` and `running` record the cluster's history, so they accept only fast-forward updates.

use ecconfigd_git::protocol::RefCommand;
use ecconfigd_repository::{Error, ref_names};
use git2::{Oid, Repository};

/// Returns the reason if the command is a non-fast-forward update of a protected branch. Do not reword the reasons:
/// git and eccfg match them exactly, including the missing hyphen.
pub(super) fn check(
    repository: &Repository,
    command: &RefCommand,
    tip: Oid,
) -> Result<Option<&'static str>, Error> {
    if !ref_names::is_protected(&command.name) {
        return Ok(None);
    }
    let old = Oid::from(command.old);
    // The branch cannot point to a commit that the repository lacks, so the client is out of date.
    if !old.is_zero() && repository.find_commit(old).is_err() {
        return Ok(Some("fetch first"));
    }
    Ok(if is_fast_forward(repository, old, tip)? { None } else { Some("non-fast forward") })
}

fn is_fast_forward(repository: &Repository, old: Oid, tip: Oid) -> Result<bool, Error> {
    // The old commit is usually a parent of the new one, which saves a history walk.
    if old.is_zero()
        || old == tip
        || repository.find_commit(tip)?.parent_ids().any(|parent| parent == old)
    {
        return Ok(true);
    }
    Ok(repository.graph_descendant_of(tip, old)?)
}
