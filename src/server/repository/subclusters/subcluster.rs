//! One subcluster with its open repository.

use std::collections::BTreeSet;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fs, io};

use arc_swap::ArcSwap;
use ecconfigd_base::events;
use ecconfigd_git::libgit2;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::is_subversion_repository;
use git2::{Oid, Repository};
use parking_lot::{Mutex, MutexGuard, RwLock};
use tokio::sync::Notify;
use tokio::sync::futures::OwnedNotified;

use super::handles::{Handles, OldReaders};
use super::maintenance::MaintenanceQueue;
use crate::refs::revisions::Revisions;
use crate::refs::snapshot::{RefValue, ref_on_disk};
use crate::repair::{pack_indexes, startup_cleanup};
use crate::segments::Segments;
use crate::updates::unsynced::UnsyncedFiles;
use crate::updates::{intent_record, overrides};
use crate::{
    Applied, Author, BOOT, Error, Head, RefUpdate, Snapshot, SubclusterName, SuspectedCorruption,
};
use crate::{Quarantine, segments};

/// A repository with the snapshot that its readers see.
pub struct Subcluster {
    name: SubclusterName,
    path: PathBuf,
    pub(crate) handles: Handles,
    /// Handles that write refs without syncing.
    ref_handles: Handles,
    snapshot: ArcSwap<Snapshot>,
    pub(super) published: Arc<Notify>,
    /// Whether a [`crate::SnapshotHold`] will notify the waiters later.
    pub(super) is_held: AtomicBool,
    revisions: RwLock<Revisions>,
    pub(crate) segments: Segments,
    maintenance: Arc<MaintenanceQueue>,
    suspected_corruption: Arc<SuspectedCorruption>,
    writer: Mutex<()>,
    pub(crate) unsynced_files: UnsyncedFiles,
}

impl Subcluster {
    /// Opens the repository at `path`, completes any interrupted update, and reads the refs.
    pub(crate) fn open(
        name: SubclusterName,
        path: PathBuf,
        maintenance: Arc<MaintenanceQueue>,
        suspected_corruption: Arc<SuspectedCorruption>,
    ) -> Result<Self, Error> {
        let subcluster = Self {
            handles: Handles::new(path.clone(), libgit2::open),
            ref_handles: Handles::new(path.clone(), libgit2::open_without_sync),
            segments: Segments::new(&path),
            unsynced_files: UnsyncedFiles::new(path.clone()),
            maintenance,
            suspected_corruption,
            name,
            path,
            snapshot: ArcSwap::default(),
            published: Arc::default(),
            is_held: AtomicBool::default(),
            revisions: RwLock::default(),
            writer: Mutex::default(),
        };
        subcluster.start().map_err(|error| subcluster.unreadable(error))?;
        Ok(subcluster)
    }

    fn unreadable(&self, error: Error) -> Error {
        match error {
            Error::Unreadable { .. } => error,
            error => Error::Unreadable { name: self.name.to_string(), source: error.into() },
        }
    }

    fn start(&self) -> Result<(), Error> {
        if is_subversion_repository(&self.path) {
            return Err(Error::Subversion);
        }

        // First, because the lock files of a crashed process would block the ref updates below.
        startup_cleanup::clean_up(&self.path)?;
        pack_indexes::rebuild_corrupt(self.name.as_str(), &self.path)?;
        self.read(|repository| intent_record::complete_interrupted(self, repository))?;
        // The subcluster is not shared yet, so its handle cannot be stale.
        self.read(|repository| self.writer().publish_refs_on_disk(repository))
    }

    /// Reloads all refs and packs. The refs must be those of the log, because nodes install what is published.
    ///
    /// # Errors
    /// [`Error::Unreadable`] if the repository cannot be read.
    pub fn reread(&self) -> Result<(), Error> {
        self.read_all().map_err(|error| self.unreadable(error))
    }

    fn read_all(&self) -> Result<(), Error> {
        // Without the lock, the refs read here could replace the snapshot of a newer change.
        let writer = self.writer();
        self.invalidate_handles();
        self.segments.reread();
        self.read(|repository| writer.publish_refs_on_disk(repository))
    }

    /// The name of the subcluster.
    pub fn name(&self) -> &SubclusterName {
        &self.name
    }

    /// The current snapshot. Never blocks. To read several subclusters, use [`crate::Store::snapshots_of`].
    pub fn snapshot(&self) -> Arc<Snapshot> {
        self.snapshot.load_full()
    }

