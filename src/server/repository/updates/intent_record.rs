//! The intent record of a multi-ref update. It exists from before the first ref is written until after the last, so
//! that the next startup can complete an interrupted update.

use std::path::Path;
use std::{fs, io};

use ecconfigd_base::files;
use git2::Repository;
use serde::{Deserialize, Serialize};

use super::write_refs::{commit_refs, lock_and_compare};
use crate::refs::snapshot::ref_on_disk;
use crate::{Author, Error, FILE_MODE, RefUpdate, Subcluster};

/// The file name in the repository directory.
pub(crate) const FILE: &str = "ecconfigd-entry.json";

/// The change that is being written.
#[derive(Serialize, Deserialize)]
pub(crate) struct IntentRecord {
    pub(crate) updates: Vec<RefUpdate>,
    #[serde(flatten)]
    pub(crate) author: Author,
}

/// Writes the record durably.
pub(crate) fn write(repository: &Path, record: &IntentRecord) -> Result<(), Error> {
    let content = serde_json::to_vec(record).expect("an intent record always serializes");
    Ok(files::replace(&repository.join(FILE), &content, FILE_MODE, None)?)
}

/// Reads the record of an interrupted update, if there is one.
pub(crate) fn read(repository: &Path) -> Result<Option<IntentRecord>, Error> {
    match files::if_present(fs::read(repository.join(FILE)))? {
        None => Ok(None),
        Some(content) => Ok(Some(serde_json::from_slice(&content).map_err(io::Error::from)?)),
    }
}

/// Removes the record once the update is complete.
pub(super) fn clear(repository: &Path) -> io::Result<()> {
    files::remove_durably(&repository.join(FILE))
}

/// Completes a multi-ref update that a crash interrupted.
pub(crate) fn complete_interrupted(
    subcluster: &Subcluster,
    repository: &Repository,
) -> Result<(), Error> {
    let Some(IntentRecord { mut updates, author }) = read(subcluster.path())? else {
        return Ok(());
    };
    // A ref that was already written would fail the comparison with its old value.
    updates.retain(|update| {
        !ref_on_disk(repository, &update.name).is_ok_and(|current| current == update.new)
    });
    if !updates.is_empty() {
        complete(subcluster, repository, &updates, &author)?;
    }
    // Cleared last, so that another crash leaves the record for the next startup.
    Ok(clear(subcluster.path())?)
}

fn complete(
    subcluster: &Subcluster,
    repository: &Repository,
    updates: &[RefUpdate],
    author: &Author,
) -> Result<(), Error> {
    let name = subcluster.name();
    let account = author.who.as_str();
    match lock_and_compare(repository, updates) {
        Ok(_) if !are_targets_present(repository, updates)? => tracing::warn!(
            subcluster = %name,
            account,
            "discarded an interrupted change to subcluster {name} because its objects are missing; the \
             repository may have been copied during a push",
        ),
        Ok(transaction) => {
            commit_refs(repository, transaction, updates, author)?;
            tracing::warn!(
                subcluster = %name,
                account,
                "completed a change to subcluster {name} that was interrupted when the server stopped",
            );
        }
        // The ref was moved manually. The replay of the log resets it.
        Err(Error::Stale { name: reference }) => tracing::warn!(
            subcluster = %name,
            account,
            reference,
            "discarded an interrupted change to subcluster {name} because {reference} has changed since",
        ),
        Err(error) => return Err(error),
    }
    Ok(())
}

fn are_targets_present(repository: &Repository, updates: &[RefUpdate]) -> Result<bool, Error> {
    let odb = repository.odb()?;
    Ok(updates.iter().all(|update| update.new.is_zero() || odb.exists(update.new.into())))
}
