//! Turns an approved proposal or a scheduled change into a revision.

use std::path::Path;

use ecconfigd_git::protocol::RefCommand;
use ecconfigd_git::tree_files::write_tree;
use ecconfigd_repository::{Author, BOOT, Quarantine, new_objects, signature};
use ecconfigd_state::WaitingChange;
use git2::Oid;

use super::Error;
use crate::proposals::{MergedFiles, ProposalHalf};

/// Prepares exactly one revision, which applies the reviewed patch to the head that the half has seen. A single commit
/// is used as it is, or merged if the head has moved. Several commits are squashed, because the reviewers have seen only
/// their sum, and the others must not enter the history. Blocks.
///
/// # Errors
/// [`Error::Inapplicable`] if the change conflicts with the head, or another error if an object cannot be read or written.
pub fn merge(
    record: &WaitingChange,
    half: &ProposalHalf,
    committer: &Author,
    spool_dir: &Path,
) -> Result<(RefCommand, Option<Quarantine>), Error> {
    let &ProposalHalf { ref subcluster, head, base, ref proposal } = half;
    let boot = |new: Oid| RefCommand { name: BOOT.into(), old: head.into(), new: new.into() };
    // Even a commit that is used as it is must pass the checks of its base.
    let live = MergedFiles::at(subcluster, head)?;
    let files = live.merge(record)?.map_err(Error::Inapplicable)?;

    let repository = &live.repository;
    let proposed = repository.find_commit(proposal.commit.into())?;
    let has_one_commit = proposed.parent_ids().eq(Some(base).filter(|base| !base.is_zero()));
    if has_one_commit && base == head {
        return Ok((boot(proposed.id()), None));
    }

    // The base may be an earlier scheduled change that was squashed.
    let is_single = has_one_commit && repository.graph_descendant_of(head, base)?;
    let parent = Some(head).filter(|head| !head.is_zero());
    let mut parents = Vec::from_iter(parent.map(|id| repository.find_commit(id)).transpose()?);
    if is_single {
        parents.push(proposed.clone());
    }
    let origin = if is_single {
        format!("Merges proposal {}.", proposal.name)
    } else {
        format!("Squashes proposal {} (commit {}).", proposal.name, proposal.commit)
    };
    let message = String::from_utf8_lossy(proposed.message_bytes());
    let new = repository.commit(
        None,
        &proposed.author(),
        &signature(committer)?,
        &format!("{}\n\n{origin}\n", message.trim_end()),
        &repository.find_tree(write_tree(repository, &files)?)?,
        &Vec::from_iter(&parents),
    )?;
    Ok((boot(new), Some(new_objects::quarantine(subcluster, repository, new, parent, spool_dir)?)))
}
