//! Undoes selected changes, and verifies a push that claims to undo them.

use ecconfigd_api::SelectedPart;
use ecconfigd_git::merge::MergeResult;
use ecconfigd_git::merge::revision::{self, tree_of};
use ecconfigd_git::protocol::Id;
use ecconfigd_git::tree_files::write_tree;
use ecconfigd_repository::{Quarantine, Subcluster, new_objects};
use git2::{Oid, Repository};

use super::Error;

/// The paths in which later revisions keep the selected ones from being undone. Blocks.
pub fn undo_conflicts(subcluster: &Subcluster, part: &SelectedPart) -> Result<Vec<String>, Error> {
    let repository = new_objects::in_memory(Repository::open_bare(subcluster.path())?)?;
    Ok(conflicting_paths(&merge(&repository, part)?))
}

/// Whether later revisions have left nothing of the selected ones. `None` if they have changed the same lines. Blocks.
pub fn is_undone(subcluster: &Subcluster, part: &SelectedPart) -> Result<Option<bool>, Error> {
    let repository = new_objects::in_memory(Repository::open_bare(subcluster.path())?)?;
    let merged = merge(&repository, part)?;
    if !merged.conflicts.is_empty() {
        return Ok(None);
    }
    Ok(Some(write_tree(&repository, &merged.files)? == tree_of(&repository, part.newest.commit)?))
}

/// Whether `pushed` undoes the selected revisions and does nothing else. Without a commit, they must be undone already.
/// Blocks.
///
/// # Errors
/// [`Error::Inapplicable`] if the revisions cannot be undone, or another error if an object cannot be read.
pub fn is_exact_undo(
    subcluster: &Subcluster,
    part: &SelectedPart,
    pushed: Option<(Id, &Quarantine)>,
) -> Result<bool, Error> {
    let repository = new_objects::in_memory(Repository::open_bare(subcluster.path())?)?;
    let undone = undone_tree(&repository, part)?;
    let Some((commit, quarantine)) = pushed else {
        return Ok(undone == tree_of(&repository, part.newest.commit)?);
    };
    let quarantined = quarantine.repository(subcluster)?;
    let commit = quarantined.find_commit(commit.into())?;
    Ok(commit.tree_id() == undone && commit.parent_ids().eq([Oid::from(part.newest.commit)]))
}

pub(super) fn undone_tree(repository: &Repository, part: &SelectedPart) -> Result<Oid, Error> {
    let merged = merge(repository, part)?;
    if let Some(path) = conflicting_paths(&merged).first() {
        return Err(Error::Inapplicable(
            format!(
                "cannot undo: later revisions of {} changed the same lines of {}",
                part.subcluster,
                path.escape_debug()
            )
            .into(),
        ));
    }
    Ok(write_tree(repository, &merged.files)?)
}

fn merge(repository: &Repository, part: &SelectedPart) -> Result<MergeResult, Error> {
    Ok(revision::undo(
        repository,
        part.newest.commit,
        part.commits(),
        part.kept.as_deref(),
        &part.reencrypted,
    )?)
}

pub(super) fn conflicting_paths(merged: &MergeResult) -> Vec<String> {
    let paths = merged.conflicts.iter().map(|conflict| conflict.path());
    paths.map(|path| String::from_utf8_lossy(path).into_owned()).collect()
}
