//! The operations that change a repository.

use std::fs;

use ecconfigd_state::Overrides;

use crate::{Applied, Author, Error, Quarantine, RefUpdate, Store};

impl Store {
    /// Updates all of these refs or none. That is visible to readers on return, and durable after [`Store::sync`].
    ///
    /// # Errors
    /// [`Error::Stale`] if a ref does not have its expected old value, or another error if the write fails.
    pub fn update_refs(
        &self,
        name: &str,
        updates: &[RefUpdate],
        author: &Author,
        quarantine: Option<&Quarantine>,
    ) -> Result<Applied, Error> {
        self.get(name)?.writer().apply(updates, author, quarantine)
    }

    /// Replaces the overrides of a subcluster with the result of `change`, under its write lock.
    pub fn change_overrides(
        &self,
        name: &str,
        change: impl FnOnce(&Overrides) -> Overrides,
    ) -> Result<Applied, Error> {
        self.get(name)?.writer().change_overrides(change)
    }

    /// Syncs everything that [`Store::update_refs`] has written so far. Blocks.
    ///
    /// # Errors
    /// If the sync fails. The data may then be lost even though it can still be read, and a retry would falsely succeed
    /// (fsync(2)). The caller must restart and replay the changes.
    pub fn sync(&self) -> Result<(), Error> {
        // A subcluster that has become unreadable may still have unsynced files.
        for subcluster in self.opened_subclusters() {
            subcluster.unsynced_files.sync()?;
        }
        Ok(())
    }

    /// Marks as unsynced any files that `updates` may have written before a crash, because replay will find the updates
    /// already applied and will not rewrite the files. Blocks.
    pub fn prepare_replay(&self, name: &str, updates: &[RefUpdate]) -> Result<(), Error> {
        let subcluster = self.get(name)?;
        let unsynced = &subcluster.unsynced_files;
        unsynced.record_refs(updates);
        if !unsynced.begin_replay() {
            return Ok(());
        }

        // Which packs were synced before the crash is unknown, so all of them count as unsynced.
        for entry in fs::read_dir(subcluster.objects().join("pack"))? {
            let file_name = entry?.file_name();
            if let Some(pack) = file_name
                .to_str()
                .and_then(|name| name.strip_prefix("pack-")?.strip_suffix(".pack"))
            {
                unsynced.record_pack(pack);
            }
        }
        Ok(())
    }
}
