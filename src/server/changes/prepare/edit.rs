//! Creates commits for users who have no working copy.

use std::path::Path;

use ecconfigd_api::FileOperation;
use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_repository::{Author, BOOT, Quarantine, Subcluster, browse, new_objects, signature};
use git2::{ObjectType, Oid, Repository};

use super::earlier_settings::tree_with_settings_of;
use super::overlay::{OverlaidFiles, overlaid_tree};
use super::undo::undone_tree;
use super::{Error, MergedFile, SelectedPart, file_operations};

/// The files of a new revision.
#[derive(Clone, Copy)]
pub enum NewFiles<'a> {
    /// Applies these operations in order.
    Edited(&'a [FileOperation]),
    /// Applies the result of a cherry-pick.
    Merged(&'a [MergedFile]),
    /// Copies another subcluster's files over the existing ones.
    Overlaid(&'a OverlaidFiles<'a>),
    /// Undoes these revisions.
    Undone(&'a SelectedPart),
    /// Takes the settings file from this commit of `global`.
    SettingsOf(Id),
}

/// Prepares a commit on top of revision `parent`, or the first revision if that is 0. Returns `None` if the commit
/// would change nothing. Blocks.
///
/// # Errors
/// [`Error::InvalidOperation`] or [`Error::Inapplicable`] if an operation is malformed or impossible, or another error
/// if an object cannot be read or written.
pub fn commit(
    subcluster: &Subcluster,
    parent: u64,
    files: NewFiles<'_>,
    author: &Author,
    message: &str,
    spool_dir: &Path,
) -> Result<Option<(RefCommand, Quarantine)>, Error> {
    let repository = new_objects::in_memory(Repository::open_bare(subcluster.path())?)?;
    let old = if parent == 0 { None } else { Some(browse::commit_of(subcluster, parent)?) };
    let parent = old.map(|id| repository.find_commit(id)).transpose()?;
    let before = match &parent {
        Some(parent) => parent.tree()?,
        None => repository.find_tree(repository.treebuilder(None)?.write()?)?,
    };
    let tree = match files {
        NewFiles::Undone(part) => undone_tree(&repository, part)?,
        NewFiles::SettingsOf(commit) => tree_with_settings_of(&repository, &before, commit)?,
        NewFiles::Overlaid(files) => overlaid_tree(&repository, before.id(), files)?,
        NewFiles::Merged(files) => file_operations::replace(&repository, &before, files)?,
        NewFiles::Edited(operations) => file_operations::apply(&repository, &before, operations)?,
    };
    if tree == before.id() {
        return Ok(None);
    }

    let who = signature(author)?;
    let tree = repository.find_tree(tree)?;
    let commit = repository.commit(None, &who, &who, message, &tree, &Vec::from_iter(&parent))?;
    let boot =
        RefCommand { name: BOOT.into(), old: old.map_or(Id::ZERO, Id::from), new: commit.into() };
    Ok(Some((boot, new_objects::quarantine(subcluster, &repository, commit, old, spool_dir)?)))
}

/// An ID that is equal for commits with the same parents, files, author's name and message. Unlike the commit's ID, it
/// does not depend on when and from where the change was requested, so it identifies a retry. Blocks.
///
/// # Errors
/// If the commit is in neither the subcluster nor the quarantine.
pub fn change_id(
    subcluster: &Subcluster,
    quarantine: Option<&Quarantine>,
    commit: Id,
) -> Result<Id, Error> {
    let id = subcluster.read_with(quarantine, |repository| {
        let commit = repository.find_commit(commit.into())?;
        let ids = commit.parent_ids().chain([commit.tree_id()]);
        let ids: String = ids.map(|id| id.to_string()).collect();
        let author = commit.author();
        let parts = [ids.as_bytes(), author.name_bytes(), commit.message_raw_bytes()];
        Ok(Oid::hash_object(ObjectType::Blob, &parts.join(&b'\n'))?)
    })?;
    Ok(id.into())
}
