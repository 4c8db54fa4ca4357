//! Undoes selected changes.

use ecconfigd_api::{NumberedCommit, RevisionEffect};
use ecconfigd_git::merge::MergeResult;
use ecconfigd_git::merge::revision::{self, tree_of};
use ecconfigd_git::tree_files::write_tree;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::{Subcluster, browse, new_objects};
use ecconfigd_settings::SETTINGS_NAME;
use git2::{Oid, Repository};

use super::{ChangeHistory, Error, SelectedPart};
use crate::ConfigStore;

/// The paths in which later revisions keep the selected ones from being undone. Blocks.
pub fn undo_conflicts(subcluster: &Subcluster, part: &SelectedPart) -> Result<Vec<String>, Error> {
    let repository = new_objects::in_memory(Repository::open_bare(subcluster.path())?)?;
    Ok(conflicting_paths(&merge(&repository, part)?))
}

/// What is left of `revision` in the revision `at`. Blocks.
///
/// # Errors
/// If a revision does not exist or cannot be read.
pub fn effect(
    store: &ConfigStore,
    name: &str,
    revision: u64,
    at: u64,
) -> Result<RevisionEffect, Error> {
    let subcluster = store.get(name)?;
    let mut selection = ChangeHistory { store, record: &|_, _| None }.revision(name, revision)?;
    let repository = new_objects::in_memory(Repository::open_bare(subcluster.path())?)?;
    let mut part = selection.parts.remove(0);
    // The commit that ends a freeze would otherwise seem to undo the one that started it.
    part.kept = (name == GLOBAL).then(|| SETTINGS_NAME.to_owned());
    let mut is_missing_from = |revision| -> Result<bool, Error> {
        part.newest =
            NumberedCommit { commit: browse::commit_of(&subcluster, revision)?.into(), revision };
        let merged = merge(&repository, &part)?;
        let newest = tree_of(&repository, part.newest.commit)?;
        Ok(merged.conflicts.is_empty() && write_tree(&repository, &merged.files)? == newest)
    };
    let is_undone = revision > 1 && !is_missing_from(revision)? && is_missing_from(at)?;
    Ok(RevisionEffect { is_settings_only: selection.is_settings_only, is_undone })
}

pub(super) fn undone_tree(repository: &Repository, part: &SelectedPart) -> Result<Oid, Error> {
    let merged = merge(repository, part)?;
    if !merged.conflicts.is_empty() {
        return Err(Error::Inapplicable("cannot undo: later changes edited the same lines".into()));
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
