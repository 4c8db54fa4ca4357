//! Ends the conflict of a file with one of its sides.

use super::edit::remove_file;
use super::merge::{ConflictSide, index_conflicts, take_side};
use super::tree_files::{FILE, FileVersion};
use super::{LocalChange, WorkingCopy, WorkingCopyLock};
use crate::Error;

impl WorkingCopy {
    /// Ends the conflict of a file and takes one side of what overlaps. All else stays as it is on disk:
    /// merged, and edited by a person since.
    ///
    /// # Errors
    /// [`Error::File`] or [`Error::Git`] if the file or the index cannot be read or changed.
    pub fn settle(
        &self,
        lock: &WorkingCopyLock,
        change: &LocalChange,
        side: ConflictSide,
    ) -> Result<(), Error> {
        let checkout = &self.checkouts[change.checkout];
        let content = self.content(change)?.unwrap_or_default();
        if let Some(settled) = take_side(&content, side) {
            let mode = self.store(change)?.map_or(FILE, |version| version.mode);
            let id = checkout.repository.blob(&settled)?;
            self.restore(checkout, &change.path, FileVersion { id, mode })?;
            return self.resolve(lock, change);
        }
        // There are no markers in a link, in a binary file, and in one that a side has deleted.
        match (side, self.version_of_side(change, side)?) {
            (_, None) => remove_file(&checkout.root_in(&self.paths.tree), &change.path)?,
            (ConflictSide::Local, Some(_)) => {}
            (ConflictSide::Upstream, Some(version)) => {
                self.restore(checkout, &change.path, version)?;
            }
        }
        self.resolve(lock, change)
    }

    fn version_of_side(
        &self,
        change: &LocalChange,
        side: ConflictSide,
    ) -> Result<Option<FileVersion>, Error> {
        let index = self.checkouts[change.checkout].index(self.generation)?;
        let conflicts = index_conflicts(&index)?;
        let conflict = conflicts.into_iter().find(|conflict| conflict.path() == change.path);
        let version = conflict.and_then(|conflict| match side {
            ConflictSide::Local => conflict.local,
            ConflictSide::Upstream => conflict.upstream,
        });
        Ok(version.map(|(_, version)| version))
    }
}
