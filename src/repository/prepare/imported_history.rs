//! A history that a command on this host has converted from Subversion.

use std::fs::File;
use std::io::BufReader;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::push_rules::check_imported;
use crate::{
    Author, Error, Operation, PreparedChange, Quarantine, RefUpdate, Snapshot, Store,
    SubclusterChange,
};

/// What is to be imported.
#[derive(Debug, Serialize, Deserialize)]
pub struct ImportedHistory {
    /// The subcluster, which is created if there is none.
    pub subcluster: String,
    /// The file on this host that has the new objects.
    pub pack: PathBuf,
    /// The references that change.
    pub updates: Vec<RefUpdate>,
    /// Who imports it.
    pub author: Author,
}

/// Prepares one change for all of an import. The configuration itself is not judged: it is live already.
///
/// # Errors
/// If the pack cannot be read, or has what no push may have.
pub fn import(
    store: &Store,
    history: ImportedHistory,
) -> Result<(SubclusterChange, Quarantine), Error> {
    let pack = BufReader::new(File::open(&history.pack)?);
    let quarantine = Quarantine::receive_standalone(store.dir(), pack)?;
    let operation = match store.get(&history.subcluster) {
        Ok(there) => {
            check_imported(&quarantine.repository(&there)?, &there.snapshot(), &history)?;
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
