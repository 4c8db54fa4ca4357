//! Turns an approved proposal into a revision.

use std::path::Path;

use ecconfigd_git::protocol::RefCommand;
use ecconfigd_policy::approval::ChangeProposal;
use git2::{MergeOptions, Oid, Repository};

use super::new_objects;
use crate::changes::signature;
use crate::proposals::base_of;
use crate::push_rules::changed_between;
use crate::{Author, BOOT, Error, Quarantine, Snapshot, Subcluster};

/// Prepares one revision on top of the snapshot's head: the proposal's tip if its first parent is the head, otherwise a
/// quarantined merge commit. Blocks.
///
/// # Errors
/// [`Error::BadRef`] if the same files have changed since the proposal was created, or another error if an object
/// cannot be read or written.
pub fn merge(
    subcluster: &Subcluster,
    snapshot: &Snapshot,
    proposal: &ChangeProposal,
    approver: &Author,
    spool_dir: &Path,
) -> Result<(RefCommand, Option<Quarantine>), Error> {
    let head = snapshot.head.map_or(Oid::ZERO_SHA1, |head| head.commit.into());
    let boot = |new: Oid| RefCommand { name: BOOT.into(), old: head.into(), new: new.into() };
    let repository = new_objects::in_memory(Repository::open_bare(subcluster.path())?)?;
    let proposed = repository.find_commit(proposal.commit.into())?;
    if head.is_zero() || proposed.parent_ids().next() == Some(head) {
        return Ok((boot(proposed.id()), None));
    }
    let base = base_of(subcluster, &repository, snapshot, proposed.id())?;
    let tree = repository.find_tree(merged_tree(&repository, base, head, proposal)?)?;
    let message = String::from_utf8_lossy(proposed.message_bytes());
    let message = format!("{}\n\nMerges proposal {}.\n", message.trim_end(), proposal.name);
    let parents = [&repository.find_commit(head)?, &proposed];
    let merge = repository.commit(
        None,
        &proposed.author(),
        &signature(approver)?,
        &message,
        &tree,
        &parents,
    )?;
    Ok((
        boot(merge),
        Some(new_objects::quarantine(subcluster, &repository, merge, Some(head), spool_dir)?),
    ))
}

/// Merges whole files, never lines, so that every file goes live exactly as it was reviewed.
fn merged_tree(
    repository: &Repository,
    base: Oid,
    head: Oid,
    proposal: &ChangeProposal,
) -> Result<Oid, Error> {
    let outdated = |changed: &str| {
        let name = &proposal.name;
        Error::BadRef(format!(
            "proposal {name} is out of date: {changed} has changed since it was created\n\
             hint: run `eccfg reject {name}`, then ask its author to pull and propose the change again"
        ))
    };
    if base.is_zero() {
        return Err(outdated("the history"));
    }
    let proposed = proposal.commit.into();
    let concurrent = changed_between(repository, base, head)?;
    let own = changed_between(repository, base, proposed)?;
    if let Some(path) = own.iter().find(|path| concurrent.binary_search(path).is_ok()) {
        return Err(outdated(&path.escape_debug().to_string()));
    }
    let [base, head, proposed] =
        [base, head, proposed].map(|id| repository.find_commit(id)?.tree());
    let mut merged = repository.merge_trees(
        &base?,
        &head?,
        &proposed?,
        Some(MergeOptions::new().find_renames(false)),
    )?;
    match merged.has_conflicts() {
        true => Err(outdated("a directory")),
        false => Ok(merged.write_tree_to(repository)?),
    }
}
