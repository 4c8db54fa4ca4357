//! Finds local changes relative to the checked-out commits.

use std::collections::BTreeSet;
use std::fmt;
use std::io::Write;
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;

use ecconfigd_base::secret_path;
use ecconfigd_momentum::is_subversion_metadata;
use git2::{IndexEntry, ObjectType, Oid};
use nix::NixPath;
use nix::fcntl::{AT_FDCWD, AtFlags, OFlag, openat};
use nix::sys::stat::{Mode, fstatat};

use super::ignore::IgnoreRules;
use super::{FileStat, ScannedTree};
use crate::merge::index_conflicts;
use crate::tree_files::{DIRECTORY, FileVersion, TreeFiles, is_git_internal, parent_directories};
use crate::{Checkout, Error, WorkingCopy, disk, store_file};

/// A file that differs from its checked-out version.
#[derive(Clone, Debug)]
pub struct LocalChange {
    /// What happened to the file.
    pub status: FileStatus,
    /// The index of the file's checkout.
    pub checkout: usize,
    /// The path within that checkout.
    pub path: Vec<u8>,
    /// The checked-out version, or `None` for a new file.
    pub before: Option<FileVersion>,
}

impl WorkingCopy {
    /// All local changes, sorted by path within each checkout.
    pub fn changes(&self) -> Result<Vec<LocalChange>, Error> {
        let mut all = Vec::new();
        for (number, checkout) in self.checkouts.iter().enumerate() {
            all.extend(self.changes_of(number, checkout)?);
        }
        Ok(all)
    }

    /// The on-disk versions of the tracked files in checkout `number`. Writes changed files to the repository.
    pub fn current_files(&self, number: usize) -> Result<TreeFiles, Error> {
        let checkout = &self.checkouts[number];
        let mut files = checkout.files(checkout.head(self.generation)?)?;
        for change in self.changes_of(number, checkout)? {
            let stored = self.store(&change)?;
            if change.status == FileStatus::Unknown {
                continue;
            }
            match stored {
                Some(version) => files.insert(change.path, version),
                None => files.remove(&change.path),
            };
        }
        Ok(files)
    }

    /// The files that git ignores, which [`WorkingCopy::changes`] omits.
    pub fn ignored_files(&self) -> Result<Vec<LocalChange>, Error> {
        let mut all = Vec::new();
        for (number, checkout) in self.checkouts.iter().enumerate() {
            let base = checkout.files(checkout.head(self.generation)?)?;
            let index = checkout.index(self.generation)?;
            let scanned = checkout.scan(&self.paths.tree, self.generation, &base, &index)?;
            let plaintexts = scanned.plaintexts.iter().filter(|path| !base.contains_key(*path));
            let paths =
                self.untracked_files(checkout, &base, &scanned, FileStatus::Ignored)?.into_iter();
            let paths = paths.chain(plaintexts.cloned());
            all.extend(paths.map(|path| LocalChange {
                status: FileStatus::Ignored,
                checkout: number,
                path,
                before: None,
            }));
        }
        Ok(all)
    }

    /// The changed file's tree path.
    pub fn path_of(&self, change: &LocalChange) -> Vec<u8> {
        self.checkouts[change.checkout].tree_path(&change.path)
    }

    /// Fails if any file is in conflict. Conflict markers are not valid configuration, and a second conflict would be
    /// indistinguishable from the first.
    ///
    /// # Errors
    /// [`Error::Conflicts`] with the paths of the conflicting files.
    pub fn ensure_no_conflicts(&self) -> Result<(), Error> {
        let mut paths = Vec::new();
        for checkout in &self.checkouts {
            // A plain index has no conflicts.
            if checkout.plain_index(self.generation).is_some() {
                continue;
            }
            let index = checkout.index(self.generation)?;
            let conflicts = index_conflicts(&index)?;
            paths.extend(conflicts.iter().map(|conflict| checkout.tree_path(conflict.path())));
        }
        if paths.is_empty() { Ok(()) } else { Err(Error::Conflicts(paths)) }
    }

    /// The outermost directory that contains this untracked file but no tracked files.
    pub fn new_directory_of(&self, change: &LocalChange) -> Result<Option<Vec<u8>>, Error> {
        let checkout = &self.checkouts[change.checkout];
        let base = checkout.files(checkout.head(self.generation)?)?;
        let is_new = |directory: &&[u8]| {
            let inside = [directory, &b"/"[..]].concat();
            let first = base.range(inside.clone()..).next();
            first.is_none_or(|(path, _)| !path.starts_with(&inside))
        };
        let new = parent_directories(&change.path).find(is_new);
        Ok(new.map(|directory| checkout.tree_path(directory)))
    }

    /// Writes a changed file to the repository. Returns `None` if it does not exist on disk or is the plaintext of a
    /// secret.
    pub fn store(&self, change: &LocalChange) -> Result<Option<FileVersion>, Error> {
        let checkout = &self.checkouts[change.checkout];
        if self.secrets().is_placed(checkout, &change.path)? {
            return Ok(None);
        }
        store_file(&checkout.repository, &checkout.root_in(&self.paths.tree), &change.path)
    }

