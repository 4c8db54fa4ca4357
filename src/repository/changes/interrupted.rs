//! Completes changes of several references that were interrupted by a crash.

use git2::Repository;

use super::journal::{self, JournalEntry};
use super::write_refs::{commit_refs, lock_and_compare};
use crate::refs::snapshot::ref_on_disk;
use crate::{Author, Error, RefUpdate, Subcluster};

/// Completes a change of several references that was interrupted by a crash.
pub(crate) fn complete_interrupted(
    subcluster: &Subcluster,
    repository: &Repository,
) -> Result<(), Error> {
    let Some(JournalEntry { mut change, author }) = journal::read(subcluster.path())? else {
        return Ok(());
    };
    // References that have their new value already are done.
    change.updates.retain(|update| {
        ref_on_disk(repository, &update.name).map_or(true, |now| now != update.new)
    });
    if !change.updates.is_empty() {
        complete(subcluster, repository, &change.updates, &author)?;
    }
    Ok(journal::clear(subcluster.path())?)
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
