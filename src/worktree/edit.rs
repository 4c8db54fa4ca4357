//! Deletes, restores and resolves single files of a working copy, and records what was committed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use git2::{Index, Oid, Repository, Signature};

use crate::merge::{ConflictSide, MergeConflict, index_conflicts, take_side};
use crate::swap::new_file::{copy_metadata, create_file, with_execute_bits};
use crate::tree_files::{
    FILE, FileVersion, TreeFiles, index_entry, parent_directories, write_tree,
};
use crate::{Checkout, Error, FileStatus, LocalChange, UpdatedFiles, WorkingCopy, disk};

/// Changes single files and the index of a locked working copy.
#[derive(Clone, Copy)]
pub struct TreeEditor<'a> {
    pub(crate) working_copy: &'a WorkingCopy,
}

impl TreeEditor<'_> {
    /// Removes files, given as paths of the whole tree, and schedules their deletion for the next
    /// commit.
    ///
    /// # Errors
    /// [`Error::File`] or [`Error::Git`] if a file or the index cannot be changed.
    pub fn delete(&self, paths: &[Vec<u8>]) -> Result<(), Error> {
        for (number, checkout) in self.working_copy.checkouts.iter().enumerate() {
            let root = checkout.root_in(&self.working_copy.paths.tree);
            let located = paths.iter().map(|path| self.working_copy.locate_index(path));
            let mut in_checkout = located.filter(|(position, _)| *position == number);
            checkout.change_index(self.working_copy.generation, |index| {
                in_checkout.try_for_each(|(_, path)| {
                    remove_from_tree(&root, path)?;
                    Ok(index.remove_path(&disk::join("".as_ref(), path))?)
                })
            })?;
        }
        Ok(())
    }

    /// Restores a file as it was checked out. An added file stays on disk and becomes unknown.
    ///
    /// # Errors
    /// [`Error::Blocked`] if something else stands in its place, [`Error::File`] or [`Error::Git`]
    /// if it cannot be written.
    pub fn revert(&self, change: &LocalChange) -> Result<(), Error> {
        let checkout = &self.working_copy.checkouts[change.checkout];
        match change.before {
            Some(version) => self.restore(checkout, &change.path, version)?,
            None if change.status == FileStatus::Conflict => {
                remove_from_tree(&checkout.root_in(&self.working_copy.paths.tree), &change.path)?;
            }
            None => {}
        }
        checkout.change_index(self.working_copy.generation, |index| {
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
    pub fn resolve(&self, change: &LocalChange) -> Result<(), Error> {
        self.working_copy.checkouts[change.checkout].change_index(
            self.working_copy.generation,
            |index| {
                remove_index_entries(index, &change.path)?;
                if let Some(current) = self.working_copy.store(change)? {
                    let version = change.before.unwrap_or(current);
                    index.add(&index_entry(change.path.clone(), version, 0))?;
                }
                Ok(())
            },
        )
    }

    /// Takes an unknown file into the next commit.
    ///
    /// # Errors
    /// [`Error::File`] or [`Error::Git`] if the file cannot be read or the index cannot be changed.
    pub fn add(&self, change: &LocalChange) -> Result<(), Error> {
        // The index gets what is on disk, as at the end of a conflict.
        self.resolve(change)
    }

    /// Writes another version of a file, which is then a local change. `number` is the index of its checkout.
    ///
    /// # Errors
    /// As [`Self::revert`].
    pub fn put_version(
        &self,
        number: usize,
        path: &[u8],
        version: FileVersion,
    ) -> Result<(), Error> {
        let checkout = &self.working_copy.checkouts[number];
        self.restore(checkout, path, version)?;
        let before =
            checkout.files(checkout.head(self.working_copy.generation)?)?.get(path).copied();
        checkout.change_index(self.working_copy.generation, |index| {
            remove_index_entries(index, path)?;
            Ok(index.add(&index_entry(path.to_vec(), before.unwrap_or(version), 0))?)
        })
    }

    /// Copies a file, with its permissions, and adds the copy. Returns whether there was a file. Both are paths of
    /// the tree.
    ///
    /// # Errors
    /// As [`Self::revert`].
    pub fn copy(&self, from: &[u8], to: &[u8]) -> Result<bool, Error> {
        let ((number, path), tree) =
            (self.working_copy.locate_index(to), &self.working_copy.paths.tree);
        let Some(version) =
            crate::store_file(&self.working_copy.checkouts[number].repository, tree, from)?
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
        self.put_version(number, path, version).map(|()| true)
    }

    /// Puts a file back in one system call, so that readers see the old or the new content.
    pub(crate) fn restore(
        &self,
        checkout: &Checkout,
        path: &[u8],
        version: FileVersion,
    ) -> Result<(), Error> {
        self.ensure_free(checkout, path)?;
        let root = checkout.root_in(&self.working_copy.paths.tree);
        let before = disk::file_at(&root, path)?.filter(Metadata::is_file);
        self.working_copy.paths.clear_staged_file()?;
        let (staged, file) = (&self.working_copy.paths.staged_file, disk::join(&root, path));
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
        let root = checkout.root_in(&self.working_copy.paths.tree);
        let is_no_directory = |parent: &&[u8]| {
            let metadata = fs::symlink_metadata(disk::join(&root, parent));
            metadata.is_ok_and(|metadata| !metadata.is_dir())
        };
        let file = disk::join(&root, path);
        let blocking_parent = parent_directories(path).find(is_no_directory);
        let is_blocked = || !file.is_symlink() && file.is_dir() && fs::remove_dir(&file).is_err();
        match blocking_parent.or_else(|| is_blocked().then_some(path)) {
            None => Ok(()),
            Some(other) => Err(Error::Blocked {
                tree: self.working_copy.paths.tree.clone(),
                path: checkout.tree_path(path),
                by: checkout.tree_path(other),
            }),
        }
    }

    /// Ends the conflict of a file and takes one side of what overlaps. All else stays as it is on disk:
    /// merged, and edited by a person since.
    ///
    /// # Errors
    /// [`Error::File`] or [`Error::Git`] if the file or the index cannot be read or changed.
    pub fn settle(&self, change: &LocalChange, side: ConflictSide) -> Result<(), Error> {
        let checkout = &self.working_copy.checkouts[change.checkout];
        let content = self.working_copy.content(change)?.unwrap_or_default();
        if let Some(settled) = take_side(&content, side) {
            let mode = self.working_copy.store(change)?.map_or(FILE, |version| version.mode);
            let id = checkout.repository.blob(&settled)?;
            self.restore(checkout, &change.path, FileVersion { id, mode })?;
            return self.resolve(change);
        }
        // There are no markers in a link, in a binary file, and in one that a side has deleted.
        match (side, self.version_of_side(change, side)?) {
            (_, None) => {
                remove_from_tree(&checkout.root_in(&self.working_copy.paths.tree), &change.path)?
            }
            (ConflictSide::Local, Some(_)) => {}
            (ConflictSide::Upstream, Some(version)) => {
                self.restore(checkout, &change.path, version)?;
            }
        }
        self.resolve(change)
    }

    fn version_of_side(
        &self,
        change: &LocalChange,
        side: ConflictSide,
    ) -> Result<Option<FileVersion>, Error> {
        let index =
            self.working_copy.checkouts[change.checkout].index(self.working_copy.generation)?;
        let conflicts = index_conflicts(&index)?;
        let conflict = conflicts.into_iter().find(|conflict| conflict.path() == change.path);
        let version = conflict.and_then(|conflict| match side {
            ConflictSide::Local => conflict.local,
            ConflictSide::Upstream => conflict.upstream,
        });
        Ok(version.map(|(_, version)| version))
    }

    /// Records that the server has taken these edits. `head` is the new commit, if it holds nothing
    /// else that is new. If others have committed as well, the node goes on from a commit of its
    /// own that holds the edits alone, until the next pull.
    ///
    /// # Errors
    /// [`Error::File`] or [`Error::Git`] if the index or the commit cannot be written.
    pub fn record_commit(
        &self,
        checkout: &Checkout,
        edits: &FileEdits,
        head: Option<Oid>,
    ) -> Result<(), Error> {
        let head = head.map_or_else(|| self.create_local_commit(checkout, edits), Ok)?;
        checkout.change_index(self.working_copy.generation, |index| {
            for (path, version) in edits {
                let file = disk::join("".as_ref(), path);
                match version {
                    Some(version) => index.add(&index_entry(path.clone(), *version, 0))?,
                    None if index.get_path(&file, 0).is_some() => index.remove(&file, 0)?,
                    None => {}
                }
            }
            Ok(())
        })?;
        let generation =
            self.working_copy.generation.expect("an opened working copy has a generation");
        generation.set_head(checkout.repository.path(), head)
    }

    fn create_local_commit(&self, checkout: &Checkout, edits: &FileEdits) -> Result<Oid, Error> {
        let before = self.working_copy.head(checkout)?;
        let files = with_edits(&checkout.files(Some(before))?, edits);
        let repository = &checkout.repository;
        let tree = repository.find_tree(write_tree(repository, &files)?)?;
        let parent = repository.find_commit(before)?;
        let who = Signature::now("eccfg", "eccfg@localhost")?;
        let message =
            "Committed from here; the revision that the server made comes with the next pull";
        Ok(repository.commit(None, &who, &who, message, &tree, &[&parent])?)
    }

    /// Has the next commit take the files that were added and deleted, as if a person had said so.
    pub(crate) fn schedule(&self, updated: &UpdatedFiles) -> Result<(), Error> {
        let with = |wanted: FileStatus| {
            let found = updated.files.iter().filter(move |(status, _)| *status == wanted);
            found.map(|(_, path)| path.clone()).collect::<Vec<_>>()
        };
        self.delete(&with(FileStatus::Deleted))?;
        let added = with(FileStatus::Added);
        let is_added = |change: &LocalChange| {
            change.status == FileStatus::Unknown
                && added.contains(&self.working_copy.path_of(change))
        };
        let changes = self.working_copy.changes()?;
        changes.iter().filter(|change| is_added(change)).try_for_each(|it| self.resolve(it))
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
pub(crate) fn remove_from_tree(root: &Path, path: &[u8]) -> Result<(), Error> {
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

/// New versions of files by their path in a checkout; `None` for deleted files.
pub type FileEdits = BTreeMap<Vec<u8>, Option<FileVersion>>;

/// `files` with the edits applied.
pub fn with_edits(files: &TreeFiles, edits: &FileEdits) -> TreeFiles {
    let mut files = files.clone();
    for (path, version) in edits {
        match version {
            Some(version) => _ = files.insert(path.clone(), *version),
            None => _ = files.remove(path),
        }
    }
    files
}

/// Writes the content of the file at a path below `root` into the repository; `None` if there is no file.
///
/// # Errors
/// [`Error::File`] or [`Error::Git`] if the file cannot be read or stored.
pub fn store_file(
    repository: &Repository,
    root: &Path,
    path: &[u8],
) -> Result<Option<FileVersion>, Error> {
    let metadata = disk::file_at(root, path)?;
    let mode = metadata.and_then(|metadata| disk::git_mode(&metadata));
    mode.map(|mode| disk::store_blob(repository, &disk::join(root, path), mode)).transpose()
}
