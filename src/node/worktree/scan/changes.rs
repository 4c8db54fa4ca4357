//! Finds local changes relative to the checked-out commits.

use std::collections::BTreeSet;
use std::fmt;

use ecconfigd_base::secret_path;
use ecconfigd_momentum::is_subversion_metadata;

use super::ScannedTree;
use super::ignore::IgnoreRules;
use crate::merge::index_conflicts;
use crate::tree_files::{FileVersion, TreeFiles, is_git_internal, parent_directories};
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

/// One pass over the files of a working copy.
pub struct TreeScan {
    /// All local changes, sorted by path within each checkout.
    pub changes: Vec<LocalChange>,
    pub(crate) checkouts: Vec<ScannedTree>,
}

impl WorkingCopy {
    /// Compares all files with the checked-out commits.
    pub fn scan(&self) -> Result<TreeScan, Error> {
        let mut scan = TreeScan { changes: Vec::new(), checkouts: Vec::new() };
        for (number, checkout) in self.checkouts.iter().enumerate() {
            let (changes, scanned) = self.changes_of(number, checkout)?;
            scan.changes.extend(changes);
            scan.checkouts.push(scanned);
        }
        Ok(scan)
    }

    /// All local changes, sorted by path within each checkout.
    pub fn changes(&self) -> Result<Vec<LocalChange>, Error> {
        Ok(self.scan()?.changes)
    }

    /// The on-disk versions of the tracked files in checkout `number`. Writes changed files to the repository.
    pub fn current_files(&self, number: usize) -> Result<TreeFiles, Error> {
        let checkout = &self.checkouts[number];
        let mut files = checkout.files(checkout.head(self.generation)?)?;
        for change in self.changes_of(number, checkout)?.0 {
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

    fn changes_of(
        &self,
        number: usize,
        checkout: &Checkout,
    ) -> Result<(Vec<LocalChange>, ScannedTree), Error> {
        let base = checkout.files(checkout.head(self.generation)?)?;
        let index = checkout.index(self.generation)?;
        let scanned = checkout.scan(&self.paths.tree, self.generation, &base, &index)?;
        let conflicting: BTreeSet<Vec<u8>> =
            index_conflicts(&index)?.iter().map(|conflict| conflict.path().to_vec()).collect();
        let unknown = self.untracked_files(checkout, &base, &scanned, FileStatus::Unknown)?;
        let differing =
            scanned.tracked.iter().filter(|(path, file)| base.get(*path) != Some(&file.version));
        let missing = base.keys().filter(|path| !scanned.tracked.contains_key(*path));
        let paths: BTreeSet<&Vec<u8>> = differing
            .map(|(path, _)| path)
            .chain(missing)
            .chain(&unknown)
            .chain(&conflicting)
            .collect();

        let change = |path: &Vec<u8>| {
            let before = base.get(path).copied();
            let status = match (before, scanned.tracked.get(path)) {
                _ if conflicting.contains(path) => FileStatus::Conflict,
                (Some(_), Some(_)) => FileStatus::Modified,
                (Some(_), None) if index.get_path(disk::as_path(path), 0).is_some() => {
                    FileStatus::Missing
                }
                (Some(_), None) => FileStatus::Deleted,
                (None, Some(_)) => FileStatus::Added,
                (None, None) => FileStatus::Unknown,
            };
            LocalChange { status, checkout: number, path: path.clone(), before }
        };
        let changes = paths.into_iter().map(change).collect();
        Ok((changes, scanned))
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
        let mut changes = self.changes()?;
        changes.retain(|change| change.status != FileStatus::Unknown);
        Ok(changes)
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
