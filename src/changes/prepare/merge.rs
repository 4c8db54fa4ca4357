//! Turns an approved proposal into a revision.

use std::path::Path;

use ecconfigd_git::protocol::RefCommand;
use ecconfigd_repository::{
    Author, BOOT, Error, Quarantine, changed_entries, entries_between, new_objects, signature,
};
use git2::{Commit, MergeOptions, Oid, Repository};

use crate::proposals::{ProposalHalf, base_of, outdated};

/// Prepares exactly one revision, which applies the reviewed patch to the head of the half's snapshot. A single commit
/// is used as it is, or merged if the head has moved. Several commits are squashed, because the reviewers have seen only
/// their sum, and the others must not enter the history. Blocks.
///
/// # Errors
/// [`Error::BadRef`] if the same files have changed since the proposal was created, or another error if an object
/// cannot be read or written.
pub fn merge(
    half: &ProposalHalf,
    approver: &Author,
    spool_dir: &Path,
) -> Result<(RefCommand, Option<Quarantine>), Error> {
    let (ProposalHalf { subcluster, snapshot, proposal }, head) = (half, half.head());
    let boot = |new: Oid| RefCommand { name: BOOT.into(), old: head.into(), new: new.into() };
    let repository = new_objects::in_memory(Repository::open_bare(subcluster.path())?)?;
    let proposed = repository.find_commit(proposal.commit.into())?;
    let base = base_of(subcluster, &repository, snapshot, proposed.id())?;
    let is_single = proposed.parent_ids().eq(Some(base).filter(|base| !base.is_zero()));
    if is_single && base == head {
        return Ok((boot(proposed.id()), None));
    }
    let tree = match base == head {
        true => proposed.tree_id(),
        false => merged_tree(&repository, base, head, &proposed, &proposal.name)?,
    };
    let parent = Some(head).filter(|head| !head.is_zero());
    let mut parents = Vec::from_iter(parent.map(|id| repository.find_commit(id)).transpose()?);
    parents.extend(is_single.then(|| proposed.clone()));
    let origin = match is_single {
        true => format!("Merges proposal {}.", proposal.name),
        false => format!("Squashes proposal {} (commit {}).", proposal.name, proposal.commit),
    };
    let message = String::from_utf8_lossy(proposed.message_bytes());
    let new = repository.commit(
        None,
        &proposed.author(),
        &signature(approver)?,
        &format!("{}\n\n{origin}\n", message.trim_end()),
        &repository.find_tree(tree)?,
        &Vec::from_iter(&parents),
    )?;
    Ok((boot(new), Some(new_objects::quarantine(subcluster, &repository, new, parent, spool_dir)?)))
}

/// Accepts a merge only if it changes the head by exactly the reviewed patch, so lines are never merged.
fn merged_tree(
    repository: &Repository,
    base: Oid,
    head: Oid,
    proposed: &Commit<'_>,
    name: &str,
) -> Result<Oid, Error> {
    let outdated = |changed| Error::BadRef(outdated(name, changed));
    if base.is_zero() {
        return Err(outdated("the history"));
    }
    let reviewed = entries_between(repository, base, proposed.id())?;
    let (base, head) =
        (repository.find_commit(base)?.tree()?, repository.find_commit(head)?.tree()?);
    let mut options = MergeOptions::new();
    let mut merged = repository.merge_trees(
        &base,
        &head,
        &proposed.tree()?,
        Some(options.find_renames(false)),
    )?;
    if !merged.has_conflicts() {
        let tree = merged.write_tree_to(repository)?;
        if changed_entries(repository, Some(head.id()), Some(tree))? == reviewed {
            return Ok(tree);
        }
    }
    Err(outdated("a file or directory"))
}
