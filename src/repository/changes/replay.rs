//! What a repository needs before changes are applied again that may have been applied before a kill or a loss of power.

use std::fs;

use crate::objects::pack_list;
use crate::{Error, RefUpdate, Subcluster};

impl Subcluster {
    /// Has the next checkpoint sync what the server may have written for these updates before it was killed: they will
    /// be found applied, and not written again. Returns whether a loss of power has left a pack without its content,
    /// which is told once. No change replaces that pack if it was a batch. Blocks.
    ///
    /// # Errors
    /// If the packs cannot be listed.
    pub fn prepare_replay(&self, updates: &[RefUpdate]) -> Result<bool, Error> {
        self.note_unsynced(updates);
        if !self.unsynced_files().begin_replay() {
            return Ok(false);
        }
        for entry in fs::read_dir(self.objects().join("pack"))? {
            let name = entry?.file_name();
            if let Some(pack) =
                name.to_str().and_then(|it| it.strip_prefix("pack-")?.strip_suffix(".pack"))
            {
                self.note_unsynced_pack(pack);
            }
        }
        Ok(!pack_list::are_all_intact(&self.objects())?)
    }
}
