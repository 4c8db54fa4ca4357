//! Undoes selected changes, and verifies a push that claims to undo them.

use ecconfigd_api::SelectedPart;
use ecconfigd_git::merge::MergeResult;
use ecconfigd_git::merge::revision::{self, tree_of};
use ecconfigd_git::protocol::Id;
use ecconfigd_git::tree_files::write_tree;
use ecconfigd_repository::{Error, Quarantine, Subcluster, new_objects};
use git2::{Oid, Repository};

/// The paths in which later revisions keep the selected ones from being undone. Blocks.
///
/// # Errors
/// If an object cannot be read.
pub fn undo_conflicts(subcluster: &Subcluster, part: &SelectedPart) -> Result<Vec<String>, Error> {
    let repository = new_objects::in_memory(Repository::open_bare(subcluster.path())?)?;
    Ok(conflicting_paths(&merge(&repository, part)?))
}

/// Whether later revisions have left nothing of the selected ones. `None` if they have changed the same lines. Blocks.
///
/// # Errors
/// If an object cannot be read.
pub fn is_undone(subcluster: &Subcluster, part: &SelectedPart) -> Result<Option<bool>, Error> {
    let repository = new_objects::in_memory(Repository::open_bare(subcluster.path())?)?;
    let merged = merge(&repository, part)?;
    if !merged.conflicts.is_empty() {
        return Ok(None);
    }
    Ok(Some(write_tree(&repository, &merged.files)? == tree_of(&repository, part.newest.commit)?))
}

/// What a push does to the revisions that it claims to undo.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UndoEffect {
    /// It undoes them, and does nothing else.
    Undone,
    /// Its first commit undoes them. The second may have any content, including theirs.
    Replaced,
    /// The claim is false.
    None,
}

/// What happens to the selected revisions once `pushed` is on `boot`. Blocks.
///
/// # Errors
/// [`Error::BadRef`] if the revisions cannot be undone, or another error if an object cannot be read.
pub fn undo_effect(
    subcluster: &Subcluster,
    part: &SelectedPart,
    pushed: Option<(Id, &Quarantine)>,
) -> Result<UndoEffect, Error> {
    let repository = new_objects::in_memory(Repository::open_bare(subcluster.path())?)?;
    let undone = undone_tree(&repository, part)?;
    let is_already_undone = undone == tree_of(&repository, part.newest.commit)?;
    let Some((last, quarantine)) = pushed else {
        return Ok(if is_already_undone { UndoEffect::Undone } else { UndoEffect::None });
    };
    let quarantined = quarantine.repository(subcluster)?;
    let last = quarantined.find_commit(last.into())?;
    let newest = Oid::from(part.newest.commit);
    let is_undo =
        |commit: &git2::Commit<'_>| commit.tree_id() == undone && commit.parent_ids().eq([newest]);
    Ok(if is_undo(&last) {
        UndoEffect::Undone
    } else if is_already_undone || last.parents().next().as_ref().is_some_and(is_undo) {
        UndoEffect::Replaced
    } else {
        UndoEffect::None
    })
}

pub(super) fn undone_tree(repository: &Repository, part: &SelectedPart) -> Result<Oid, Error> {
    let merged = merge(repository, part)?;
    if let Some(path) = conflicting_paths(&merged).first() {
        return Err(Error::BadRef(format!(
            "cannot undo: later revisions of {} changed the same lines of {}",
            part.subcluster,
            path.escape_debug()
        )));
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
