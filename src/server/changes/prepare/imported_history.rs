//! Imports a history that a local command converted from Subversion.

use std::fs::File;
use std::io::BufReader;
use std::path::PathBuf;

use ecconfigd_git::first_revision::is_from_templates;
use ecconfigd_momentum::GLOBAL;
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

/// Prepares an empty first revision of `global`, if that still has only the samples. Migrated nodes would otherwise
/// read the sample `msgc_server.conf` instead of their own.
pub fn without_sample_global(
    store: &ConfigStore,
    author: Author,
) -> Result<Option<(SubclusterChange, Quarantine)>, Error> {
    let Ok(global) = store.get(GLOBAL) else { return Ok(None) };
    let Some(head) = global.snapshot().head else { return Ok(None) };
    let has_samples = global.read(|repository| {
        let commit = repository.find_commit(head.commit.into())?;
        Ok::<_, Error>(is_from_templates(&commit) && !commit.tree()?.is_empty())
    })?;
    if !has_samples {
        return Ok(None);
    }
    let PreparedChange { mut change, quarantine } =
        super::without_files(store, global.name(), &author)?;
    change.updates.iter_mut().for_each(|update| update.old = head.commit);
    let subcluster = GLOBAL.to_owned();
    Ok(Some((SubclusterChange { subcluster, change: Operation::Move(change), author }, quarantine)))
}
