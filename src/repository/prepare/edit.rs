//! Creates commits for users who have no working copy.

use std::path::Path;

use ecconfigd_git::protocol::RefCommand;
use git2::Repository;
use git2::build::TreeUpdateBuilder;

use super::new_objects;
use crate::changes::signature;
use crate::{Author, BOOT, Error, Quarantine, Subcluster, browse};

/// The files of a new revision.
#[derive(Clone, Copy)]
pub enum NewFiles<'a> {
    /// Replaces the content of an existing file: its path and the new text.
    Edited(&'a str, &'a str),
    /// Restores the tree of this revision.
    FromRevision(u64),
}

/// Prepares a commit on top of revision `parent`. Blocks.
///
/// # Errors
/// [`Error::BadRef`] if the commit would change nothing, or another error if an object cannot be read or written.
pub fn commit(
    subcluster: &Subcluster,
    parent: u64,
    files: NewFiles<'_>,
    (author, message): (&Author, &str),
    spool_dir: &Path,
) -> Result<(RefCommand, Quarantine), Error> {
    let repository = new_objects::in_memory(Repository::open_bare(subcluster.path())?)?;
    let parent = repository.find_commit(browse::commit_of(subcluster, parent)?)?;
    let before = parent.tree()?;
    let tree = match files {
        NewFiles::FromRevision(revision) => {
            repository.find_commit(browse::commit_of(subcluster, revision)?)?.tree_id()
        }
        NewFiles::Edited(path, text) => {
            let mode = new_objects::blob_mode(before.get_path(path.as_ref())?.filemode());
            let (mut update, blob) = (TreeUpdateBuilder::new(), repository.blob(text.as_bytes())?);
            update.upsert(path, blob, mode).create_updated(&repository, &before)?
        }
    };
    if tree == before.id() {
        return Err(Error::BadRef("no changes to commit".into()));
    }
    let who = signature(author)?;
    let commit =
        repository.commit(None, &who, &who, message, &repository.find_tree(tree)?, &[&parent])?;
    let boot = RefCommand { name: BOOT.into(), old: parent.id().into(), new: commit.into() };
    Ok((
        boot,
        new_objects::quarantine(subcluster, &repository, commit, Some(parent.id()), spool_dir)?,
    ))
}
