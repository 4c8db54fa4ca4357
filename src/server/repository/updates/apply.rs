//! Applies a change: publishes the pack, updates the refs, and publishes a new snapshot.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use ecconfigd_git::object_header::ObjectHeader;
use git2::{Oid, Repository, Transaction};
use serde::{Deserialize, Serialize};

use super::intent_record::{self, IntentRecord};
use super::write_refs::{self, check_name_conflicts, commit_refs};
use crate::refs::snapshot::ref_on_disk;
use crate::subclusters::SubclusterWriter;
use crate::{Author, Error, Head, Quarantine, RefUpdate};

/// The result of a change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied {
    /// Whether the subcluster was already in the requested state.
    pub unchanged: bool,
    /// How many revision numbers now refer to a different commit. This is nonzero only after a merge that has the old
    /// head as its second parent.
    pub renumbered: usize,
    /// The newest revision immediately after this change.
    pub head: Option<Head>,
}

impl SubclusterWriter<'_> {
    /// Updates all of the change's refs or none. When this returns, the change is visible to readers, including git
    /// itself. It is durable after [`Store::sync`](crate::Store::sync). Until then, the replicated log replays it after
    /// a power loss.
    ///
    /// The steps run in this order so that the loser of a race publishes nothing: lock the refs, compare their old
    /// values, publish the pack, write the new values.
    ///
    /// # Errors
    /// [`Error::Stale`] if a ref does not have its expected old value, or another error if the write fails.
    pub(crate) fn apply(
        &self,
        updates: &[RefUpdate],
        author: &Author,
        quarantine: Option<&Quarantine>,
    ) -> Result<Applied, Error> {
        // Checked under the write lock, so that no other change can invalidate the result before the refs move.
        self.check_not_in_conflict()?;
        check_name_conflicts(updates, &self.snapshot())?;
        self.write_refs(|repository| self.move_refs(repository, updates, author, quarantine))?;
        // The refs are written, so the change must not be reported as failed from here on.
        Ok(self.publish_change(updates, quarantine).unwrap_or_else(|error| {
            tracing::error!(
                subcluster = %self.name(),
                "a change to subcluster {} was written but is not visible to clients: {error}; run \
                 `systemctl reload ecconfigd`",
                self.name(),
            );
            Applied::default()
        }))
    }

    fn move_refs(
        &self,
        repository: &Repository,
        updates: &[RefUpdate],
        author: &Author,
        quarantine: Option<&Quarantine>,
    ) -> Result<(), Error> {
        let transaction = write_refs::lock_and_compare(repository, updates)?;

        // The pack goes first, or git could read a ref whose objects are not there yet.
        if let Some(quarantine) = quarantine
            && let Some(pack) = quarantine.pack()
        {
            quarantine.publish_unsynced(&self.objects())?;
            self.record_pack(pack);
        }
        // A libgit2 transaction does not check that a ref's target exists.
        self.read(|repository| {
            let odb = repository.odb()?;
            for update in updates.iter().filter(|update| !update.new.is_zero()) {
                odb.header(update.new.into())?;
            }
            Ok(())
        })?;

        let written = self.write(repository, transaction, updates, author);
        // Even a failed write may have replaced ref files, which must be synced too.
        self.unsynced_files.record_refs(updates);
        written
    }

    /// Publishes a change to readers and queues its segment.
    pub(crate) fn publish_change(
        &self,
        updates: &[RefUpdate],
        quarantine: Option<&Quarantine>,
    ) -> Result<Applied, Error> {
        // Queued before the snapshot wakes the nodes, or their fetches would not find the segment.
        let tips: Vec<Oid> = self.snapshot().commits().collect();
        self.segments.queue_change(updates, &tips, quarantine);
        // Scheduled only after that: overdue maintenance may start immediately and would miss the change.
        self.schedule_maintenance();
        self.publish_updates(updates)
    }

    fn write(
        &self,
        repository: &Repository,
        transaction: Transaction<'_>,
        updates: &[RefUpdate],
        author: &Author,
    ) -> Result<(), Error> {
        // A single ref is updated by an atomic rename. A multi-ref update needs an intent record, so that the next
        // startup can complete it after a crash.
        let is_multi_ref = updates.len() > 1;
        let mut reserve = None;
        if is_multi_ref {
            // Rolling back needs free space too, in case the disk fills up partway through.
            reserve = Some(DiskReserve::allocate(self.path(), updates.len())?);
            let record = IntentRecord { updates: updates.to_vec(), author: author.clone() };
            intent_record::write(self.path(), &record)?;
        }

        let result = commit_refs(repository, transaction, updates, author);
        if result.is_err() {
            drop(reserve);
            self.roll_back(repository, updates, author);
        }

        // Cleared after a failure too, or the next startup would complete a change that was reported as failed.
        if is_multi_ref && let Err(error) = intent_record::clear(self.path()) {
            tracing::error!(
                subcluster = %self.name(),
                "a change was stored, but its crash recovery record cannot be removed: {error}",
            );
        }
        result
    }

    /// Rolls back a failed update. libgit2 writes the refs of a transaction one by one and does not undo them on
    /// failure (`git_transaction_commit` in transaction.c).
    fn roll_back(&self, repository: &Repository, updates: &[RefUpdate], author: &Author) {
        for undo in updates.iter().map(RefUpdate::reversed) {
            let was_written =
                ref_on_disk(repository, &undo.name).is_ok_and(|current| current == undo.old);
            if !was_written || undo.old == undo.new {
                continue;
            }

            // Each ref gets its own transaction, so that one failure does not keep the others from being restored.
            let batch = std::slice::from_ref(&undo);
            let undone = write_refs::lock_and_compare(repository, batch)
                .and_then(|transaction| commit_refs(repository, transaction, batch, author));
            if let Err(error) = undone {
                let name = self.name();
                tracing::error!(
                    subcluster = %name,
                    "cannot roll back {} in subcluster {name} after a failed update: {error}; the next \
                     repair resets it",
                    undo.name,
                );
            }
        }
    }
}

/// Maximum space needed for a ref update, in bytes: one block each for the ref, its reflog and their two directories.
const BYTES_PER_REF: u64 = 4 * 4096;

/// Reserved disk space, which is released on drop or when the process exits.
struct DiskReserve(#[expect(dead_code, reason = "only held to reserve the space")] File);

impl DiskReserve {
    /// Reserves space for the given number of ref updates.
    fn allocate(dir: &Path, references: usize) -> io::Result<Self> {
        let mut file = tempfile::tempfile_in(dir)?;
        io::copy(&mut io::repeat(0).take(references as u64 * BYTES_PER_REF), &mut file)?;
        Ok(Self(file))
    }
}
