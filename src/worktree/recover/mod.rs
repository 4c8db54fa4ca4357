//! Finishes an update that was killed, or discards it if nothing was exchanged yet.

pub mod concurrent_edits;
pub mod intent;
pub mod remove_tree;
mod set_aside;

use self::intent::UpdateJournal;
use self::remove_tree::discard_other_tree;
use crate::{Checkout, Error, WorkingCopy, WorkingCopyLock};

/// What was found and finished.
pub struct RecoveredUpdate {
    /// The files in which edits were set aside that could not be merged.
    pub set_aside: Vec<Vec<u8>>,
    /// Whether new files were live that nobody had accepted yet. The earlier ones are back.
    pub has_gone_back: bool,
}

impl WorkingCopy {
    /// Finishes or discards what a killed command left.
    ///
    /// # Errors
    /// [`Error::File`] or [`Error::Git`] if the working copy cannot be read or written.
    pub fn recover(&mut self, _lock: &WorkingCopyLock) -> Result<RecoveredUpdate, Error> {
        let has_gone_back = self.undo_trial()?;
        let (current, checkouts) = (self.generation, self.checkouts.len());
        let set_aside = match UpdateJournal::read(&self.paths)? {
            Some(
                UpdateJournal::Trees { generation, seen }
                | UpdateJournal::Return { generation, seen },
            ) if current == Some(generation) && seen.len() == checkouts => {
                self.carry_over_edits(&seen)?
            }
            Some(UpdateJournal::SingleTrial { generation, change, is_return: true, .. })
                if current == Some(generation) && change.checkout < checkouts =>
            {
                self.carry_over_edit(&change)?
            }
            Some(UpdateJournal::SingleFile(generation, change))
                if current == Some(generation) && change.checkout < checkouts =>
            {
                self.recover_single_file(&change)?
            }
            _ => Vec::new(),
        };
        // A journal that was not written to its end is deleted too: nothing was exchanged yet.
        UpdateJournal::clear(&self.paths)?;
        self.checkouts.iter().try_for_each(Checkout::remove_stale_lock)?;
        self.paths.clear_staged_file()?;
        discard_other_tree(&self.paths)?;
        Ok(RecoveredUpdate { set_aside, has_gone_back })
    }
}
