//! Deletes, restores and resolves single files of a working copy.

use std::collections::BTreeSet;
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use git2::Index;

use super::merge::{MergeConflict, index_conflicts};
use super::new_file::{copy_metadata, create_file, with_execute_bits};
use super::tree_files::{FileVersion, index_entry, parent_directories};
use super::{Checkout, FileStatus, LocalChange, WorkingCopy, WorkingCopyLock, disk};
use crate::Error;
use crate::printable::printable;

impl WorkingCopy {
    /// Removes files, given as paths of the whole tree, and schedules their deletion for the next
    /// commit.
    ///
    /// # Errors
    /// [`Error::File`] or [`Error::Git`] if a file or the index cannot be changed.
    pub fn delete(&self, _lock: &WorkingCopyLock, paths: &[Vec<u8>]) -> Result<(), Error> {
        for (number, checkout) in self.checkouts.iter().enumerate() {
            let root = checkout.root_in(&self.paths.tree);
            let located = paths.iter().map(|path| self.locate_index(path));
            let mut in_checkout = located.filter(|(position, _)| *position == number);
            checkout.change_index(self.generation, |index| {
                in_checkout.try_for_each(|(_, path)| {
                    remove_file(&root, path)?;
                    Ok(index.remove_path(&disk::join("".as_ref(), path))?)
                })
            })?;
        }
        Ok(())
    }

    /// Restores a file as it was checked out. An added file stays on disk and becomes unknown.
    ///
    /// # Errors
    /// [`Error::Refused`] if something else stands in its place, [`Error::File`] or [`Error::Git`]
    /// if it cannot be written.
    pub fn revert(&self, _lock: &WorkingCopyLock, change: &LocalChange) -> Result<(), Error> {
        let checkout = &self.checkouts[change.checkout];
        match change.before {
            Some(version) => self.restore(checkout, &change.path, version)?,
            None if change.status == FileStatus::Conflict => {
                remove_file(&checkout.root_in(&self.paths.tree), &change.path)?;
            }
            None => {}
        }
        checkout.change_index(self.generation, |index| {
            remove_index_entries(index, &change.path)?;
            if let Some(version) = change.before {
                index.add(&index_entry(change.path.clone(), version, 0))?;
            }
            Ok(())
        })
    }

    /// Ends the conflict of a file: what is on disk, a file or nothing, is what the next commit
    /// takes.
    ///
    /// # Errors
    /// [`Error::File`] or [`Error::Git`] if the file cannot be read or the index cannot be changed.
    pub fn resolve(&self, _lock: &WorkingCopyLock, change: &LocalChange) -> Result<(), Error> {
        self.checkouts[change.checkout].change_index(self.generation, |index| {
            remove_index_entries(index, &change.path)?;
            if let Some(current) = self.store(change)? {
                let version = change.before.unwrap_or(current);
                index.add(&index_entry(change.path.clone(), version, 0))?;
            }
            Ok(())
        })
    }

    /// Takes an unknown file into the next commit.
    ///
    /// # Errors
    /// [`Error::File`] or [`Error::Git`] if the file cannot be read or the index cannot be changed.
    pub fn add(&self, lock: &WorkingCopyLock, change: &LocalChange) -> Result<(), Error> {
        // The index gets what is on disk, as at the end of a conflict.
        self.resolve(lock, change)
    }

    /// Writes another version of a file, which is then a local change. `number` is the index of its checkout.
    ///
    /// # Errors
    /// As [`WorkingCopy::revert`].
    pub fn put_version(
        &self,
        _lock: &WorkingCopyLock,
        number: usize,
        path: &[u8],
        version: FileVersion,
    ) -> Result<(), Error> {
        let checkout = &self.checkouts[number];
        self.restore(checkout, path, version)?;
        let before = checkout.files(checkout.head(self.generation)?)?.get(path).copied();
        checkout.change_index(self.generation, |index| {
            remove_index_entries(index, path)?;
            Ok(index.add(&index_entry(path.to_vec(), before.unwrap_or(version), 0))?)
        })
    }

