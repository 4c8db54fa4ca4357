//! Hands each kind of change to the code that applies it.

use std::fs;

use crate::objects::pack_list;
use crate::{Applied, Error, Operation, Overrides, Quarantine, RefUpdate, Store, SubclusterChange};

impl Store {
    /// Applies a change. When this returns, readers see it. It is on the disk after [`Store::sync`].
    ///
    /// # Errors
    /// [`Error::Stale`] if a reference does not have its expected old value, others if the change
    /// cannot be applied.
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

    /// Publishes a change to readers before [`Store::apply`] writes it to the disk. The replicated
    /// log must have the change. Returns `None` if the operation cannot be published early.
    ///
    /// # Errors
    /// Like [`Store::apply`].
    pub fn publish_early(
        &self,
        entry: &SubclusterChange,
        quarantine: Option<&Quarantine>,
    ) -> Result<Option<Applied>, Error> {
        match &entry.change {
            Operation::Move(change) => {
                self.get(&entry.subcluster)?.writer().publish_early(change, quarantine).map(Some)
            }
            _ => Ok(None),
        }
    }

    /// Replaces the overrides of a subcluster.
    ///
    /// # Errors
    /// If they cannot be written.
    pub fn set_overrides(&self, name: &str, overrides: &Overrides) -> Result<(), Error> {
        self.get(name)?.writer().change_overrides(|kept| *kept = overrides.clone()).map(drop)
    }

    /// Syncs everything that [`Store::apply`] has written so far. Blocks.
    ///
    /// # Errors
    /// If the disk fails. What was written may be lost then although it can still be read, and a
    /// second attempt would not tell (fsync(2)): the caller must apply the changes again after a
    /// restart.
    pub fn sync(&self) -> Result<(), Error> {
        Ok(self
            .opened_subclusters()
            .iter()
            .try_for_each(|subcluster| subcluster.unsynced_files.sync())?)
    }

    /// Has the next checkpoint sync what the server may have written for these updates before it was killed: they will
    /// be found applied, and not written again. Returns whether a loss of power has left a pack without its content,
    /// which is told once. No change replaces that pack if it was a batch. Blocks.
    ///
    /// # Errors
    /// If the packs cannot be listed.
    pub fn prepare_replay(&self, name: &str, updates: &[RefUpdate]) -> Result<bool, Error> {
        let subcluster = self.get(name)?;
        let unsynced = &subcluster.unsynced_files;
        unsynced.note_refs(updates);
        if !unsynced.begin_replay() {
            return Ok(false);
        }
        for entry in fs::read_dir(subcluster.objects().join("pack"))? {
            let name = entry?.file_name();
            if let Some(pack) =
                name.to_str().and_then(|it| it.strip_prefix("pack-")?.strip_suffix(".pack"))
            {
                unsynced.note_pack(pack);
            }
        }
        Ok(!pack_list::are_all_intact(&subcluster.objects())?)
    }
}
