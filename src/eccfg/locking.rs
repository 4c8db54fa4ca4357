//! Locks the working copy for a command, and finishes what a killed eccfg has left in it.

use super::session::Session;
use super::working_copy::{WorkingCopy, WorkingCopyLock};
use super::{Error, reload, update_messages};

impl Session {
    /// Locks the working copy to change it, and finishes what a killed eccfg has left.
    pub fn lock_working_copy(&self) -> Result<(WorkingCopyLock, WorkingCopy), Error> {
        Ok(self.lock_unless_busy(false)?.expect("the lock is waited for"))
    }

    /// Does the same as [`Session::lock_working_copy`], but returns `None` if another eccfg holds
    /// the lock and `gives_way` is set.
    pub fn lock_unless_busy(
        &self,
        gives_way: bool,
    ) -> Result<Option<(WorkingCopyLock, WorkingCopy)>, Error> {
        let paths = self.paths()?;
        // Taking the lock creates directories, which is wrong where there is no working copy.
        if !WorkingCopy::exists_at(&paths)? {
            drop(self.working_copy()?);
        }
        let lock = match WorkingCopyLock::try_take(&paths)? {
            Some(lock) => lock,
            None if gives_way => {
                self.output.info("Another eccfg is at work: nothing was done.");
                return Ok(None);
            }
            None => {
                self.output.info("Waiting for another eccfg to finish.");
                WorkingCopyLock::take(&paths)?
            }
        };
        // It must be opened after the lock was taken, because another eccfg may have exchanged the
        // tree.
        let mut working_copy = self.working_copy()?;
        self.recover(&lock, &mut working_copy)?;
        Ok(Some((lock, working_copy)))
    }

    /// Finishes what a killed eccfg has left in the working copy.
    pub fn recover(
        &self,
        lock: &WorkingCopyLock,
        working_copy: &mut WorkingCopy,
    ) -> Result<(), Error> {
        let recovered = working_copy.recover(lock)?;
        update_messages::print_set_aside(self.output, &recovered.set_aside);
        match recovered.has_gone_back {
            true => reload::after_interrupted_trial(self, &working_copy.paths),
            false => Ok(()),
        }
    }

    /// Finishes what a killed update has left, unless another eccfg is at work. It needs no server: files that
    /// were not accepted must not stay because none can be reached.
    pub fn recover_update(&self) -> Result<(), Error> {
        let paths = self.paths()?;
        if paths.journal().exists()
            && let Some(lock) = WorkingCopyLock::try_take(&paths)?
        {
            self.recover(&lock, &mut self.working_copy()?)?;
        }
        Ok(())
    }
}