    /// Completes when a new snapshot has been published since this call.
    pub fn changed(&self) -> OwnedNotified {
        self.published.clone().notified_owned()
    }

    /// The newest revision. Fails if the repository is empty.
    pub fn head(&self) -> Result<Head, Error> {
        let empty = || Error::NoRevisions(self.name.clone());
        self.snapshot().head.ok_or_else(empty)
    }

    /// Whether every ref already has its new value.
    pub(super) fn has_values(&self, updates: &[RefUpdate]) -> bool {
        let snapshot = self.snapshot();
        updates.iter().all(|update| snapshot.target_or_zero(&update.name) == update.new)
    }

    /// Whether all these updates have been applied: each new value is the ref's tip or an ancestor of it. Blocks.
    pub fn has_applied(&self, updates: &[RefUpdate]) -> Result<bool, Error> {
        let snapshot = self.snapshot();
        self.read(|repository| {
            for RefUpdate { name, old, new } in updates {
                let current = snapshot.target_or_zero(name);
                if current == *new {
                    continue;
                }
                // The target of a rewind is an ancestor of the tip even before the update, so only fast-forwards count.
                let is_in_history = is_descendant(repository, current, *new)?
                    && is_descendant(repository, *new, *old)?;
                if !is_in_history {
                    return Ok(false);
                }
            }
            Ok(true)
        })
    }

    /// Whether `boot` still has its published value on disk. This is cheap, and notices a manual commit and a
    /// directory that was removed or replaced. Blocks.
    pub fn is_boot_on_disk(&self) -> bool {
        // Without the lock, a change that is written but not yet published would look like a manual one.
        let writer = self.writer();
        let on_disk = writer.write_refs(|repository| ref_on_disk(repository, BOOT));
        on_disk.is_ok_and(|on_disk| on_disk == self.snapshot().target_or_zero(BOOT))
    }

    /// The commit of a revision of the live configuration.
    pub fn revision_commit(&self, revision: u64) -> Option<Oid> {
        self.revisions.read().commit(revision)
    }

    /// The revision number of a commit of the live configuration. May block.
    pub fn revision_of(&self, commit: Id) -> Option<u64> {
        self.revision_number(commit.into())
    }

    /// The revision number of a commit of the live configuration.
    pub fn revision_number(&self, commit: Oid) -> Option<u64> {
        self.revisions.read().number(commit)
    }

    pub(crate) fn schedule_maintenance(&self) {
        self.maintenance.schedule(&self.name, 0);
    }

    /// Records a pack that was published without syncing.
    pub(crate) fn record_pack(&self, name: &str) {
        self.unsynced_files.record_pack(name);
        self.maintenance.schedule(&self.name, 1);
    }

    /// Calls `work` with a pooled handle. Blocks. Errors that suggest corruption are reported for repair.
    ///
    /// # Errors
    /// Those of `work`, or if the repository cannot be opened.
    pub fn read<T>(&self, work: impl FnOnce(&Repository) -> Result<T, Error>) -> Result<T, Error> {
        self.handles.with(work).map_err(|error| self.suspected_corruption.report(&self.name, error))
    }

    /// Like [`Self::read`], with the objects of the quarantine if there is one.
    ///
    /// # Errors
    /// Same as [`Self::read`].
    pub fn read_with<T>(
        &self,
        quarantine: Option<&Quarantine>,
        work: impl FnOnce(&Repository) -> Result<T, Error>,
    ) -> Result<T, Error> {
        match quarantine {
            Some(quarantine) => work(&quarantine.repository(self)?),
            None => self.read(work),
        }
    }

    /// Closes all handles. A handle holds open every pack that it has read, even after the pack is deleted.
    pub(crate) fn invalidate_handles(&self) -> [OldReaders; 2] {
        [self.handles.invalidate(), self.ref_handles.invalidate()]
    }

    /// The directory of the repository.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The directory that contains the objects.
    pub fn objects(&self) -> PathBuf {
        self.path.join("objects")
    }

    /// The size of all packs and their indexes, in bytes. Blocks.
    pub fn pack_bytes(&self) -> io::Result<u64> {
        let files = fs::read_dir(self.objects().join("pack"))?;
        // A repack may remove a file meanwhile.
        Ok(files.filter_map(|file| Some(file.ok()?.metadata().ok()?.len())).sum())
    }

