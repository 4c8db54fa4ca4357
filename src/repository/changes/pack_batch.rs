//! Publishes the packs of changes, merging a batch of them into one file.

use std::collections::HashSet;

use ecconfigd_git::pack_format::merge;
use parking_lot::{Mutex, MutexGuard};

use crate::subclusters::SubclusterWriter;
use crate::{Error, InlinePack, Quarantine, Subcluster};

/// The names of the packs from the last batch that are still waiting for their changes to be applied.
#[derive(Default)]
pub(crate) struct BatchedPacks(Mutex<HashSet<String>>);

impl BatchedPacks {
    /// Forgets the batch, which a repair may have removed, so that each pack is published separately.
    pub(crate) fn clear(&self) {
        self.names().clear();
    }

    fn names(&self) -> MutexGuard<'_, HashSet<String>> {
        self.0.lock()
    }
}

impl Subcluster {
    /// Whether [`Subcluster::publish_batch`] has published this pack.
    pub fn is_batched(&self, pack: &str) -> bool {
        self.batched_packs.names().contains(pack)
    }

    /// Publishes the objects of several committed changes as one pack, without syncing it. Blocks.
    ///
    /// # Errors
    /// If a pack is corrupt, or the new one cannot be written.
    pub fn publish_batch(&self, packs: &[InlinePack]) -> Result<(), Error> {
        let packs: Vec<_> = packs.iter().map(InlinePack::indexed).collect();
        let corrupt = || {
            Error::BadPack(
                "corrupt replication log: the git data of a recent change is unreadable".into(),
            )
        };
        let merged = merge(&packs).ok_or_else(corrupt)?;
        let _guard = self.writer();
        merged.publish(&self.objects(), |_| Ok(()))?;
        self.record_pack(&merged.name());
        *self.batched_packs.names() = packs.iter().map(|pack| pack.name()).collect();
        Ok(())
    }
}

impl SubclusterWriter<'_> {
    /// Publishes the pack of a change, unless it is already published.
    pub(super) fn publish_pack(&self, quarantine: Option<&Quarantine>) -> Result<(), Error> {
        let Some((quarantine, name)) = quarantine.zip(quarantine.and_then(Quarantine::pack)) else {
            return Ok(());
        };
        if self.batched_packs.names().remove(name) {
            quarantine.set_published(self.objects());
        }
        if quarantine.publish_early(&self.objects())? {
            self.record_pack(name);
        }
        Ok(())
    }
}