    fn changes_of(&self, number: usize, checkout: &Checkout) -> Result<Vec<LocalChange>, Error> {
        let base = checkout.files(checkout.head(self.generation)?)?;
        let index = checkout.index(self.generation)?;
        let scanned = checkout.scan(&self.paths.tree, self.generation, &base, &index)?;
        let conflicting: BTreeSet<Vec<u8>> =
            index_conflicts(&index)?.iter().map(|conflict| conflict.path().to_vec()).collect();
        let in_index: BTreeSet<Vec<u8>> = index.iter().map(|entry| entry.path).collect();
        let current = scanned.tracked_files();
        let unknown = self.untracked_files(checkout, &base, &scanned, FileStatus::Unknown)?;
        let paths: BTreeSet<&Vec<u8>> =
            base.keys().chain(current.keys()).chain(&unknown).chain(&conflicting).collect();

        let change = |path: &Vec<u8>| {
            let before = base.get(path).copied();
            let after = current.get(path).copied();
            let status = match (before, after) {
                _ if conflicting.contains(path) => FileStatus::Conflict,
                (before, after) if before == after && before.is_some() => return None,
                (Some(_), Some(_)) => FileStatus::Modified,
                (Some(_), None) if in_index.contains(path) => FileStatus::Missing,
                (Some(_), None) => FileStatus::Deleted,
                (None, Some(_)) => FileStatus::Added,
                (None, None) => FileStatus::Unknown,
            };
            Some(LocalChange { status, checkout: number, path: path.clone(), before })
        };
        Ok(paths.into_iter().filter_map(change).collect())
    }

    /// The untracked files that git could track, and that have the `wanted` status: `Ignored` or `Unknown`.
    pub(crate) fn untracked_files(
        &self,
        checkout: &Checkout,
        base: &TreeFiles,
        scanned: &ScannedTree,
        wanted: FileStatus,
    ) -> Result<Vec<Vec<u8>>, Error> {
        if scanned.untracked.is_empty() {
            return Ok(Vec::new());
        }
        let root = checkout.root_in(&self.paths.tree);
        let mut rules = IgnoreRules::new(&root, checkout.repository.path())?;
        let mut found = Vec::new();
        let is_metadata = |path: &[u8]| is_git_internal(path) || is_subversion_metadata(path);
        for path in scanned.untracked.keys().filter(|path| !is_metadata(path)) {
            let metadata = disk::metadata(&disk::join(&root, path))?;
            let is_trackable = metadata.is_some_and(|metadata| disk::git_mode(&metadata).is_some());
            // No `.gitignore` can make the plaintext of a secret visible.
            let encrypted = secret_path::encrypted(path);
            let is_secret = base.contains_key(&encrypted)
                || scanned.tracked.contains_key(&encrypted)
                || scanned.untracked.contains_key(&encrypted);
            if !is_trackable {
                continue;
            }
            let is_ignored = is_secret || rules.is_ignored(path)?;
            let status = if is_ignored { FileStatus::Ignored } else { FileStatus::Unknown };
            if status == wanted {
                found.push(path.clone());
            }
        }
        Ok(found)
    }

    /// The local changes, excluding untracked files.
    pub fn tracked_changes(&self) -> Result<Vec<LocalChange>, Error> {
        if self.checkouts.iter().all(|checkout| self.is_unchanged(checkout) == Some(true)) {
            return Ok(Vec::new());
        }
        tracing::debug!("the working copy differs from the index; comparing all files");
        let mut changes = self.changes()?;
        changes.retain(|change| change.status != FileStatus::Unknown);
        Ok(changes)
    }

    /// A fast check for local changes. Nodes run it regularly, so it avoids listing directories and reading trees.
    /// Each file must match its index entry, and the entries must hash to the ID of the checked-out tree.
    fn is_unchanged(&self, checkout: &Checkout) -> Option<bool> {
        let index = checkout.index(self.generation).ok().filter(|index| !index.has_conflicts())?;
        let entries = Vec::from_iter(index.iter());
        let root = checkout.root_in(&self.paths.tree);
        let found = tree_id(&root, &open_directory(AT_FDCWD, &root)?, &entries, 0)?;
        Some(found == checkout.tree(checkout.head(self.generation).ok()??).ok()?)
    }
}

/// The status of a file. `Display` prints its one-letter code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileStatus {
    /// New and tracked.
    Added,
    /// Scheduled for deletion by the next commit.
    Deleted,
    /// Replaced by the new revision.
    Updated,
    /// Merged from local changes and the new revision.
    Merged,
    /// Changed locally.
    Modified,
    /// Changed both locally and in the new revision, and not yet resolved.
    Conflict,
    /// Untracked.
    Unknown,
    /// Tracked, but missing on disk.
    Missing,
    /// Untracked, and omitted from lists of changes.
    Ignored,
}

impl FileStatus {
    /// The name of the status in machine-readable output.
    pub fn word(self) -> &'static str {
        match self {
            Self::Added => "added",
            Self::Deleted => "deleted",
            Self::Updated => "updated",
            Self::Merged => "merged",
            Self::Modified => "modified",
            Self::Conflict => "conflict",
            Self::Unknown => "unknown",
            Self::Missing => "missing",
            Self::Ignored => "ignored",
        }
    }
}

impl fmt::Display for FileStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Added => "A",
            Self::Deleted => "D",
            Self::Updated => "U",
            Self::Merged => "G",
            Self::Modified => "M",
            Self::Conflict => "C",
            Self::Unknown => "?",
            Self::Missing => "!",
            Self::Ignored => "I",
        })
    }
}

/// The ID of the tree with these entries, whose paths share their first `prefix` bytes. Relies on the index being
/// sorted like a tree. Returns `None` if a file differs from its entry.
fn tree_id(root: &Path, directory: &OwnedFd, entries: &[IndexEntry], prefix: usize) -> Option<Oid> {
    let mut tree = Vec::new();
    for same in entries.chunk_by(|one, next| first_name(one, prefix) == first_name(next, prefix)) {
        let entry = &same[0];
        let name = first_name(entry, prefix);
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
        tree.extend_from_slice(name);
        tree.push(0);
        tree.extend_from_slice(id.as_bytes());
    }
    Oid::hash_object(ObjectType::Tree, &tree).ok()
}

/// The path component after the prefix, with a trailing slash if it is a directory.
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
