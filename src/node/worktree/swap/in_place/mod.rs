//! Updates a user's checkout file by file, so that shells and editors keep their directories.
//!
//! The changed files are written next to the tree first, so that a full disk changes nothing. Replacing the `.git` file
//! then commits the update, and the remaining steps can be repeated until they succeed. No file is overwritten or
//! deleted in the tree: it is moved out, and checked for concurrent edits like the files of a replaced tree.

#[cfg(test)]
mod tests;

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;

use super::builder::TreeBuilder;
use super::exchange::{ensure_no_mount_points, exchange_error};
use super::plan::CheckoutPlan;
use crate::disk::{self, PathState, create_private_directory, sync_file_system};
use crate::edit::remove_empty_parents;
use crate::generation::Generation;
use crate::recover::concurrent_edits;
use crate::recover::intent::{FileMoves, ScannedFiles, StagedFile, UpdateIntent};
use crate::recover::remove_tree::{discard_other_tree, remove_tree};
use crate::recover::set_aside::move_aside;
use crate::scan::walk;
use crate::secrets::placed;
use crate::{Error, Updater, WorkingCopy, WorkingCopyPaths, blocking_file, read_tree};

/// Returns the backup files created for conflicting concurrent edits.
pub fn update(updater: &mut Updater<'_>, plans: &[CheckoutPlan]) -> Result<Vec<Vec<u8>>, Error> {
    ensure_no_mount_points(&updater.working_copy.paths.tree)?;
    updater.exclude_plaintexts(plans)?;
    let generation = updater.working_copy.next_generation();
    let paths = &updater.working_copy.paths;
    if let Err(error) = stage(updater, plans, generation).and_then(|()| replace_git_file(paths)) {
        // The next command retries any cleanup that fails here.
        let _ = updater.recover();
        return Err(error);
    }
    updater.working_copy.generation = Some(generation);

    // The remaining steps are the same as after a crash at this point.
    let finished = updater.recover()?;
    updater.exclude_plaintexts(plans)?;
    Ok(finished.set_aside)
}

/// Durably writes the changed files, git's metadata and the intent record, all outside the tree.
fn stage(
    updater: &Updater<'_>,
    plans: &[CheckoutPlan],
    generation: Generation,
) -> Result<(), Error> {
    let paths = &updater.working_copy.paths;
    let cache = updater.working_copy.secrets().cache();
    remove_tree(&paths.removed_files())?;
    discard_other_tree(paths)?;
    create_private_directory(&paths.other_tree)?;

    let mut moves = FileMoves::default();
    for (checkout, plan) in updater.working_copy.checkouts.iter().zip(plans) {
        let files = &plan.merged.files;
        let mut untracked = plan.scanned.untracked.keys();
        if let Some(path) = untracked.find(|path| blocking_file(files, path).is_some()) {
            let tree = paths.tree.clone();
            return Err(Error::UntrackedFile { tree, path: checkout.tree_path(path) });
        }
        let old = checkout.root_in(&paths.tree);
        let new = checkout.root_in(&paths.other_tree);
        let builder = TreeBuilder::new(&checkout.repository, &old, &new, &plan.scanned);
        let placed = builder.build_changed(files, &plan.plaintexts, &cache)?;
        updater.write_git_state(checkout, plan, generation, &placed)?;
        moves.removed.extend(plan.removed_paths().map(|path| checkout.tree_path(path)));
    }
    for (path, metadata) in walk(&paths.other_tree, None)?.files {
        moves.staged.push(StagedFile { path, inode: metadata.ino() });
    }

    // A recovery moves these files into the tree without checking their content, so they must be durable first.
    sync_file_system(&paths.other_tree)?;
    let seen = plans.iter().map(CheckoutPlan::scanned_files).collect();
    UpdateIntent::InPlace { generation, seen, moves }.write(paths)
}

/// This also shows that the file system supports the moves that follow.
fn replace_git_file(paths: &WorkingCopyPaths) -> Result<(), Error> {
    swap_in(&paths.other_tree.join(".git"), &paths.tree.join(".git")).map_err(|errno| match errno {
        Errno::XDEV => Error::TreeIsMounted(paths.tree.clone()),
        _ => exchange_error(&paths.tree, errno),
    })
}

