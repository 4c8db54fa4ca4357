//! Updates refs through libgit2.

use std::path::Path;

use ecconfigd_base::files::sync_dir;
use ecconfigd_git::refs::check_ref_names;
use git2::{ErrorCode, Repository, Transaction};

use super::signature;
use crate::refs::snapshot::ref_on_disk;
use crate::refs::{lock_retry, reflog};
use crate::{Author, Error, RefUpdate, Snapshot};

/// Rejects directory/file conflicts between ref names, such as `a` and `a/b`.
pub(super) fn check_name_conflicts(
    updates: &[RefUpdate],
    snapshot: &Snapshot,
) -> Result<(), Error> {
    let refs = snapshot.refs();
    let first_from = |name: &str| {
        let next = refs.get(refs.partition_point(|reference| reference.name.as_str() < name));
        next.map(|reference| reference.name.as_str())
    };
    check_ref_names(updates, first_from).map_err(Error::RefNameConflict)
}

/// Locks the refs and checks that they have the expected old values on disk. The locks are held until the transaction
/// is committed or dropped.
///
/// # Errors
/// [`Error::Stale`] if a value differs, [`Error::Locked`] if another program holds a lock.
pub(crate) fn lock_and_compare<'r>(
    repository: &'r Repository,
    updates: &[RefUpdate],
) -> Result<Transaction<'r>, Error> {
    let mut transaction = repository.transaction()?;
    for update in updates {
        lock_retry::retry_while_locked(|| transaction.lock_ref(&update.name))
            .map_err(|error| lock_error(error, &update.name))?;
        // Read under the ref's lock, or another program's update could slip in and be overwritten.
        if ref_on_disk(repository, &update.name)? != update.old {
            return Err(Error::Stale { name: update.name.clone() });
        }
    }
    Ok(transaction)
}

/// Replaces libgit2's lock error, which contains a path that clients must not see.
fn lock_error(error: git2::Error, name: &str) -> Error {
    match error.code() {
        ErrorCode::Locked => Error::Locked(name.to_owned()),
        _ => error.into(),
    }
}

/// Writes the locked refs and their reflogs. On failure, some of the refs may already have been written.
pub(crate) fn commit_refs(
    repository: &Repository,
    mut transaction: Transaction<'_>,
    updates: &[RefUpdate],
    author: &Author,
) -> Result<(), Error> {
    let who = signature(author)?;
    // To delete a ref, libgit2 locks `packed-refs`, and fails instead of waiting if it is already locked.
    if updates.iter().any(|update| update.new.is_zero()) {
        lock_retry::wait_for_packed_refs(repository);
    }
    for update in updates {
        if update.new.is_zero() {
            // A transaction leaves the reflog behind, which could cause a directory/file conflict with a later ref.
            repository.reflog_delete(&update.name)?;
            transaction.remove(&update.name)?;
        } else {
            transaction.set_target(&update.name, update.new.into(), Some(&who), "push")?;
        }
    }
    transaction.commit().map_err(|error| lock_error(error, "packed-refs"))?;

    // Written last, so that a reflog never names a value that its ref did not get.
    updates.iter().for_each(|update| reflog::append_update(repository, update, &who));
    Ok(())
}

/// Makes ref deletions durable. libgit2 syncs only the files that it writes.
pub(crate) fn sync_deletions(repository: &Repository, updates: &[RefUpdate]) -> Result<(), Error> {
    for deleted in updates.iter().filter(|update| update.new.is_zero()) {
        // The ref's own directory may have been removed with it.
        let ancestors = Path::new(&deleted.name).ancestors().skip(1);
        let mut directories = ancestors.map(|dir| repository.path().join(dir));
        if let Some(dir) = directories.find(|dir| dir.is_dir()) {
            sync_dir(&dir)?;
        }
        // The ref may have been removed from `packed-refs`.
        sync_dir(repository.path())?;
    }
    Ok(())
}
