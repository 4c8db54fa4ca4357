//! Deletes, restores and resolves individual files in a working copy, and records commits.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Metadata};
use std::path::Path;

use git2::{Index, Oid, Repository};

use crate::merge::{ConflictSide, MergeConflict, index_conflicts, take_side};
use crate::secrets::permissions::restrict_if_private_key;
use crate::swap::new_file::{OWNER_ONLY, create_file};
use crate::tree_files::{FILE, FileVersion, TreeFiles, index_entry, parent_directories};
use crate::{Checkout, Error, FileStatus, LocalChange, UpdatedFiles, WorkingCopy, disk};

/// Changes individual files and the index of a locked working copy.
#[derive(Clone, Copy)]
pub struct TreeEditor<'a> {
    pub(crate) working_copy: &'a WorkingCopy,
}

impl TreeEditor<'_> {
    /// Removes files, given as tree paths, and schedules their deletion for the next commit.
    pub fn delete(&self, paths: &[Vec<u8>]) -> Result<(), Error> {
        for (number, checkout) in self.working_copy.checkouts.iter().enumerate() {
            let root = checkout.root_in(&self.working_copy.paths.tree);
            let located = paths.iter().map(|path| self.working_copy.locate_index(path));
            let in_checkout = located.filter(|(position, _)| *position == number);
            let in_checkout: Vec<&[u8]> = in_checkout.map(|(_, path)| path).collect();
            checkout.change_index(self.working_copy.generation, |index| {
                in_checkout.iter().try_for_each(|path| {
                    remove_from_tree(&root, path)?;
                    Ok(index.remove_path(disk::as_path(path))?)
                })
            })?;
            self.sync_after(checkout, in_checkout)?;
        }
        Ok(())
    }

    /// Restores a file to its checked-out version. An added file stays on disk and becomes untracked.
    ///
    /// # Errors
    /// [`Error::Blocked`] if another file is in the way, [`Error::File`] or [`Error::Git`] if writing fails.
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
        })?;
        self.sync_after(checkout, [&change.path[..]])
    }

    /// Marks a conflict as resolved. The next commit includes the file as it is on disk, or its deletion.
    pub fn resolve(&self, change: &LocalChange) -> Result<(), Error> {
        let checkout = &self.working_copy.checkouts[change.checkout];
        checkout.change_index(self.working_copy.generation, |index| {
            remove_index_entries(index, &change.path)?;
            if let Some(current) = self.working_copy.store(change)? {
                let version = change.before.unwrap_or(current);
                index.add(&index_entry(change.path.clone(), version, 0))?;
            }
            Ok(())
        })?;
        self.sync_after(checkout, [&change.path[..]])
    }

    /// Schedules an untracked file for the next commit.
    pub fn add(&self, change: &LocalChange) -> Result<(), Error> {
        // Adding and resolving both copy the file's current state to the index.
        self.resolve(change)
    }

    /// Writes another version of a file as a local change. `number` is the index of its checkout.
    ///
    /// # Errors
    /// The same as for [`Self::revert`].
    pub fn write_version(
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
        })?;
        self.sync_after(checkout, [path])
    }

    /// Copies a file with its permissions and adds the copy. Takes tree paths, and returns whether `from` exists.
    ///
    /// # Errors
    /// The same as for [`Self::revert`].
    pub fn copy(&self, from: &[u8], to: &[u8]) -> Result<bool, Error> {
        let (number, path) = self.working_copy.locate_index(to);
        let tree = &self.working_copy.paths.tree;
        let Some(version) =
            crate::store_file(&self.working_copy.checkouts[number].repository, tree, from)?
        else {
            return Ok(false);
        };
        // A copy of a secret must never be readable by others, even briefly.
        if !version.is_link() {
            let copy = disk::join(tree, to);
            let parent = fs::create_dir_all(copy.parent().unwrap_or(tree));
            parent
                .and_then(|()| fs::copy(disk::join(tree, from), &copy))
                .map_err(Error::file(&copy))?;
        }
        self.write_version(number, path, version).map(|()| true)
    }

    /// Writes a version of a file atomically.
    pub(crate) fn restore(
        &self,
        checkout: &Checkout,
        path: &[u8],
        version: FileVersion,
    ) -> Result<(), Error> {
        checkout.ensure_safe(path, version)?;
        self.ensure_free(checkout, path)?;
        let root = checkout.root_in(&self.working_copy.paths.tree);
        let before = disk::file_at(&root, path)?.filter(Metadata::is_file);
        self.working_copy.paths.clear_staged_file()?;
        let staged = &self.working_copy.paths.staged_file;
        let file = disk::join(&root, path);
        let secrets = self.working_copy.secrets();
        if secrets.is_placed(checkout, path)? {
            secrets.cache().save_if_edited(&file, &checkout.tree_path(path))?;
        }

        let blob = checkout.repository.find_blob(version.id)?;
        let write = || {
            fs::create_dir_all(file.parent().expect("every file in a tree has a parent"))?;
            let replaces = before.as_ref().map(|before| (file.as_path(), before));
            create_file(staged, blob.content(), version.mode, replaces)?;
            fs::rename(staged, &file)
        };
        write().map_err(Error::file(&file))
    }

    /// Checks that a file can be created at this path, removing an empty directory there.
    pub(crate) fn ensure_free(&self, checkout: &Checkout, path: &[u8]) -> Result<(), Error> {
        let root = checkout.root_in(&self.working_copy.paths.tree);
        let is_not_directory = |parent: &&[u8]| {
            let metadata = fs::symlink_metadata(disk::join(&root, parent));
            metadata.is_ok_and(|metadata| !metadata.is_dir())
        };
        let file = disk::join(&root, path);
        let obstacle = match parent_directories(path).find(is_not_directory) {
            Some(parent) => parent,
            None => {
                let is_directory = !file.is_symlink() && file.is_dir();
                if !is_directory || fs::remove_dir(&file).is_ok() {
                    return Ok(());
                }
                path
            }
        };
        Err(Error::Blocked {
            tree: self.working_copy.paths.tree.clone(),
            path: checkout.tree_path(path),
            by: checkout.tree_path(obstacle),
        })
    }

    /// Resolves a conflict by taking one side of each conflicting hunk. Merged hunks and later edits are preserved.
    pub fn resolve_with(&self, change: &LocalChange, side: ConflictSide) -> Result<(), Error> {
        let checkout = &self.working_copy.checkouts[change.checkout];
        let content = self.working_copy.content(change)?.unwrap_or_default();
        if let Some(resolved) = take_side(&content, side) {
            let mode = self.working_copy.store(change)?.map_or(FILE, |version| version.mode);
            let id = checkout.repository.blob(&resolved)?;
            self.restore(checkout, &change.path, FileVersion { id, mode })?;
            return self.resolve(change);
        }
        // Links, binary files and files that one side deleted have no markers.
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

    /// Records that the server accepted these edits. `head` is the new commit, provided that it contains no other
    /// changes. Otherwise the node uses a local commit with only these edits until the next pull.
    pub fn record_commit(
        &self,
        checkout: &Checkout,
        edits: &FileEdits,
        head: Option<Oid>,
    ) -> Result<(), Error> {
        let head = match head {
            Some(head) => head,
            None => self.create_local_commit(checkout, edits)?,
        };
        checkout.change_index(self.working_copy.generation, |index| {
            for (path, version) in edits {
                let file = disk::as_path(path);
                match version {
                    Some(version) => index.add(&index_entry(path.clone(), *version, 0))?,
                    None if index.get_path(file, 0).is_some() => index.remove(file, 0)?,
                    None => {}
                }
            }
            Ok(())
        })?;

        // Until the head moves, a deleted secret counts as committed, so its plaintext is not saved.
        let synced = self.sync_after(checkout, edits.keys().map(Vec::as_slice));
        let root = checkout.root_in(&self.working_copy.paths.tree);
        for path in edits.keys() {
            restrict_if_private_key(&root, path, OWNER_ONLY);
        }
        let generation =
            self.working_copy.generation.expect("an opened working copy has a generation");

        // The server has the commit, so the head moves even if a plaintext could not be updated.
        generation.set_head(checkout.repository.path(), head).and(synced)
    }

    fn create_local_commit(&self, checkout: &Checkout, edits: &FileEdits) -> Result<Oid, Error> {
        let before = self.working_copy.head(checkout)?;
        let files = with_edits(&checkout.files(Some(before))?, edits);
        checkout.placeholder_commit(before, &files)
    }

    /// Schedules the added and deleted files for the next commit, like `eccfg add` and `eccfg delete`.
    pub(crate) fn schedule(&self, updated: &UpdatedFiles) -> Result<(), Error> {
        let paths_with = |wanted: FileStatus| {
            let found = updated.files.iter().filter(move |(status, _)| *status == wanted);
            found.map(|(_, path)| path.clone()).collect::<Vec<_>>()
        };
        self.delete(&paths_with(FileStatus::Deleted))?;
        let added = paths_with(FileStatus::Added);
        let is_added = |change: &LocalChange| {
            change.status == FileStatus::Unknown
                && added.contains(&self.working_copy.path_of(change))
        };
        let changes = self.working_copy.changes()?;
        changes.iter().filter(|change| is_added(change)).try_for_each(|change| self.resolve(change))
    }
}

