//! Looks up files of the working copy by their path in the whole tree.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use git2::Oid;

use super::tree_files::LINK;
use super::{Checkout, GLOBAL, LocalChange, WorkingCopy, disk};
use crate::Error;

impl WorkingCopy {
    /// The checkout that a path of the whole tree lies in, and the path in that checkout.
    pub fn locate<'p>(&self, path: &'p [u8]) -> (&Checkout, &'p [u8]) {
        let (number, path) = self.locate_index(path);
        (&self.checkouts[number], path)
    }

    /// The index of the checkout that a path of the whole tree lies in, and the path in it.
    pub fn locate_index<'p>(&self, path: &'p [u8]) -> (usize, &'p [u8]) {
        match path.strip_prefix(GLOBAL.as_bytes()) {
            Some([]) if self.checkouts.len() > 1 => (1, b""),
            Some([b'/', rest @ ..]) if self.checkouts.len() > 1 => (1, rest),
            _ => (0, path),
        }
    }

    /// All files of the checked-out commits, as paths of the whole tree.
    ///
    /// # Errors
    /// [`Error::File`] or [`Error::Git`] if a repository cannot be read.
    pub fn tracked_files(&self) -> Result<Vec<Vec<u8>>, Error> {
        let mut tracked = Vec::new();
        for checkout in &self.checkouts {
            let files = checkout.files(checkout.head(self.generation)?)?;
            tracked.extend(files.keys().map(|path| checkout.tree_path(path)));
        }
        Ok(tracked)
    }

    /// Whether anything exists on disk at this path of the whole tree.
    pub fn exists(&self, path: &[u8]) -> bool {
        disk::join(&self.paths.tree, path).symlink_metadata().is_ok()
    }

    /// The content of a file as it was checked out; `None` if there is none that can be read.
    pub fn committed(&self, path: &[u8]) -> Option<Vec<u8>> {
        let heads: Option<Vec<Oid>> = self.heads().ok()?.into_iter().collect();
        self.content_at(&heads?, path)
    }

    /// The same in these commits, one for each checkout.
    pub fn content_at(&self, commits: &[Oid], path: &[u8]) -> Option<Vec<u8>> {
        let (number, path) = self.locate_index(path);
        let checkout = &self.checkouts[number];
        let commit = checkout.repository.find_commit(commits[number]).ok()?;
        let file = commit.tree().ok()?.get_path(&disk::join("".as_ref(), path)).ok()?;
        Some(checkout.repository.find_blob(file.id()).ok()?.content().to_vec())
    }

    /// When somebody has last changed a file, its name or its owner; or its directory, if the file is gone.
    pub fn last_touched(&self, change: &LocalChange) -> Option<SystemTime> {
        let root = self.checkouts[change.checkout].root_in(&self.paths.tree);
        let file = disk::join(&root, &change.path);
        let found = file.ancestors().find_map(|path| path.symlink_metadata().ok())?;
        let seconds = u64::try_from(found.mtime().max(found.ctime())).ok()?;
        Some(UNIX_EPOCH + Duration::from_secs(seconds))
    }

    /// The content of a changed file on disk; `None` if there is no file.
    ///
    /// # Errors
    /// [`Error::File`] if the file cannot be read.
    pub fn content(&self, change: &LocalChange) -> Result<Option<Vec<u8>>, Error> {
        let root = self.checkouts[change.checkout].root_in(&self.paths.tree);
        let path = self.file(change);
        let Some(metadata) = disk::file_at(&root, &change.path)? else { return Ok(None) };
        let content = match disk::git_mode(&metadata) {
            Some(LINK) => {
                fs::read_link(&path).map(|target| target.into_os_string().into_encoded_bytes())
            }
            Some(_) => fs::read(&path),
            None => return Ok(None),
        };
        content.map(Some).map_err(Error::file(&path))
    }

    /// The path of a changed file on disk.
    pub(super) fn file(&self, change: &LocalChange) -> PathBuf {
        let root = self.checkouts[change.checkout].root_in(&self.paths.tree);
        disk::join(&root, &change.path)
    }
}
