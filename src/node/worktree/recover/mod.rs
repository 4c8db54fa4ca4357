//! Finishes an interrupted update, or discards it if nothing was swapped yet.

pub mod concurrent_edits;
pub mod intent;
pub mod remove_tree;
pub mod replaced;
pub mod set_aside;

use ecconfigd_base::message::{Message, log_warning};
use ecconfigd_base::time::timed;

use self::intent::UpdateIntent;
use self::remove_tree::{discard_other_tree, remove_tree};
use crate::snapshots::recover_restore;
use crate::swap::exchange::{exchange_trees, sync_exchange};
use crate::swap::in_place;
use crate::swap::single_file::FileSwap;
use crate::{Checkout, Error, Updater, WorkingCopy};

/// The result of recovery.
pub struct RecoveredUpdate {
    /// The backup files created for conflicting edits.
    pub set_aside: Vec<Vec<u8>>,
    /// Whether the previous files were restored because the new ones went live but were never accepted.
    pub has_reverted: bool,
}

impl Updater<'_> {
    /// Finishes or discards an update left by a killed command.
    pub fn recover(&mut self) -> Result<RecoveredUpdate, Error> {
        recover_restore(self.working_copy)?;

        // This precedes the next step, because it replaces the record of a trial with that of the swap back.
        let has_reverted = self.undo_trial()?;
        let set_aside = self.finish_swap()?;

        // The record and the replaced files stay until here, so that the next command can repeat a failed recovery.
        // This also deletes an incomplete record. In that case nothing was swapped.
        UpdateIntent::clear(&self.working_copy.paths)?;
        self.working_copy.checkouts.iter().try_for_each(Checkout::remove_stale_lock)?;
        self.working_copy.paths.clear_staged_file()?;
        remove_tree(&self.working_copy.paths.removed_files())?;
        discard_other_tree(&self.working_copy.paths)?;
        Ok(RecoveredUpdate { set_aside, has_reverted })
    }

    /// Takes the steps that follow the recorded swap, and returns the backup files for conflicting edits.
    ///
    /// If the live tree has another generation than the record, the swap has not happened. The other tree is then the
    /// unfinished new one, whose files must not be carried over as edits.
    fn finish_swap(&self) -> Result<Vec<Vec<u8>>, Error> {
        let current = self.working_copy.generation;
        let checkouts = self.working_copy.checkouts.len();
        let set_aside = match UpdateIntent::read(&self.working_copy.paths)? {
            Some(
                UpdateIntent::Trees { generation, seen }
                | UpdateIntent::Restore { generation, seen },
            ) if current == Some(generation) && seen.len() == checkouts => {
                self.carry_over_edits(&seen)?
            }
            Some(UpdateIntent::InPlace { generation, seen, moves })
                if current == Some(generation) && seen.len() == checkouts =>
            {
                in_place::finish(self.working_copy, &seen, &moves).inspect_err(|_| {
                    log_warning(
                        Message::new("the checkout is partly updated")
                            .hint("after fixing the error, run `eccfg pull`"),
                    );
                })?
            }
            Some(UpdateIntent::SingleTrial { generation, change, is_restore: true, .. })
                if current == Some(generation) && change.checkout < checkouts =>
            {
                FileSwap::new(self.working_copy, change).carry_over_edit()?
            }
            Some(UpdateIntent::SingleFile(generation, change))
                if current == Some(generation) && change.checkout < checkouts =>
            {
                FileSwap::new(self.working_copy, change).recover()?
            }
            _ => Vec::new(),
        };
        Ok(set_aside)
    }

    /// Carries concurrent edits over to restored files. The mail server has to load those even if that fails, so the next
    /// command then tries again. Returns the backup files for conflicting edits.
    pub(crate) fn finish_revert(&mut self) -> Vec<Vec<u8>> {
        let recovered = self
            .recover()
            .inspect_err(|error| tracing::debug!("cannot finish the revert: {error}"));
        recovered.map(|recovered| recovered.set_aside).unwrap_or_default()
    }

    /// Another update would discard the edits that [`Self::finish_revert`] could not carry over.
    pub(crate) fn ensure_recovered(&mut self) -> Result<(), Error> {
        if self.working_copy.paths.is_updating() {
            self.recover()?;
        }
        Ok(())
    }

    /// Restores the old tree or file if live validation failed or was interrupted. Returns true in that case, and the
    /// caller must then carry over any edits made to the new files.
    pub(crate) fn undo_trial(&mut self) -> Result<bool, Error> {
        let Some(current) = self.working_copy.generation else { return Ok(false) };
        let before = current.other();
        // Without the old tree there is nothing to restore.
        if !self.working_copy.paths.other_tree.exists() {
            return Ok(false);
        }
        match UpdateIntent::read(&self.working_copy.paths)? {
            Some(UpdateIntent::Trial { generation, new, .. }) if generation == current => {
                // Written first. After the swap back, the trial's record would look as if nothing had been swapped, and
                // the edits that were made during the trial would be deleted with its tree.
                UpdateIntent::Restore { generation: before, seen: new }
                    .write(&self.working_copy.paths)?;
            }
            // An earlier command was killed between that record and the swap back.
            Some(UpdateIntent::Restore { generation, .. }) if generation == before => {}
            Some(UpdateIntent::SingleTrial { generation, change, spare_inode, is_restore })
                if generation == current && change.checkout < self.working_copy.checkouts.len() =>
            {
                return FileSwap::new(self.working_copy, change)
                    .undo_trial(spare_inode, is_restore);
            }
            _ => return Ok(false),
        }

        timed("restore the old tree", || exchange_trees(&self.working_copy.paths))?;
        sync_exchange(&self.working_copy.paths)?;
        // The restored tree may belong to another subcluster.
        if let Some(opened) = WorkingCopy::open(&self.working_copy.paths)? {
            *self.working_copy = opened;
        }
        Ok(true)
    }
}