/// Removes every stage of a file from the index, under all paths involved in its conflict.
pub(crate) fn remove_index_entries(index: &mut Index, path: &[u8]) -> Result<(), Error> {
    let conflicts = index_conflicts(index)?;
    let of_file = conflicts.iter().filter(|conflict| conflict.path() == path);
    let names: BTreeSet<&[u8]> = of_file.flat_map(MergeConflict::paths).chain([path]).collect();
    for name in names {
        let file = disk::as_path(name);
        for stage in 0..=3 {
            if index.get_path(file, stage).is_some() {
                index.remove(file, stage)?;
            }
        }
    }
    Ok(())
}

/// Removes a file and any directories that become empty as a result. Skips paths that lead through a symbolic link,
/// because its target is not part of the tree.
pub(crate) fn remove_from_tree(root: &Path, path: &[u8]) -> Result<(), Error> {
    if disk::file_at(root, path)?.is_none_or(|metadata| metadata.is_dir()) {
        return Ok(());
    }
    let file = disk::join(root, path);
    match fs::remove_file(&file) {
        Err(error) if !disk::is_absent(&error) => return Err(Error::file(&file)(error)),
        _ => {}
    }
    remove_empty_parents(root, path)
}

/// Keeps the current directory, as git does, because the user's shell is in it.
pub(crate) fn remove_empty_parents(tree: &Path, path: &[u8]) -> Result<(), Error> {
    let current = std::env::current_dir().unwrap_or_default();
    for parent in Vec::from_iter(parent_directories(path)).into_iter().rev() {
        let directory = disk::join(tree, parent);
        if disk::file_at(tree, parent)?.is_some()
            && (directory == current || fs::remove_dir(&directory).is_err())
        {
            break;
        }
    }
    Ok(())
}

/// New file versions by checkout path. `None` marks a deletion.
pub type FileEdits = BTreeMap<Vec<u8>, Option<FileVersion>>;

/// Returns a copy of `files` with the edits applied.
pub fn with_edits(files: &TreeFiles, edits: &FileEdits) -> TreeFiles {
    let mut files = files.clone();
    for (path, version) in edits {
        match version {
            Some(version) => files.insert(path.clone(), *version),
            None => files.remove(path),
        };
    }
    files
}

/// Writes the file at a path below `root` to the repository. Returns `None` if it does not exist.
pub fn store_file(
    repository: &Repository,
    root: &Path,
    path: &[u8],
) -> Result<Option<FileVersion>, Error> {
    let metadata = disk::file_at(root, path)?;
    let mode = metadata.and_then(|metadata| disk::git_mode(&metadata));
    mode.map(|mode| disk::store_blob(repository, &disk::join(root, path), mode)).transpose()
}
