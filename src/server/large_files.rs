//! Copies of large files on disk, from which they are sent piece by piece. All clients that ask for
//! a file at the same time share one copy, so memory does not grow with the number of slow clients.

use std::collections::HashMap;
use std::net::IpAddr;
use std::path::Path;
use std::sync::{Arc, Weak};

use ecconfigd_git::protocol::Id;
use ecconfigd_repository::{Spool, Subcluster};
use parking_lot::{Mutex, MutexGuard};

use super::error::Error;
use super::limits::{MAX_LARGE_FILES, MAX_LARGE_FILES_PER_ADDRESS};
use super::quota::{Quota, QuotaShare};

/// A copy of a large file. It is deleted when nobody has this any more.
pub(super) struct LargeFile {
    pub(super) spool: Spool,
    pub(super) is_text: bool,
    /// Of the disk, taken by the client that asked first.
    _share: QuotaShare,
}

/// The copies that there are.
pub(super) struct LargeFiles {
    copies: Mutex<HashMap<Id, Weak<LargeFile>>>,
    disk: Arc<Quota>,
}

impl Default for LargeFiles {
    fn default() -> Self {
        let disk = Quota::new(MAX_LARGE_FILES, MAX_LARGE_FILES_PER_ADDRESS);
        Self { copies: Mutex::default(), disk }
    }
}

impl LargeFiles {
    /// The copy of a file of `length` bytes. If there is none, it is made in `spool_dir`, which
    /// blocks and takes the memory of the whole file for a moment.
    ///
    /// # Errors
    /// [`Error::Busy`] if copies take too much of the disk, and failures of reading and writing.
    pub(super) fn get(
        &self,
        subcluster: &Subcluster,
        (id, length): (Id, u64),
        client: IpAddr,
        spool_dir: &Path,
    ) -> Result<Arc<LargeFile>, Error> {
        if let Some(file) = self.find(id) {
            return Ok(file);
        }
        let share = self.disk.take(client, usize::try_from(length).unwrap_or(usize::MAX))?;
        let (spool, is_text) = subcluster.spool_file(id, spool_dir)?;
        let file = Arc::new(LargeFile { spool, is_text, _share: share });
        let mut copies = self.lock();
        copies.retain(|_, file| file.strong_count() > 0);
        copies.insert(id, Arc::downgrade(&file));
        Ok(file)
    }

    /// The copy of a file, if there is one.
    pub(super) fn find(&self, id: Id) -> Option<Arc<LargeFile>> {
        self.lock().get(&id)?.upgrade()
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Id, Weak<LargeFile>>> {
        // Each copy stands for itself, so those that a panic left are good.
        self.copies.lock()
    }
}
