//! What `eccfg commit` reads from the working copy, and what it records there afterwards.

use std::collections::BTreeMap;
use std::path::Path;

use git2::{Oid, Repository, Signature};

use super::merge::index_conflicts;
use super::tree_files::{FileVersion, TreeFiles, index_entry, parent_directories, write_tree};
use super::{Checkout, LocalChange, WorkingCopy, WorkingCopyLock, disk};
use crate::Error;
use crate::printable::printable_list;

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

impl WorkingCopy {
    /// Refuses to go on while files are in conflict: conflict markers are no configuration, and a
    /// second conflict on top of one could not be told apart.
    ///
    /// # Errors
    /// [`Error::Refused`] names the files.
    pub fn refuse_conflicts(&self) -> Result<(), Error> {
        let mut paths = Vec::new();
        for checkout in &self.checkouts {
            let index = checkout.index(self.generation)?;
            let conflicts = index_conflicts(&index)?;
            paths.extend(conflicts.iter().map(|conflict| checkout.tree_path(conflict.path())));
        }
        match paths.is_empty() {
            true => Ok(()),
            false => Err(Error::Refused(format!(
                "files are in conflict: {}; edit them and run eccfg resolve FILE, or take one side \
                 with eccfg resolve --mine FILE or --theirs FILE",
                printable_list(paths.iter().map(Vec::as_slice))
            ))),
        }
    }

    /// The outermost directory above an unknown file that holds no tracked files.
    ///
    /// # Errors
    /// [`Error::Git`] if the repository cannot be read.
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

    /// Writes the content of a changed file into the repository; `None` if there is no file on
    /// disk.
    ///
    /// # Errors
    /// [`Error::File`] or [`Error::Git`] if the file cannot be read or stored.
    pub fn store(&self, change: &LocalChange) -> Result<Option<FileVersion>, Error> {
        let checkout = &self.checkouts[change.checkout];
        store_file(&checkout.repository, &checkout.root_in(&self.paths.tree), &change.path)
    }

    /// Records that the server has taken these edits. `head` is the new commit, if it holds nothing
    /// else that is new. If others have committed as well, the node goes on from a commit of its
    /// own that holds the edits alone, until the next pull.
    ///
    /// # Errors
    /// [`Error::File`] or [`Error::Git`] if the index or the commit cannot be written.
    pub fn record_commit(
        &self,
        _lock: &WorkingCopyLock,
        checkout: &Checkout,
        edits: &FileEdits,
        head: Option<Oid>,
    ) -> Result<(), Error> {
        let head = head.map_or_else(|| self.create_local_commit(checkout, edits), Ok)?;
        checkout.change_index(self.generation, |index| {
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
        let generation = self.generation.expect("an opened working copy has a generation");
        generation.set_head(checkout.repository.path(), head)
    }

    fn create_local_commit(&self, checkout: &Checkout, edits: &FileEdits) -> Result<Oid, Error> {
        let before = self.head(checkout)?;
        let files = with_edits(&checkout.files(Some(before))?, edits);
        let repository = &checkout.repository;
        let tree = repository.find_tree(write_tree(repository, &files)?)?;
        let parent = repository.find_commit(before)?;
        let who = Signature::now("eccfg", "eccfg@localhost")?;
        let message =
            "Committed from here; the revision that the server made comes with the next pull";
        Ok(repository.commit(None, &who, &who, message, &tree, &[&parent])?)
    }
}
