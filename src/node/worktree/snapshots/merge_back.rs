//! Returns the edits that a revert has removed to the live tree.

use git2::Oid;

use crate::merge::{MergeTrees, merge};
use crate::paths::remove_file;
use crate::recover::remove_tree::remove_tree;
use crate::recover::set_aside::link_file;
use crate::{
    Error, FileStatus, FileVersion, LocalChange, MergeStrategy, SavedEdits, TreeEditor, TreeFiles,
    Updater, Validators, WorkingCopy, disk, write_tree,
};

/// Merges `saved` into the live tree, and deletes it. `changes` are the local changes from before the revert.
///
/// Returns false, and changes nothing, if one of the edits conflicts with the live tree.
pub(super) fn merge_back(
    working_copy: &mut WorkingCopy,
    saved: &SavedEdits,
    changes: &[LocalChange],
) -> Result<bool, Error> {
    let tree = working_copy.paths.tree.clone();
    let mut tracked = Vec::new();
    let mut untracked = Vec::new();
    for path in &saved.paths {
        match changes.iter().find(|change| working_copy.path_of(change) == *path) {
            Some(change) if change.status != FileStatus::Unknown => tracked.push(change),
            Some(change) => untracked.push(change),
            None => return Ok(false),
        }
    }

    let heads: Vec<Oid> = working_copy.heads()?.into_iter().flatten().collect();
    let mut plan = working_copy.plan(&heads, MergeStrategy::Abort)?;
    for (number, (checkout, part)) in
        working_copy.checkouts.iter().zip(&mut plan.checkouts).enumerate()
    {
        let repository = &checkout.repository;
        let mut base = part.local_files.clone();
        let mut edited = base.clone();
        for change in tracked.iter().filter(|change| change.checkout == number) {
            let file = disk::join(&saved.directory, &working_copy.path_of(change));
            let mode = disk::metadata(&file)?.and_then(|found| disk::git_mode(&found));
            let version = mode.map(|mode| disk::store_blob(repository, &file, mode)).transpose()?;
            set_version(&mut base, &change.path, change.before);
            set_version(&mut edited, &change.path, version);
        }
        let trees = MergeTrees {
            base: write_tree(repository, &base)?,
            local: part.local_tree,
            upstream: write_tree(repository, &edited)?,
        };
        part.merged = merge(repository, trees, MergeStrategy::Abort)?;
        let returning = untracked.iter().filter(|change| change.checkout == number);
        let mut unknown = part.scanned.untracked.keys().chain(returning.map(|change| &change.path));
        if !part.merged.conflicts.is_empty()
            || unknown.any(|path| part.merged.files.contains_key(path))
        {
            return Ok(false);
        }
    }

    if !plan.file_statuses(working_copy).is_empty() {
        let updated = Updater { working_copy }.apply(plan, Validators::default())?;
        TreeEditor { working_copy }.schedule(&updated)?;
    }
    for change in untracked {
        // This replaces the older version that the snapshot may have.
        let path = &working_copy.path_of(change);
        remove_file(&disk::join(&tree, path))?;
        link_file(&saved.directory, &tree, path, path).map_err(Error::file(&tree))?;
    }
    remove_tree(&saved.directory)?;
    Ok(true)
}

fn set_version(files: &mut TreeFiles, path: &[u8], version: Option<FileVersion>) {
    match version {
        Some(version) => files.insert(path.to_vec(), version),
        None => files.remove(path),
    };
}