    /// Acquires the write lock.
    pub(crate) fn writer(&self) -> SubclusterWriter<'_> {
        SubclusterWriter { subcluster: self, _lock: self.writer.lock() }
    }

    /// Checks that the subcluster is not in CONFLICT.
    ///
    /// # Errors
    /// [`Error::InConflict`] if it is.
    pub fn check_not_in_conflict(&self) -> Result<(), Error> {
        match self.snapshot().overrides.conflict {
            Some(_) => Err(Error::InConflict(self.name().clone())),
            None => Ok(()),
        }
    }
}

/// Exclusive access for updating a subcluster's refs and overrides and publishing them to readers.
///
/// The lock protects no data of its own: after a panic, the next writer compares the refs with their values on disk.
pub(crate) struct SubclusterWriter<'a> {
    subcluster: &'a Subcluster,
    _lock: MutexGuard<'a, ()>,
}

impl Deref for SubclusterWriter<'_> {
    type Target = Subcluster;

    fn deref(&self) -> &Subcluster {
        self.subcluster
    }
}

impl SubclusterWriter<'_> {
    /// Reloads the refs from disk and publishes them.
    pub(crate) fn publish_refs_on_disk(&self, repository: &Repository) -> Result<(), Error> {
        let refs = Snapshot::read_refs(repository, &self.name)?;
        let mut revisions = Revisions::load(&self.path.join(segments::DIR));
        if let Some(boot) = refs.iter().find(|reference| reference.name == BOOT) {
            revisions.move_to(repository, boot.target.into())?;
        }
        let head = revisions.head();
        let overrides = overrides::read(&self.path)?;

        // Replaced before the snapshot, so that whoever sees the new head can look up its number.
        *self.revisions.write() = revisions;
        if let Some(author) = &overrides.conflict
            && self.snapshot().overrides.conflict.is_none()
        {
            self.warn_conflict(author);
        }
        self.publish_snapshot(Snapshot::new(refs, head, overrides));
        Ok(())
    }

    fn warn_conflict(&self, author: &Author) {
        let name = &self.name;
        let account = author.who.as_str();
        tracing::warn!(
            message_id = events::CONFLICT,
            subcluster = %name,
            account,
            "subcluster {name} is in CONFLICT (set by {account}) and rejects pulls and commits; run `eccfg \
             subcluster resolve {name}`",
        );
    }

    pub(crate) fn publish_snapshot(&self, snapshot: Snapshot) {
        // Stored first, or a waiter could wake up, see the old snapshot and wait again.
        self.snapshot.store(Arc::new(snapshot));
        if !self.is_held.load(Ordering::SeqCst) {
            self.published.notify_waiters();
        }
    }

    /// Publishes a snapshot that includes these updates.
    pub(crate) fn publish_updates(&self, updates: &[RefUpdate]) -> Result<Applied, Error> {
        self.read(|repository| {
            let refs = apply_updates(repository, self.snapshot().refs().to_vec(), updates)?;
            let mut renumbered = 0;
            if updates.iter().any(|update| update.name == BOOT)
                && let Some(boot) = refs.iter().find(|reference| reference.name == BOOT)
            {
                renumbered = self.revisions.write().move_to(repository, boot.target.into())?;
            }
            let head = self.revisions.read().head();
            self.publish_snapshot(Snapshot::new(refs, head, self.snapshot().overrides.clone()));
            Ok(Applied { unchanged: false, renumbered, head })
        })
    }

    /// Calls `work` with a handle that writes refs without syncing.
    pub(crate) fn write_refs<T>(
        &self,
        work: impl FnOnce(&Repository) -> Result<T, Error>,
    ) -> Result<T, Error> {
        self.ref_handles
            .with(work)
            .map_err(|error| self.suspected_corruption.report(&self.name, error))
    }
}

/// False if either ID is not a commit in the repository.
fn is_descendant(repository: &Repository, commit: Id, ancestor: Id) -> Result<bool, Error> {
    let both_exist = [commit, ancestor].iter().all(|&id| repository.find_commit(id.into()).is_ok());
    Ok(both_exist && repository.graph_descendant_of(commit.into(), ancestor.into())?)
}

fn apply_updates(
    repository: &Repository,
    mut refs: Vec<RefValue>,
    updates: &[RefUpdate],
) -> Result<Vec<RefValue>, Error> {
    let changed: BTreeSet<&String> = updates.iter().map(|update| &update.name).collect();
    refs.retain(|reference| !changed.contains(&reference.name));
    for update in updates.iter().filter(|update| !update.new.is_zero()) {
        refs.push(RefValue::read(repository, update.name.clone(), update.new)?);
    }
    Ok(refs)
}