    /// Copies a file, with its permissions, and adds the copy. Returns whether there was a file. Both are paths of
    /// the tree.
    ///
    /// # Errors
    /// As [`WorkingCopy::revert`].
    pub fn copy(&self, lock: &WorkingCopyLock, from: &[u8], to: &[u8]) -> Result<bool, Error> {
        let ((number, path), tree) = (self.locate_index(to), &self.paths.tree);
        let Some(version) = super::store_file(&self.checkouts[number].repository, tree, from)?
        else {
            return Ok(false);
        };
        // The copy of a secret must not be readable by others for a moment either.
        if !version.is_link() {
            let copy = disk::join(tree, to);
            let parent = fs::create_dir_all(copy.parent().unwrap_or(tree));
            parent
                .and_then(|()| fs::copy(disk::join(tree, from), &copy))
                .map_err(Error::file(&copy))?;
        }
        self.put_version(lock, number, path, version).map(|()| true)
    }

    /// Puts a file back in one system call, so that readers see the old or the new content.
    pub(super) fn restore(
        &self,
        checkout: &Checkout,
        path: &[u8],
        version: FileVersion,
    ) -> Result<(), Error> {
        self.ensure_free(checkout, path)?;
        let root = checkout.root_in(&self.paths.tree);
        let before = disk::file_at(&root, path)?.filter(Metadata::is_file);
        self.paths.clear_staged_file()?;
        let (staged, file) = (&self.paths.staged_file, disk::join(&root, path));
        let blob = checkout.repository.find_blob(version.id)?;
        let write = || {
            fs::create_dir_all(file.parent().expect("a file of a tree lies in a directory"))?;
            create_file(staged, blob.content(), version.mode)?;
            if let Some(before) = before {
                let mode = with_execute_bits(before.mode(), version.mode);
                copy_metadata(staged, &file, &before, mode)?;
            }
            fs::rename(staged, &file)
        };
        write().map_err(Error::file(&file))
    }

    /// Makes sure that a file can be put at this path. An empty directory there is removed.
    fn ensure_free(&self, checkout: &Checkout, path: &[u8]) -> Result<(), Error> {
        let root = checkout.root_in(&self.paths.tree);
        let is_no_directory = |parent: &&[u8]| {
            let metadata = fs::symlink_metadata(disk::join(&root, parent));
            metadata.is_ok_and(|metadata| !metadata.is_dir())
        };
        let file = disk::join(&root, path);
        let blocking_parent = parent_directories(path).find(is_no_directory);
        let is_blocked = || !file.is_symlink() && file.is_dir() && fs::remove_dir(&file).is_err();
        match blocking_parent.or_else(|| is_blocked().then_some(path)) {
            None => Ok(()),
            Some(other) => Err(Error::Refused(format!(
                "{} cannot be put back, for {} is {} now: move it away first",
                printable(&checkout.tree_path(path)),
                printable(&checkout.tree_path(other)),
                if other == path { "a directory" } else { "no directory" }
            ))),
        }
    }
}

/// Removes every stage of a file from the index, under all names that its conflict has.
fn remove_index_entries(index: &mut Index, path: &[u8]) -> Result<(), Error> {
    let conflicts = index_conflicts(index)?;
    let of_file = conflicts.iter().filter(|conflict| conflict.path() == path);
    let names: BTreeSet<&[u8]> = of_file.flat_map(MergeConflict::paths).chain([path]).collect();
    for name in names {
        let file = disk::join("".as_ref(), name);
        for stage in 0..=3 {
            if index.get_path(&file, stage).is_some() {
                index.remove(&file, stage)?;
            }
        }
    }
    Ok(())
}

/// Removes a file and the directories that are empty without it. A path that leads through a link
/// is left alone, because what the link leads to is not part of the tree.
pub(super) fn remove_file(root: &Path, path: &[u8]) -> Result<(), Error> {
    if disk::file_at(root, path)?.is_none_or(|metadata| metadata.is_dir()) {
        return Ok(());
    }
    let file = disk::join(root, path);
    match fs::remove_file(&file) {
        Err(error) if !disk::is_absent(&error) => return Err(Error::file(&file)(error)),
        _ => {}
    }
    for directory in file.ancestors().skip(1).take_while(|directory| *directory != root) {
        if fs::remove_dir(directory).is_err() {
            break;
        }
    }
    Ok(())
}
