//! Finds the local changes: what differs from the commits that are checked out.

use std::collections::BTreeSet;

use ecconfigd_momentum::is_subversion_metadata;

use super::ignore::IgnoreRules;
use super::merge::index_conflicts;
use super::scan::ScannedTree;
use super::tree_files::{FileVersion, TreeFiles, is_git_internal};
use super::{Checkout, FileStatus, WorkingCopy, disk};
use crate::Error;

/// A file that is not as it was checked out.
#[derive(Clone, Debug)]
pub struct LocalChange {
    /// What happened to the file.
    pub status: FileStatus,
    /// The index of its checkout.
    pub checkout: usize,
    /// Its path in that checkout.
    pub path: Vec<u8>,
    /// The version that was checked out; `None` if there was none.
    pub before: Option<FileVersion>,
}

impl WorkingCopy {
    /// All local changes, sorted by path within each checkout.
    ///
    /// # Errors
    /// [`Error::File`] or [`Error::Git`] if the tree or a repository cannot be read.
    pub fn changes(&self) -> Result<Vec<LocalChange>, Error> {
        let mut all = Vec::new();
        for (number, checkout) in self.checkouts.iter().enumerate() {
            all.extend(self.changes_of(number, checkout)?);
        }
        Ok(all)
    }

    /// The tracked files of the checkout with this index as they are on disk. Writes the changed ones into
    /// the repository.
    ///
    /// # Errors
    /// [`Error::File`] or [`Error::Git`] if the tree or the repository cannot be read.
    pub fn current_files(&self, number: usize) -> Result<TreeFiles, Error> {
        let checkout = &self.checkouts[number];
        let mut files = checkout.files(checkout.head(self.generation)?)?;
        for change in self.changes_of(number, checkout)? {
            match self.store(&change)? {
                _ if change.status == FileStatus::Unknown => None,
                Some(version) => files.insert(change.path, version),
                None => files.remove(&change.path),
            };
        }
        Ok(files)
    }

    /// The files that git ignores, which [`WorkingCopy::changes`] leaves out.
    ///
    /// # Errors
    /// As [`WorkingCopy::changes`].
    pub fn ignored_files(&self) -> Result<Vec<LocalChange>, Error> {
        let mut all = Vec::new();
        for (number, checkout) in self.checkouts.iter().enumerate() {
            let base = checkout.files(checkout.head(self.generation)?)?;
            let index = checkout.index(self.generation)?;
            let scanned = checkout.scan(&self.paths.tree, &base, &index)?;
            let paths = self.untracked_files(checkout, &scanned, true)?.into_iter();
            let (status, checkout, before) = (FileStatus::Ignored, number, None);
            all.extend(paths.map(|path| LocalChange { status, checkout, path, before }));
        }
        Ok(all)
    }

    /// The path of the changed file in the whole tree.
    pub fn path_of(&self, change: &LocalChange) -> Vec<u8> {
        self.checkouts[change.checkout].tree_path(&change.path)
    }

    fn changes_of(&self, number: usize, checkout: &Checkout) -> Result<Vec<LocalChange>, Error> {
        let base = checkout.files(checkout.head(self.generation)?)?;
        let index = checkout.index(self.generation)?;
        let scanned = checkout.scan(&self.paths.tree, &base, &index)?;
        let conflicting: BTreeSet<Vec<u8>> =
            index_conflicts(&index)?.iter().map(|conflict| conflict.path().to_vec()).collect();
        let in_index: BTreeSet<Vec<u8>> = index.iter().map(|entry| entry.path).collect();
        let current = scanned.tracked_files();
        let unknown = self.untracked_files(checkout, &scanned, false)?;
        let paths: BTreeSet<&Vec<u8>> =
            base.keys().chain(current.keys()).chain(&unknown).chain(&conflicting).collect();
        let change = |path: &Vec<u8>| {
            let (before, after) = (base.get(path).copied(), current.get(path).copied());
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

    /// The untracked files that git can keep: those that it ignores, or all others.
    fn untracked_files(
        &self,
        checkout: &Checkout,
        scanned: &ScannedTree,
        is_ignored: bool,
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
            let can_be_kept = metadata.is_some_and(|metadata| disk::git_mode(&metadata).is_some());
            if can_be_kept && rules.is_ignored(path)? == is_ignored {
                found.push(path.clone());
            }
        }
        Ok(found)
    }
}
