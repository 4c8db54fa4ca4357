//! Applies changes: publishes the pack, moves the references, and shows the result to readers.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use ecconfigd_git::protocol::Id;
use git2::{Oid, Repository, Transaction};
use serde::{Deserialize, Serialize};

use super::journal::{self, JournalEntry};
use super::write_refs::{self, check_name_conflicts, commit_refs};
use crate::refs::snapshot::ref_on_disk;
use crate::subclusters::SubclusterWriter;
use crate::{Author, Error, Head, Quarantine, RefTransaction, RefUpdate};

/// The result of a change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied {
    /// The subcluster had the requested state already, and nothing was changed.
    pub unchanged: bool,
    /// The number of revisions whose number now stands for another commit. It is above zero only
    /// after a merge that has the old head as its second parent.
    pub renumbered: usize,
    /// The newest revision of the live configuration after this change, without later changes.
    pub head: Option<Head>,
}

impl SubclusterWriter<'_> {
    /// Applies a change: either all of its references move, or none. When this returns, readers see
    /// the change, also those that read the repository with git. It is on the disk after
    /// [`Store::sync`](crate::Store::sync); until then the replicated log has it, and
    /// applies it again after a loss of power.
    ///
    /// The steps are: lock the references, compare their old values, publish the pack, write the
    /// new values. Whoever loses a race has published nothing.
    ///
    /// After [`Self::publish_early`] the pack is published already.
    ///
    /// # Errors
    /// [`Error::Stale`] if a reference does not have its expected old value; others if the change
    /// cannot be written.
    pub(crate) fn apply(
        &self,
        change: &RefTransaction,
        author: &Author,
        quarantine: Option<&Quarantine>,
    ) -> Result<Applied, Error> {
        self.check_not_in_conflict()?;
        check_name_conflicts(&change.updates, &self.snapshot())?;
        self.write_refs(|repository| self.move_refs(repository, change, author, quarantine))?;
        if let Some(applied) = self.take_early_result(&change.updates) {
            return Ok(applied);
        }
        // The change is on the disk: it must not be reported as failed, whatever happens from here
        // on.
        Ok(self.publish_change(&change.updates, quarantine).unwrap_or_else(|error| {
            tracing::error!(
                subcluster = %self.name(),
                "a change of subcluster {} is on the disk, but readers do not see it yet: {error}; run `systemctl reload ecconfigd`",
                self.name(),
            );
            Applied::default()
        }))
    }

    fn move_refs(
        &self,
        repository: &Repository,
        change: &RefTransaction,
        author: &Author,
        quarantine: Option<&Quarantine>,
    ) -> Result<(), Error> {
        let updates = &change.updates[..];
        let transaction = self.lock_and_compare(repository, updates)?;
        self.publish_pack(quarantine)?;
        // A transaction of libgit2 does not check that the object of a reference exists.
        self.read(|repository| {
            let odb = repository.odb()?;
            for update in updates.iter().filter(|update| !update.new.is_zero()) {
                odb.read_header(update.new.into())?;
            }
            Ok(())
        })?;
        let written = self.write(repository, transaction, change, author);
        self.unsynced_files.note_refs(updates);
        written
    }

    /// Publishes a change to readers and notes it for fetches.
    pub(crate) fn publish_change(
        &self,
        updates: &[RefUpdate],
        quarantine: Option<&Quarantine>,
    ) -> Result<Applied, Error> {
        let kept: Vec<Oid> = self.snapshot().commits().collect();
        self.segments.note_change(updates, &kept, quarantine);
        // Not before the change is noted: work that is due already may begin at once, and would miss it.
        self.needs_upkeep();
        self.publish_updates(updates)
    }

    /// Locks the references and compares their values. If a reference was changed by hand, readers
    /// get its value on the disk from now on: clients could never push to it otherwise.
    fn lock_and_compare<'r>(
        &self,
        repository: &'r Repository,
        updates: &[RefUpdate],
    ) -> Result<Transaction<'r>, Error> {
        let result = write_refs::lock_and_compare(repository, updates);
        if let Err(Error::Stale { name }) = &result {
            let had_early_change = self.discard_early_change();
            let shown = self.snapshot().get(name).map_or(Id::ZERO, |reference| reference.target);
            if had_early_change || ref_on_disk(repository, name)? != shown {
                self.publish_refs_on_disk(repository)?;
            }
        }
        result
    }

    fn write(
        &self,
        repository: &Repository,
        transaction: Transaction<'_>,
        change: &RefTransaction,
        author: &Author,
    ) -> Result<(), Error> {
        let updates = &change.updates;
        // A single reference changes with one rename. Several references need a journal entry, with
        // which the next start completes them after a crash.
        let several = updates.len() > 1;
        // If the disk becomes full half-way, rolling back needs free space too.
        let reserve =
            several.then(|| DiskReserve::allocate(self.path(), updates.len())).transpose()?;
        if several {
            let entry = JournalEntry { change: change.clone(), author: author.clone() };
            journal::write(self.path(), &entry)?;
        }
        let result = commit_refs(repository, transaction, updates, author);
        if result.is_err() {
            drop(reserve);
            if !self.roll_back(repository, updates, author) {
                // Readers must see the values on the disk: no client could change them otherwise.
                self.publish_refs_on_disk(repository)?;
            }
        }
        if several && let Err(error) = journal::clear(self.path()) {
            tracing::error!(subcluster = %self.name(), "the journal entry of a finished change cannot be removed: {error}");
        }
        result
    }

    /// Sets references back after a failed change: libgit2 writes the references of a transaction
    /// one after the other, and leaves those that were written before one fails
    /// (`git_transaction_commit` in its transaction.c). Returns whether all references have their
    /// old values again.
    fn roll_back(&self, repository: &Repository, updates: &[RefUpdate], author: &Author) -> bool {
        let mut all_back = true;
        for update in updates.iter().map(RefUpdate::reversed) {
            let written = ref_on_disk(repository, &update.name).is_ok_and(|now| now == update.old);
            if !written || update.old == update.new {
                continue;
            }
            let undo = std::slice::from_ref(&update);
            let undone = write_refs::lock_and_compare(repository, undo)
                .and_then(|t| commit_refs(repository, t, undo, author));
            if let Err(error) = undone {
                all_back = false;
                let name = self.name();
                tracing::error!(
                    subcluster = %name,
                    "{} of subcluster {name} could not be set back after a failed change: {error}; set it to {} by hand",
                    update.name,
                    update.new,
                );
            }
        }
        all_back
    }
}

/// Maximum space that writing one reference takes, in bytes: a file, a line of its log, and the
/// growth of both directories, each one block of the file system.
const BYTES_PER_REFERENCE: u64 = 4 * 4096;

/// Space on the disk that no other process can use. It is released when this is dropped or the
/// process ends.
struct DiskReserve(#[expect(dead_code, reason = "held, not used")] File);

impl DiskReserve {
    /// Reserves space for this number of references. Fails if the disk does not have it.
    fn allocate(dir: &Path, references: usize) -> io::Result<Self> {
        let mut file = tempfile::tempfile_in(dir)?;
        io::copy(&mut io::repeat(0).take(references as u64 * BYTES_PER_REFERENCE), &mut file)?;
        Ok(Self(file))
    }
}
