//! Dispatches each kind of change.

use std::fs;

use ecconfigd_state::{Operation, Overrides, SubclusterChange};

use crate::objects::pack_list;
use crate::{Applied, Error, Quarantine, RefUpdate, Store};

impl Store {
    /// Applies a change. It is visible to readers on return, and durable after [`Store::sync`].
    ///
    /// # Errors
    /// [`Error::Stale`] if a ref does not have its expected old value, or another error if the write fails.
    pub fn apply(
        &self,
        entry: &SubclusterChange,
        quarantine: Option<&Quarantine>,
    ) -> Result<Applied, Error> {
        let (name, author) = (entry.subcluster.as_str(), &entry.author);
        match &entry.change {
            Operation::Move(change) => self.get(name)?.writer().apply(change, author, quarantine),
            Operation::Create(change) => self.create(name, change, author, quarantine),
            _ => self.get(name)?.writer().change_overrides(|overrides| overrides.apply(entry)),
        }
    }

    /// Replaces the overrides of a subcluster.
    ///
    /// # Errors
    /// If the overrides cannot be written.
    pub fn set_overrides(&self, name: &str, overrides: &Overrides) -> Result<(), Error> {
        self.get(name)?.writer().change_overrides(|current| *current = overrides.clone()).map(drop)
    }

    /// Syncs everything that [`Store::apply`] has written so far. Blocks.
    ///
    /// # Errors
    /// If the sync fails. The data may then be lost even though it can still be read, and a retry would falsely succeed
    /// (fsync(2)). The caller must restart and replay the changes.
    pub fn sync(&self) -> Result<(), Error> {
        Ok(self
            .opened_subclusters()
            .iter()
            .try_for_each(|subcluster| subcluster.unsynced_files.sync())?)
    }

    /// Marks as unsynced any files that `updates` may have written before a crash, because replay will find the updates
    /// already applied and will not rewrite the files. The first call returns whether a power loss left a pack empty or
    /// truncated, because replay does not rewrite the pack of an update that it finds applied. Blocks.
    ///
    /// # Errors
    /// If the packs cannot be listed.
    pub fn prepare_replay(&self, name: &str, updates: &[RefUpdate]) -> Result<bool, Error> {
        let subcluster = self.get(name)?;
        let unsynced = &subcluster.unsynced_files;
        unsynced.record_refs(updates);
        if !unsynced.begin_replay() {
            return Ok(false);
        }
        for entry in fs::read_dir(subcluster.objects().join("pack"))? {
            let name = entry?.file_name();
            if let Some(pack) =
                name.to_str().and_then(|name| name.strip_prefix("pack-")?.strip_suffix(".pack"))
            {
                unsynced.record_pack(pack);
            }
        }
        Ok(!pack_list::are_all_intact(&subcluster.objects())?)
    }
}
