//! Imports a history that a local command converted from Subversion.

use std::fs::File;
use std::io::BufReader;
use std::path::PathBuf;

use ecconfigd_policy::{PolicyRejection, authorize_import};
use ecconfigd_repository::{Author, BOOT, Error, Quarantine, RefUpdate, Snapshot};
use ecconfigd_state::{Operation, SubclusterChange};
use serde::{Deserialize, Serialize};

use crate::push_rules::check_imported;
use crate::{ConfigStore, PreparedChange, active_settings};

/// An import request.
#[derive(Debug, Serialize, Deserialize)]
pub struct ImportedHistory {
    /// The subcluster, which is created if it does not exist.
    pub subcluster: String,
    /// The path of a local pack that contains the new objects.
    pub pack: PathBuf,
    /// The ref updates.
    pub updates: Vec<RefUpdate>,
    /// The user who runs the import.
    pub author: Author,
}

impl ImportedHistory {
    /// Why the rules forbid this import, if they do. Blocks.
    pub fn rejection(&self, store: &ConfigStore) -> Result<Option<PolicyRejection>, Error> {
        if self.updates.iter().all(|update| update.name != BOOT) {
            return Ok(None);
        }
        Ok(authorize_import(&*active_settings(store)?, &self.subcluster).err())
    }
}

/// Prepares an import as a single change. The configuration is not validated, because it is already live.
///
/// # Errors
/// If the pack cannot be read or violates the push rules.
pub fn import(
    store: &ConfigStore,
    history: ImportedHistory,
) -> Result<(SubclusterChange, Quarantine), Error> {
    let pack = BufReader::new(File::open(&history.pack)?);
    let quarantine = Quarantine::receive_standalone(store.dir(), pack)?;
    let operation = match store.get(&history.subcluster) {
        Ok(existing) => {
            check_imported(&quarantine.repository(&existing)?, &existing.snapshot(), &history)?;
            Operation::Move
        }
        Err(Error::NoSubcluster(_)) => {
            check_imported(&quarantine.standalone_repository()?, &Snapshot::default(), &history)?;
            Operation::Create
        }
        Err(error) => return Err(error),
    };
    let ImportedHistory { subcluster, updates, author, .. } = history;
    let PreparedChange { change, quarantine } = PreparedChange::new(updates, quarantine);
    Ok((SubclusterChange { subcluster, change: operation(change), author }, quarantine))
}