/// Makes the moves that have not been made yet. Returns the backup files created for conflicting concurrent edits.
pub fn finish(
    working_copy: &WorkingCopy,
    seen: &[ScannedFiles],
    moves: &FileMoves,
) -> Result<Vec<Vec<u8>>, Error> {
    let paths = &working_copy.paths;
    // No move may reach the disk before the `.git` file does.
    disk::sync(&paths.tree)?;

    let mut set_aside = Vec::new();

    // Removals come first, because a removed file may be where a new one needs a directory.
    for path in &moves.removed {
        move_out(paths, path)?;
    }
    for file in &moves.staged {
        let found = disk::file_at(&paths.other_tree, &file.path)?;

        // Another inode is the old file, which an interrupted run has swapped out and which must not be swapped back.
        if found.is_some_and(|found| found.ino() == file.inode) {
            set_aside.extend(make_room(&paths.tree, &file.path)?);
            move_in(paths, &file.path)?;
        }
    }
    for old_tree in [&paths.other_tree, &paths.removed_files()] {
        set_aside.extend(carry_over_edits(working_copy, seen, old_tree)?);
    }
    for path in &moves.removed {
        remove_empty_parents(&paths.tree, path)?;
    }

    // The caller deletes the record next, after which nothing would repeat a move that a power failure has lost.
    sync_file_system(&paths.tree)?;
    Ok(set_aside)
}

fn move_out(paths: &WorkingCopyPaths, path: &[u8]) -> Result<(), Error> {
    let removed = paths.removed_files();

    // If an interrupted run has moved the file, whatever is at its path now is new, and must stay.
    let is_pending = matches!(disk::path_state(&removed, path)?, PathState::Free);
    if !is_pending || disk::file_at(&paths.tree, path)?.is_none_or(|found| found.is_dir()) {
        return Ok(());
    }
    let file = disk::join(&paths.tree, path);
    let destination = disk::join(&removed, path);
    create_private_directory(destination.parent().unwrap_or(&removed))?;
    match fs::rename(&file, &destination) {
        Err(error) if !disk::is_absent(&error) => Err(Error::file(&file)(error)),
        _ => Ok(()),
    }
}

/// Ensures that the path is not a directory, and leads through no file or link. Anything but empty directories has
/// appeared since the scan, and gets a backup name, which is returned.
fn make_room(tree: &Path, path: &[u8]) -> Result<Option<Vec<u8>>, Error> {
    match disk::path_state(tree, path)? {
        PathState::Blocked(end) => move_aside(tree, &path[..end]).map(Some),
        PathState::Occupied(found) if found.is_dir() => {
            let directory = disk::join(tree, path);
            for inner in walk(&directory, None)?.directories.iter().rev() {
                // If this fails, so does the removal of its parent.
                let _ = fs::remove_dir(disk::join(&directory, inner));
            }
            match fs::remove_dir(&directory) {
                Ok(()) => Ok(None),
                Err(error) if error.kind() == ErrorKind::DirectoryNotEmpty => {
                    move_aside(tree, path).map(Some)
                }
                Err(error) => Err(Error::file(&directory)(error)),
            }
        }
        PathState::Occupied(_) | PathState::Free => Ok(None),
    }
}

fn move_in(paths: &WorkingCopyPaths, path: &[u8]) -> Result<(), Error> {
    let file = disk::join(&paths.tree, path);
    let directory = file.parent().unwrap_or(&paths.tree);
    fs::create_dir_all(directory).map_err(Error::file(directory))?;
    swap_in(&disk::join(&paths.other_tree, path), &file)
        .map_err(|errno| Error::file(&file)(errno.into()))
}

/// Moves `staged` to `file`. Whatever is at `file` ends up at `staged`.
fn swap_in(staged: &Path, file: &Path) -> Result<(), Errno> {
    let rename = |flags| renameat_with(CWD, staged, CWD, file, flags);
    match rename(RenameFlags::NOREPLACE) {
        Err(Errno::EXIST) => rename(RenameFlags::EXCHANGE),
        renamed => renamed,
    }
}

/// `old_tree` holds files that have been moved out of the tree.
fn carry_over_edits(
    working_copy: &WorkingCopy,
    seen: &[ScannedFiles],
    old_tree: &Path,
) -> Result<Vec<Vec<u8>>, Error> {
    let paths = WorkingCopyPaths { other_tree: old_tree.to_owned(), ..working_copy.paths.clone() };
    let mut set_aside = Vec::new();
    for (checkout, seen) in working_copy.checkouts.iter().zip(seen) {
        // The files that have stayed in the tree would count as deleted.
        let root = checkout.root_in(old_tree);
        let is_moved =
            |path: &[u8]| matches!(disk::file_at(&root, path), Ok(Some(found)) if !found.is_dir());
        let mut tracked = read_tree(&checkout.repository, Some(seen.tracked))?;
        tracked.retain(|path, _| is_moved(path));
        let mut untracked = seen.untracked.clone();
        untracked.retain(|path, _| is_moved(path));

        let plaintexts = placed::read_both(checkout)?;
        set_aside.extend(concurrent_edits::carry_over(
            &paths,
            checkout,
            &tracked,
            &untracked,
            &plaintexts,
        )?);
    }
    Ok(set_aside)
}
