//! The journal of a repository: one entry for a change of several references, from before the first
//! of them is written until after the last one. The next start completes a change that was
//! interrupted.

use std::path::Path;
use std::{fs, io};

use ecconfigd_base::files;
use git2::Repository;
use serde::{Deserialize, Serialize};

use super::write_refs::{commit_refs, lock_and_compare};
use crate::refs::snapshot::ref_on_disk;
use crate::{Author, Error, FILE_MODE, RefTransaction, RefUpdate, Subcluster};

/// The name of the journal in the repository.
pub(crate) const FILE: &str = "ecconfigd-entry.json";

/// The change that is being written.
#[derive(Serialize, Deserialize)]
pub(crate) struct JournalEntry {
    #[serde(flatten)]
    pub(crate) change: RefTransaction,
    #[serde(flatten)]
    pub(crate) author: Author,
}

/// Writes the entry durably.
pub(crate) fn write(repository: &Path, entry: &JournalEntry) -> Result<(), Error> {
    let content = serde_json::to_vec(entry).expect("a journal entry is text and numbers");
    Ok(files::replace(&repository.join(FILE), &content, FILE_MODE, None)?)
}

/// The entry of a change that was interrupted, if there is one.
pub(crate) fn read(repository: &Path) -> Result<Option<JournalEntry>, Error> {
    match fs::read(repository.join(FILE)) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(e) => Err(e.into()),
        Ok(content) => Ok(Some(serde_json::from_slice(&content).map_err(io::Error::from)?)),
    }
}

/// Removes the entry of a change that is complete.
pub(super) fn clear(repository: &Path) -> io::Result<()> {
    files::remove_durably(&repository.join(FILE))
}

/// Completes a change of several references that was interrupted by a crash.
pub(crate) fn complete_interrupted(
    subcluster: &Subcluster,
    repository: &Repository,
) -> Result<(), Error> {
    let Some(JournalEntry { mut change, author }) = read(subcluster.path())? else {
        return Ok(());
    };
    // References that have their new value already are done.
    change.updates.retain(|update| {
        ref_on_disk(repository, &update.name).map_or(true, |now| now != update.new)
    });
    if !change.updates.is_empty() {
        complete(subcluster, repository, &change.updates, &author)?;
    }
    Ok(clear(subcluster.path())?)
}

fn complete(
    subcluster: &Subcluster,
    repository: &Repository,
    updates: &[RefUpdate],
    author: &Author,
) -> Result<(), Error> {
    let (name, account) = (subcluster.name(), author.who.as_str());
    match lock_and_compare(repository, updates) {
        Ok(_) if !are_targets_present(repository, updates)? => tracing::warn!(
            subcluster = %name,
            account,
            "an interrupted change of several references of subcluster {name} is given up: its objects are missing, as in a copy that was made while it was being written",
        ),
        Ok(transaction) => {
            commit_refs(repository, transaction, updates, author)?;
            tracing::warn!(
                subcluster = %name,
                account,
                "a change of several references of subcluster {name}, which was interrupted when the server stopped, has been completed",
            );
        }
        // An administrator has changed the reference since then, and that change counts.
        Err(Error::Stale { name: reference }) => tracing::warn!(
            subcluster = %name,
            account,
            reference,
            "a change of several references of subcluster {name}, which was interrupted when the server stopped, is given up: {reference} has been changed since",
        ),
        Err(error) => return Err(error),
    }
    Ok(())
}

/// Whether the objects exist to which the references are to point.
fn are_targets_present(repository: &Repository, updates: &[RefUpdate]) -> Result<bool, Error> {
    let odb = repository.odb()?;
    Ok(updates.iter().all(|update| update.new.is_zero() || odb.exists(update.new.into())))
}
