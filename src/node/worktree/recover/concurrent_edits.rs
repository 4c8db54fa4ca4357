//! Carries edits that were made during an update, between the scan and the swap, over to the new tree.
//!
//! An edit that conflicts with the new revision is saved next to its file as `FILE.mine`.
//!
//! The new tree is already live, and this step may be interrupted and repeated, so every file is moved into place
//! atomically and nothing unexpected is overwritten.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use nix::fcntl::AtFlags;
use nix::sys::stat::fstatat;

use super::set_aside::{is_occupied, link_file, set_aside};
use crate::checkout::Checkout;
use crate::disk::{self, LastDirectory, PathState};
use crate::merge::merge_file;
use crate::paths::WorkingCopyPaths;
use crate::scan::{FileStat, walk};
use crate::swap::builder::duplicate;
use crate::swap::exchange::exchange_files;
use crate::swap::new_file::create_file;
use crate::tree_files::{FileVersion, TreeFiles};
use crate::{Error, SecretCache};

/// Carries one checkout's edits over to the new tree. `tracked` and `untracked` are the files in the replaced tree (or
/// the replaced part of it) at scan time. `plaintexts` are the paths that hold a secret in either tree. Returns the
/// backup files created for conflicting edits.
pub fn carry_over(
    paths: &WorkingCopyPaths,
    checkout: &Checkout,
    tracked: &TreeFiles,
    untracked: &BTreeMap<Vec<u8>, FileStat>,
    plaintexts: &BTreeSet<Vec<u8>>,
) -> Result<Vec<Vec<u8>>, Error> {
    let old = checkout.root_in(&paths.other_tree);
    let new = checkout.root_in(&paths.tree);
    if !old.is_dir() {
        return Ok(Vec::new());
    }
    let mut carry = CarryOver {
        paths,
        checkout,
        tracked,
        untracked,
        plaintexts,
        old: &old,
        new: &new,
        overlapping: Vec::new(),
        set_aside: Vec::new(),
    };

    let found = walk(&old, checkout.excluded_directory())?;
    let mut in_new = LastDirectory::below(&new);
    for (path, metadata) in &found.files {
        if !is_linked(&mut in_new, path, metadata) {
            carry.file(path, metadata)?;
        }
    }

    let present: BTreeSet<&[u8]> = found.files.iter().map(|(path, _)| &path[..]).collect();
    for path in tracked.keys().chain(untracked.keys()) {
        if !present.contains(&path[..])
            && disk::file_at(&old, path)?.is_none_or(|metadata| metadata.is_dir())
        {
            carry.deletion(path)?;
        }
    }

    let holds_files = |directory: &[u8]| {
        let inside = [directory, b"/"].concat();
        present.range(&inside[..]..).next().is_some_and(|path| path.starts_with(&inside))
    };
    for path in found.directories.iter().filter(|path| !holds_files(path)) {
        carry.empty_directory(path)?;
    }

    // Do this last, so that no backup takes a name that another edited file needs.
    for path in std::mem::take(&mut carry.overlapping) {
        carry.set_aside(&path)?;
    }
    Ok(carry.set_aside)
}

struct CarryOver<'a> {
    paths: &'a WorkingCopyPaths,
    checkout: &'a Checkout,
    /// The tracked files at the time of the scan.
    tracked: &'a TreeFiles,
    /// The untracked files at the time of the scan.
    untracked: &'a BTreeMap<Vec<u8>, FileStat>,
    /// The paths that hold the plaintext of a secret in either tree.
    plaintexts: &'a BTreeSet<Vec<u8>>,
    /// The root of the checkout in the replaced tree.
    old: &'a Path,
    /// The root of the checkout in the new tree.
    new: &'a Path,
    /// Files whose edits cannot be merged.
    overlapping: Vec<Vec<u8>>,
    /// The backup files created for those edits.
    set_aside: Vec<Vec<u8>>,
}

