//! Changes are written without waiting for the disk, since the replicated log has them. This module
//! knows which files must be synced before the log may forget them.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::{Mutex, MutexGuard};

use crate::{Error, RefUpdate, Store, Subcluster};

/// Files and directories that changes have written since the last sync.
#[derive(Default)]
pub(crate) struct UnsyncedFiles {
    paths: Mutex<BTreeSet<PathBuf>>,
    is_replaying: AtomicBool,
}

impl UnsyncedFiles {
    /// Returns whether this is the first call.
    pub(super) fn begin_replay(&self) -> bool {
        !self.is_replaying.swap(true, Ordering::Relaxed)
    }

    fn paths(&self) -> MutexGuard<'_, BTreeSet<PathBuf>> {
        // Paths are added and taken as a whole, so a panic leaves a valid set.
        self.paths.lock()
    }
}

impl Subcluster {
    /// Notes the references that a change has written, or tried to. Before that, a checkpoint would sync the old files
    /// and forget them.
    pub(super) fn note_unsynced(&self, updates: &[RefUpdate]) {
        let mut paths = self.unsynced_files().paths();
        for update in updates {
            let file = self.path().join(&update.name);
            let above = file.ancestors().take_while(|path| path.starts_with(self.path()));
            paths.extend(above.map(Path::to_owned));
            if update.new.is_zero() {
                paths.insert(self.path().join("packed-refs"));
            }
        }
    }

    /// Notes a pack that has been published.
    pub(crate) fn note_unsynced_pack(&self, pack: &str) {
        let directory = self.objects().join("pack");
        let files = ["pack", "idx"].map(|ending| directory.join(format!("pack-{pack}.{ending}")));
        self.unsynced_files().paths().extend(files.into_iter().chain([directory]));
    }

    fn sync(&self) -> io::Result<()> {
        let paths = std::mem::take(&mut *self.unsynced_files().paths());
        paths.iter().try_for_each(|path| match File::open(path) {
            Ok(file) => file.sync_all(),
            // The reference was deleted since or never written, or the pack was replaced by another one.
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::InvalidFilename
                ) =>
            {
                Ok(())
            }
            Err(error) => Err(error),
        })
    }
}

impl Store {
    /// Syncs everything that [`Store::apply`] has written so far. Blocks.
    ///
    /// # Errors
    /// If the disk fails. What was written may be lost then although it can still be read, and a
    /// second attempt would not tell (fsync(2)): the caller must apply the changes again after a
    /// restart.
    pub fn sync(&self) -> Result<(), Error> {
        Ok(self.opened_subclusters().iter().try_for_each(|subcluster| subcluster.sync())?)
    }
}
