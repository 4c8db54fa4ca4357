//! Tells quickly that nobody has changed a tracked file, which a node reports after every update.
//!
//! It lists no directory and reads no tree from the repository: each file is compared with its entry in the index, and
//! the entries must add up to the id of the checked-out tree.

use std::io::Write;
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;

use git2::{IndexEntry, ObjectType, Oid};
use nix::NixPath;
use nix::fcntl::{AT_FDCWD, AtFlags, OFlag, openat};
use nix::sys::stat::{Mode, fstatat};

use super::file_stat::FileStat;
use super::tree_files::{DIRECTORY, FileVersion};
use super::{Checkout, FileStatus, LocalChange, WorkingCopy, disk};
use crate::Error;

impl WorkingCopy {
    /// The local changes, without new files that nobody has added.
    ///
    /// # Errors
    /// As [`WorkingCopy::changes`].
    pub fn tracked_changes(&self) -> Result<Vec<LocalChange>, Error> {
        if self.checkouts.iter().all(|checkout| self.is_unchanged(checkout) == Some(true)) {
            return Ok(Vec::new());
        }
        tracing::debug!("something differs from the index: all files are compared");
        let mut changes = self.changes()?;
        changes.retain(|change| change.status != FileStatus::Unknown);
        Ok(changes)
    }

    fn is_unchanged(&self, checkout: &Checkout) -> Option<bool> {
        let index = checkout.index(self.generation).ok().filter(|index| !index.has_conflicts())?;
        let (entries, root) = (Vec::from_iter(index.iter()), checkout.root_in(&self.paths.tree));
        let found = tree_id(&root, &open_directory(AT_FDCWD, &root)?, &entries, 0)?;
        Some(found == checkout.tree(checkout.head(self.generation).ok()??).ok()?)
    }
}

/// The id of the tree with these entries, whose paths have the first `prefix` bytes in common. An index is sorted as
/// trees are. `None` if a file is not as its entry says.
fn tree_id(root: &Path, directory: &OwnedFd, entries: &[IndexEntry], prefix: usize) -> Option<Oid> {
    let mut tree = Vec::new();
    for same in entries.chunk_by(|one, next| first_name(one, prefix) == first_name(next, prefix)) {
        let (entry, name) = (&same[0], first_name(&same[0], prefix));
        let (mode, name, id) = match name.strip_suffix(b"/") {
            Some(name) => {
                let below = open_directory(directory, name)?;
                (DIRECTORY, name, tree_id(root, &below, same, prefix + name.len() + 1)?)
            }
            None if has_stat_of(directory, name, entry) || has_content_of(root, entry) => {
                (entry.mode, name, entry.id)
            }
            None => return None,
        };
        write!(tree, "{mode:o} ").ok()?;
        [name, b"\0", id.as_bytes()].iter().for_each(|part| tree.extend_from_slice(part));
    }
    Oid::hash_object(ObjectType::Tree, &tree).ok()
}

/// The name that follows the prefix, with its slash if it is that of a directory.
fn first_name(entry: &IndexEntry, prefix: usize) -> &[u8] {
    entry.path[prefix..].split_inclusive(|&byte| byte == b'/').next().unwrap_or_default()
}

fn open_directory(above: impl AsFd, name: &(impl NixPath + ?Sized)) -> Option<OwnedFd> {
    let flags = OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
    openat(above, name, flags, Mode::empty()).ok()
}

fn has_stat_of(directory: &OwnedFd, name: &[u8], entry: &IndexEntry) -> bool {
    fstatat(directory, name, AtFlags::AT_SYMLINK_NOFOLLOW).is_ok_and(|found| {
        let modified = (found.st_mtime, found.st_mtime_nsec);
        let stat = FileStat { modified, inode: found.st_ino, size: found.st_size as u64 };
        disk::git_mode_of(found.st_mode) == Some(entry.mode) && stat.matches_index_entry(entry)
    })
}

fn has_content_of(root: &Path, entry: &IndexEntry) -> bool {
    let file = disk::join(root, &entry.path);
    let found = file.symlink_metadata().ok().and_then(|found| disk::version(&file, &found).ok()?);
    found == Some(FileVersion { id: entry.id, mode: entry.mode })
}