impl CarryOver<'_> {
    /// Carries a file over from the old tree if it was edited.
    fn file(&mut self, path: &[u8], metadata: &Metadata) -> Result<(), Error> {
        if self.untracked.get(path) == Some(&FileStat::of(metadata)) {
            return Ok(());
        }
        let state = disk::path_state(self.new, path)?;
        let scanned = self.tracked.get(path).copied();
        let file = disk::join(self.old, path);
        let edited = match disk::version(&file, metadata) {
            Ok(edited) if edited.is_some() && edited == scanned => return Ok(()),
            // This includes a file that cannot be read.
            _ if self.plaintexts.contains(path) => {
                let tree_path = self.checkout.tree_path(path);
                return SecretCache::of(self.paths).save_if_edited(&file, &tree_path);
            }
            edited => edited?,
        };
        let current = match &state {
            PathState::Occupied(metadata) => disk::version(&disk::join(self.new, path), metadata)?,
            PathState::Free | PathState::Blocked(_) => None,
        };
        let is_unchanged_since_scan = match &state {
            PathState::Occupied(metadata) => self.is_unchanged_since_scan(path, metadata, current),
            _ => false,
        };

        // The file at the time of the scan, now in the replaced tree, and now in the new tree.
        match (scanned, edited, current) {
            // The new tree already has the edit, for example from an interrupted run.
            (_, Some(_), _) if edited == current => Ok(()),
            // The update has not changed this file, so there is nothing to merge.
            (_, _, Some(current)) if is_unchanged_since_scan => {
                self.stage_link(path)?;
                self.replace(path, current)
            }
            (Some(scanned), Some(edited), Some(current)) => {
                self.merge(path, scanned, edited, current)
            }
            // Upstream deleted the file, so do not silently restore it.
            (Some(_), Some(_), None) => self.record_conflict(path),
            _ if matches!(state, PathState::Free) => self.add(path),
            _ => self.record_conflict(path),
        }
    }

    /// Whether a file in the new tree still matches the old tree's file at scan time.
    fn is_unchanged_since_scan(
        &self,
        path: &[u8],
        metadata: &Metadata,
        current: Option<FileVersion>,
    ) -> bool {
        match self.untracked.get(path) {
            Some(stat) => FileStat::of(metadata) == *stat,
            None => current.is_some() && current == self.tracked.get(path).copied(),
        }
    }

    fn record_conflict(&mut self, path: &[u8]) -> Result<(), Error> {
        self.overlapping.push(path.to_vec());
        Ok(())
    }

    /// Merges an edit with the new revision of the file.
    fn merge(
        &mut self,
        path: &[u8],
        scanned: FileVersion,
        edited: FileVersion,
        current: FileVersion,
    ) -> Result<(), Error> {
        let old = disk::join(self.old, path);
        let new = disk::join(self.new, path);
        let repository = &self.checkout.repository;
        let upstream = disk::store_blob(repository, &new, current.mode)?;
        let versions = [scanned, disk::store_blob(repository, &old, edited.mode)?, upstream];
        let Some(merged) = merge_file(repository, versions)? else {
            return self.record_conflict(path);
        };

        let mode = if edited.mode == scanned.mode { current.mode } else { edited.mode };
        let content = repository.find_blob(merged.id)?;
        let staged = self.free_staged_file()?;
        let write = || {
            let before = fs::symlink_metadata(&new)?;
            create_file(staged, content.content(), mode, Some((&new, &before)))
        };
        write().map_err(Error::file(&new))?;
        self.replace(path, upstream)
    }

    /// Stages a hard link to the edited file, so that a process that has it open keeps writing to the live file.
    fn stage_link(&self, path: &[u8]) -> Result<(), Error> {
        let old = disk::join(self.old, path);
        duplicate(&old, self.free_staged_file()?).map_err(Error::file(&old))
    }

    /// Replaces a file in the new tree with the staged file, provided that it still has the `expected` version. A file
    /// that has been edited since then is left in place.
    fn replace(&mut self, path: &[u8], expected: FileVersion) -> Result<(), Error> {
        let staged = &self.paths.staged_file;
        let new = disk::join(self.new, path);

        // Swaps first and compares afterwards. In the other order, an edit between the two steps would be lost.
        match exchange_files(staged, &new) {
            Ok(()) => {}
            Err(error) if disk::is_absent(&error) => return self.add(path),
            Err(error) => return Err(Error::file(&new)(error)),
        }
        let replaced = fs::symlink_metadata(staged).map_err(Error::file(staged))?;
        if disk::version(staged, &replaced)? == Some(expected) {
            return fs::remove_file(staged).map_err(Error::file(staged));
        }
        exchange_files(staged, &new).map_err(Error::file(&new))?;
        self.record_conflict(path)
    }

    /// Adds a file at a path that is unused in the new tree.
    fn add(&mut self, path: &[u8]) -> Result<(), Error> {
        match link_file(self.old, self.new, path, path) {
            Err(error) if is_occupied(&error) => self.record_conflict(path),
            linked => linked.map_err(Error::file(&disk::join(self.new, path))),
        }
    }

    /// Saves an edited file in the new tree under a backup name.
    fn set_aside(&mut self, path: &[u8]) -> Result<(), Error> {
        let edited = disk::metadata(&disk::join(self.old, path))?;
        // An interrupted run may already have saved this edit.
        let is_saved = |_: &Path, found: &Metadata| {
            Ok(edited.as_ref().is_some_and(|edited| is_same_inode(found, edited)))
        };
        let name = set_aside(self.old, self.new, path, is_saved)?;
        self.set_aside.push(self.checkout.tree_path(&name));
        Ok(())
    }

    /// Deletes a file that was deleted in the old tree, unless upstream has changed it.
    fn deletion(&self, path: &[u8]) -> Result<(), Error> {
        let found = disk::file_at(self.new, path)?.filter(|_| !self.plaintexts.contains(path));
        let Some(metadata) = found else { return Ok(()) };
        let new = disk::join(self.new, path);
        if !self.is_unchanged_since_scan(path, &metadata, disk::version(&new, &metadata)?) {
            return Ok(());
        }
        match fs::remove_file(&new) {
            Err(error) if !disk::is_absent(&error) => Err(Error::file(&new)(error)),
            _ => Ok(()),
        }
    }

    fn empty_directory(&self, path: &[u8]) -> Result<(), Error> {
        let new = disk::join(self.new, path);
        match disk::path_state(self.new, path)? {
            PathState::Free => fs::create_dir_all(&new).map_err(Error::file(&new)),
            _ => Ok(()),
        }
    }

    /// Clears and returns the staging path.
    fn free_staged_file(&self) -> Result<&Path, Error> {
        self.paths.clear_staged_file()?;
        Ok(&self.paths.staged_file)
    }
}

/// Whether the new tree has a hard link to this old file, which is the common case. This is cheaper than checking each
/// parent directory.
fn is_linked(new: &mut LastDirectory<'_>, path: &[u8], old: &Metadata) -> bool {
    let Some((directory, name)) = new.of(path) else { return false };
    let found = fstatat(directory, name, AtFlags::AT_SYMLINK_NOFOLLOW);
    found.is_ok_and(|found| (found.st_dev, found.st_ino) == (old.dev(), old.ino()))
}

pub fn is_same_inode(one: &Metadata, other: &Metadata) -> bool {
    (one.dev(), one.ino()) == (other.dev(), other.ino())
}
