//! Moves one reference that is a file of its own, under git's lock (`refs` in gitrepository-layout(5)).
//!
//! libgit2 renames the lock over the reference. ext4 then writes the file at once (`auto_da_alloc` in ext4(5)), and frees
//! its block at the next commit, which takes several times as long as exchanging the two files. The log has the value
//! until the next checkpoint.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, RenameFlags, renameat_with};

use crate::refs::ref_names;
use crate::{Error, RefUpdate};

/// The lock of a reference, which holds its new value. Dropping it releases the lock.
pub(super) struct LooseRefLock {
    reference: PathBuf,
    lock: PathBuf,
    is_held: bool,
}

impl LooseRefLock {
    /// Locks a reference whose file has the old value. With `None`, libgit2 has to do the update or tell what is wrong.
    pub(super) fn take(repository: &Path, update: &RefUpdate) -> Option<Self> {
        let is_valid = ref_names::is_allowed(&update.name) && ref_names::is_valid(&update.name);
        if update.old.is_zero() || update.new.is_zero() || !is_valid {
            return None;
        }
        let reference = repository.join(&update.name);
        let lock = reference.with_added_extension("lock");
        let mut file = File::create_new(&lock).ok()?;
        let locked = Self { reference, lock, is_held: true };
        let [old, new] = [update.old, update.new].map(|id| format!("{id}\n").into_bytes());
        file.write_all(&new).ok()?;
        (fs::read(&locked.reference).ok()? == old).then_some(locked)
    }

    /// Gives the reference its new value in one step.
    pub(super) fn commit(mut self) -> Result<(), Error> {
        let exchange = RenameFlags::EXCHANGE;
        // Some file systems cannot exchange files.
        if renameat_with(CWD, &self.lock, CWD, &self.reference, exchange).is_err() {
            fs::rename(&self.lock, &self.reference)?;
            self.is_held = false;
        }
        Ok(())
    }
}

impl Drop for LooseRefLock {
    fn drop(&mut self) {
        if self.is_held {
            // The next start removes a lock that is left.
            let _ = fs::remove_file(&self.lock);
        }
    }
}
