//! Complete copies of trees, to which a node can revert without a server and without free disk space.
//!
//! Each snapshot is a slot in a private directory. A slot changes its role by being renamed, which a crash cannot leave
//! half done, and which needs no space:
//!
//! | name | role |
//! |---|---|
//! | a [`TreeId`] | a snapshot |
//! | `spare` | a dropped snapshot, whose files the next one reuses |
//! | `restoring-a`, `restoring-b` | the intent record of a revert, after which the live tree has this generation |
//! | `live` | the record of the snapshot that has become the live tree |
//!
//! A snapshot shares no inode with the live tree, so an edit in place cannot change it.

mod contents;
mod identity;
mod merge_back;
mod restore;
mod saved_edits;
mod slot;
#[cfg(test)]
mod tests;

use std::fs;
use std::path::Path;

use ecconfigd_base::files::if_present;
use ecconfigd_git::protocol::Id;

use self::contents::TreeContents;
pub use self::contents::TreeId;
pub use self::identity::{EditIds, committed_files_id, edit_ids};
pub use self::restore::RestoreOutcome;
pub(crate) use self::restore::{interrupted_restore, recover_restore};
pub use self::saved_edits::SavedEdits;
use self::slot::SnapshotSlot;
use crate::recover::remove_tree::remove_tree;
use crate::swap::exchange::exchange_files;
use crate::{
    Error, LocalChange, TreeScan, Updater, WorkingCopy, WorkingCopyLock, WorkingCopyPaths, disk,
};

const SPARE: &str = "spare";
const LIVE: &str = "live";

/// The snapshots of a locked working copy. The caller decides which trees deserve one.
pub struct Snapshots<'a> {
    working_copy: &'a mut WorkingCopy,
}

impl<'a> Snapshots<'a> {
    /// Completes an interrupted update or revert, because the slots or the live tree may be in the middle of one.
    pub fn of(
        working_copy: &'a mut WorkingCopy,
        _lock: &'a WorkingCopyLock,
    ) -> Result<Self, Error> {
        Updater { working_copy }.ensure_recovered()?;
        Ok(Self { working_copy })
    }

    /// Copies the live tree durably, and replaces any snapshot with the same ID. `None` if somebody is editing it.
    ///
    /// # Errors
    /// [`Error::File`] if a file cannot be read or the disk is full. The other snapshots are not affected.
    pub fn take(&self) -> Result<Option<TreeId>, Error> {
        self.take_scanned(&self.working_copy.scan()?)
    }

    /// Like [`Self::take`], for the files of a `scan` since the last update.
    pub fn take_scanned(&self, scan: &TreeScan) -> Result<Option<TreeId>, Error> {
        let paths = &self.working_copy.paths;
        // A revert must not have to create this.
        disk::create_private_directory(&paths.set_aside())?;
        let contents = TreeContents::from_scan(self.working_copy, scan)?;
        let id = contents.id(paths)?;
        let spare = slot(paths, SPARE);
        let filled = spare.fill(self.working_copy, &contents, id);
        if !matches!(filled, Ok(true)) {
            // A partial copy is of no use, and may have taken the last free blocks from the mail server.
            let removed = remove_tree(&spare.0);
            return filled.and(removed).map(|()| None);
        }

        let snapshot = slot(paths, id);
        if snapshot.0.exists() {
            exchange_files(&spare.0, &snapshot.0).map_err(Error::file(&snapshot.0))?;
        } else {
            rename(&spare.0, &snapshot.0)?;
        }
        disk::sync(&paths.snapshots())?;
        remove_tree(&slot(paths, LIVE).0)?;
        Ok(Some(id))
    }

    /// Copies the snapshot `id` if it exists only as the live tree, where an edit or an update would end it.
    pub fn store_if_live(&self, id: TreeId) -> Result<(), Error> {
        if !slot(&self.working_copy.paths, id).0.exists()
            && live_snapshot(self.working_copy)? == Some(id)
        {
            self.take()?;
        }
        Ok(())
    }

    /// Drops all snapshots except `kept`. Needs no free disk space.
    pub fn retain(&self, kept: &[TreeId]) -> Result<(), Error> {
        let paths = &self.working_copy.paths;
        let live = slot(paths, LIVE);
        if live.record().is_some_and(|record| !kept.contains(&record.id)) {
            remove_tree(&live.0)?;
        }
        let mut dropped = stored(paths)?;
        dropped.retain(|id| !kept.contains(id));
        if dropped.is_empty() {
            return Ok(());
        }
        let spare = slot(paths, SPARE);
        for id in dropped {
            remove_tree(&spare.0)?;
            rename(&slot(paths, id).0, &spare.0)?;
        }
        // A secret that has been replaced must not stay on the disk until the next snapshot.
        if spare.record().is_none_or(|record| record.has_plaintexts) {
            spare.keep_reusable(&paths.tree, &TreeContents::of(self.working_copy)?)?;
        }
        Ok(())
    }

    /// Swaps a snapshot with the live tree atomically, together with its commits. Ignored files are carried over. This
    /// needs no free disk space, and leaves git's index without usable timestamps until the next update.
    ///
    /// # Errors
    /// [`Error::File`], or an error about mounts, if the trees cannot be swapped.
    pub fn restore(&mut self, id: TreeId) -> Result<RestoreOutcome, Error> {
        restore::restore(self.working_copy, id)
    }

    /// Merges the edits that [`Self::restore`] has `saved` into the live tree, and deletes them there. `changes` are
    /// the local changes from before that call. Returns false, and changes nothing, if an edit conflicts.
    pub fn merge_back(
        &mut self,
        saved: &SavedEdits,
        changes: &[LocalChange],
    ) -> Result<bool, Error> {
        merge_back::merge_back(self.working_copy, saved, changes)
    }
}

fn slot(paths: &WorkingCopyPaths, name: impl ToString) -> SnapshotSlot {
    SnapshotSlot(paths.snapshots().join(name.to_string()))
}

fn stored(paths: &WorkingCopyPaths) -> Result<Vec<TreeId>, Error> {
    let directory = paths.snapshots();
    let mut ids = Vec::new();
    for entry in
        if_present(fs::read_dir(&directory)).map_err(Error::file(&directory))?.into_iter().flatten()
    {
        let name = entry.map_err(Error::file(&directory))?.file_name();
        ids.extend(Id::from_hex(name.as_encoded_bytes()).map(TreeId));
    }
    Ok(ids)
}

/// The snapshot that was last restored, if this tree is still that snapshot.
fn live_snapshot(working_copy: &WorkingCopy) -> Result<Option<TreeId>, Error> {
    let paths = &working_copy.paths;
    let Some(record) = slot(paths, LIVE).record() else { return Ok(None) };
    let is_unchanged =
        record.is_intact(&paths.tree) && TreeContents::of(working_copy)?.id(paths)? == record.id;
    Ok(is_unchanged.then_some(record.id))
}

fn rename(from: &Path, to: &Path) -> Result<(), Error> {
    fs::rename(from, to).map_err(Error::file(to))
}
