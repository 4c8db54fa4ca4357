//! A history from Subversion becomes one entry of the log.

use ecconfigd_repository::{Error, ImportedHistory};

use super::Log;
use super::member::Member;

impl Log {
    /// Imports a history, all of it or nothing. Blocks.
    ///
    /// # Errors
    /// Why it was refused, or that nobody knows what came of it.
    pub fn import(&self, history: ImportedHistory) -> Result<(), Error> {
        self.member.import(history)
    }
}

impl Member {
    pub(super) fn import(&self, history: ImportedHistory) -> Result<(), Error> {
        let (change, quarantine) = self.machine.store.prepare_import(history)?;
        if self.is_standalone() {
            self.check_for_manual_changes(&change)?;
        }
        self.propose(&change, Some(&quarantine))?;
        // The next command reads the repository itself, which follows the acknowledgment.
        self.runtime.block_on(self.until_stopped(self.catch_up()))
    }
}
