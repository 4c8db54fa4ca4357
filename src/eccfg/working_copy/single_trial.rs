//! One new file that is judged at its place, as [`super::trial`] does it with the whole tree.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;

use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;

use super::journal::{SingleFileChange, UpdateJournal};
use super::{WorkingCopy, disk};
use crate::Error;

impl WorkingCopy {
    /// Records that the file outside of the tree is about to be exchanged: for a trial, or to end one.
    pub(super) fn write_trial(
        &self,
        change: SingleFileChange,
        is_return: bool,
    ) -> Result<(), Error> {
        let (generation, _) = self.git_state(&change);
        let waiting = self.waiting_inode(&change)?.unwrap_or_default();
        UpdateJournal::SingleTrial { generation, change, waiting, is_return }.write(&self.paths)
    }

    /// Puts the old file back, unless that was done before or the new one never got its place. `waiting` and
    /// `is_return` are those of the journal. Returns whether the new one had its place.
    pub(super) fn undo_single_trial(
        &self,
        change: SingleFileChange,
        waiting: u64,
        is_return: bool,
    ) -> Result<bool, Error> {
        let Some(inode) = self.waiting_inode(&change)? else { return Ok(is_return) };
        let is_exchanged = inode != waiting;
        if is_exchanged == is_return {
            return Ok(is_return);
        }
        if is_return {
            return self.put_file_back(&change).map(|()| true);
        }
        let target = self.head(&self.checkouts[change.checkout])?;
        let (before, after) = (change.after, change.before);
        let back = SingleFileChange { before, after, target, ..change };
        self.write_trial(back.clone(), true)?;
        self.put_file_back(&back).map(|()| true)
    }

    fn put_file_back(&self, change: &SingleFileChange) -> Result<(), Error> {
        let checkout = &self.checkouts[change.checkout];
        // If its directory is gone, the old file is kept like an edit.
        let Some(directory) = self.open_directory(checkout, change)? else { return Ok(()) };
        let old = self.waiting_file(change);
        let name = old.file_name().expect("a path of a file ends with a name");
        let rename = |flags| renameat_with(CWD, &old, &directory, name, flags);
        let renamed = match rename(RenameFlags::EXCHANGE) {
            // Somebody has deleted the new file.
            Err(Errno::NOENT) => rename(RenameFlags::NOREPLACE),
            renamed => renamed,
        };
        renamed.map_err(|errno| Error::file(&old)(errno.into()))?;
        directory.sync_all().map_err(Error::file(&self.paths.tree))
    }

    fn waiting_inode(&self, change: &SingleFileChange) -> Result<Option<u64>, Error> {
        Ok(disk::metadata(&self.waiting_file(change))?.as_ref().map(Metadata::ino))
    }
}
