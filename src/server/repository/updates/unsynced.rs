//! Changes are written without syncing, because they are already in the replicated log. This module tracks the files
//! that must be synced before those log entries can be purged.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use crate::RefUpdate;

/// Files and directories that changes have written since the last sync.
pub(crate) struct UnsyncedFiles {
    repository: PathBuf,
    paths: Mutex<BTreeSet<PathBuf>>,
    is_replaying: AtomicBool,
}

impl UnsyncedFiles {
    pub(crate) fn new(repository: PathBuf) -> Self {
        Self { repository, paths: Mutex::default(), is_replaying: AtomicBool::new(false) }
    }

    /// Returns whether this is the first call.
    pub(super) fn begin_replay(&self) -> bool {
        !self.is_replaying.swap(true, Ordering::Relaxed)
    }

    /// Records the refs that a change wrote or tried to write. Call this after the write, or a concurrent checkpoint
    /// could sync the old files and clear the record.
    pub(super) fn record_refs(&self, updates: &[RefUpdate]) {
        let mut paths = self.paths.lock();
        for update in updates {
            let file = self.repository.join(&update.name);
            // A new ref may have created any of the directories above it.
            let above = file.ancestors().take_while(|path| path.starts_with(&self.repository));
            paths.extend(above.map(Path::to_owned));
            if update.new.is_zero() {
                paths.insert(self.repository.join("packed-refs"));
            }
        }
    }

    pub(crate) fn record_pack(&self, pack: &str) {
        let directory = self.repository.join("objects/pack");
        let files =
            ["pack", "idx"].map(|extension| directory.join(format!("pack-{pack}.{extension}")));
        self.paths.lock().extend(files.into_iter().chain([directory]));
    }

    pub(super) fn sync(&self) -> io::Result<()> {
        // Taken out of the lock, so that changes do not wait for the disk.
        let paths = std::mem::take(&mut *self.paths.lock());
        for path in paths {
            match File::open(path) {
                Ok(file) => file.sync_all()?,
                // The ref was deleted or never written, or the pack was repacked.
                Err(error) if is_absent(&error) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

fn is_absent(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::InvalidFilename
    )
}
