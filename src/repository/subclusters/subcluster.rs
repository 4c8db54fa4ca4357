//! One subcluster with its open repository.

use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::Arc;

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
use super::upkeep::Upkeep;
use crate::changes::early_visibility::{EarlyChange, apply_updates};
use crate::changes::pack_batch::BatchedPacks;
use crate::changes::unsynced::UnsyncedFiles;
use crate::changes::{journal, overrides};
use crate::refs::revisions::Revisions;
use crate::refs::snapshot::ref_on_disk;
use crate::repair::{newest_intact, startup_cleanup};
use crate::segments::{self, Segments};
use crate::{
    Applied, Author, BOOT, Error, Head, RefUpdate, Snapshot, SubclusterName, SuspectedDamage,
};

/// A repository with the snapshot that its readers see.
pub struct Subcluster {
    name: SubclusterName,
    path: PathBuf,
    pub(crate) handles: Handles,
    /// Handles that do not wait for the disk when they write references.
    ref_handles: Handles,
    snapshot: ArcSwap<Snapshot>,
    published: Arc<Notify>,
    revisions: RwLock<Revisions>,
    /// The segments from which fetches are answered.
    pub(crate) segments: Segments,
    upkeep: Arc<Upkeep>,
    suspected_damage: Arc<SuspectedDamage>,
    writer: Mutex<()>,
    pub(crate) unsynced_files: UnsyncedFiles,
    pub(crate) batched_packs: BatchedPacks,
    early_change: Mutex<Option<EarlyChange>>,
    /// References that the start has set back because their objects were missing. Other members may
    /// have the objects.
    restored_refs: Mutex<Vec<String>>,
}

impl Subcluster {
    /// Opens the repository at `path`, completes an interrupted change, and reads the references.
    pub(crate) fn open(
        name: SubclusterName,
        path: PathBuf,
        upkeep: Arc<Upkeep>,
        suspected_damage: Arc<SuspectedDamage>,
    ) -> Result<Self, Error> {
        let subcluster = Self {
            handles: Handles::new(path.clone(), libgit2::open),
            ref_handles: Handles::new(path.clone(), libgit2::open_without_sync),
            segments: Segments::new(&path),
            unsynced_files: UnsyncedFiles::new(path.clone()),
            upkeep,
            suspected_damage,
            name,
            path,
            snapshot: ArcSwap::default(),
            published: Arc::default(),
            revisions: RwLock::default(),
            writer: Mutex::default(),
            batched_packs: BatchedPacks::default(),
            early_change: Mutex::default(),
            restored_refs: Mutex::default(),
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
        startup_cleanup::clean_up(&self.path)?;
        self.read(|repository| journal::complete_interrupted(self, repository))?;
        let restored_refs =
            self.read(|repository| newest_intact::restore_dangling_refs(self, repository))?;
        // Nobody else has this subcluster yet, and its handle is as good as a new one.
        self.read(|repository| self.writer().publish_refs_on_disk(repository))?;
        newest_intact::log_restored_refs(self, &restored_refs);
        *self.restored_refs.lock() = restored_refs.into_iter().map(|it| it.name).collect();
        Ok(())
    }

    /// Reads all references again, which may have been changed by hand.
    ///
    /// # Errors
    /// [`Error::Unreadable`] if the repository cannot be read.
    pub fn reread(&self) -> Result<(), Error> {
        self.read_all().map_err(|error| self.unreadable(error))
    }

    fn read_all(&self) -> Result<(), Error> {
        let writer = self.writer();
        self.renew_handles();
        self.segments.reread();
        self.batched_packs.clear();
        self.read(|repository| writer.publish_refs_on_disk(repository))
    }

    /// The name of the subcluster.
    pub fn name(&self) -> &SubclusterName {
        &self.name
    }

    /// The current snapshot. Never blocks.
    pub fn snapshot(&self) -> Arc<Snapshot> {
        self.snapshot.load_full()
    }

    /// Completes when a new snapshot has been published since this call.
    pub fn changed(&self) -> OwnedNotified {
        self.published.clone().notified_owned()
    }

    /// The newest revision. Fails if the repository is empty.
    pub(crate) fn head(&self) -> Result<Head, Error> {
        let empty = || Error::BadRef(format!("subcluster {} has no revision yet", self.name));
        self.snapshot().head.ok_or_else(empty)
    }

    /// Whether all references have the new values of these updates.
    pub(super) fn has_values(&self, updates: &[RefUpdate]) -> bool {
        let snapshot = self.snapshot();
        let value = |name: &str| snapshot.get(name).map_or(Id::ZERO, |reference| reference.target);
        updates.iter().all(|update| value(&update.name) == update.new)
    }

    /// Whether all these updates have been applied, even if others followed: a reference has its
    /// new value, or has that value in its history. Blocks.
    ///
    /// # Errors
    /// If the history cannot be read.
    pub fn has_applied(&self, updates: &[RefUpdate]) -> Result<bool, Error> {
        let snapshot = self.snapshot();
        let value = |name: &str| snapshot.get(name).map_or(Id::ZERO, |reference| reference.target);
        self.read(|repository| {
            let is_above = |one: Id, other: Id| -> Result<bool, Error> {
                let are_commits = [one, other].map(|id| repository.find_commit(id.into()).is_ok());
                let both = are_commits == [true, true];
                Ok(both && repository.graph_descendant_of(one.into(), other.into())?)
            };
            for RefUpdate { name, old, new } in updates {
                let now = value(name);
                if now != *new && !(is_above(now, *new)? && is_above(*new, *old)?) {
                    return Ok(false);
                }
            }
            Ok(true)
        })
    }

    /// Whether somebody has moved one of these references by hand since they were read. Blocks.
    ///
    /// # Errors
    /// If the references cannot be read.
    pub fn is_changed_by_hand(&self, updates: &[RefUpdate]) -> Result<bool, Error> {
        let writer = self.writer();
        let snapshot = self.snapshot();
        writer.write_refs(|repository| {
            for RefUpdate { name, .. } in updates {
                let known = snapshot.get(name).map_or(Id::ZERO, |reference| reference.target);
                if ref_on_disk(repository, name)? != known {
                    return Ok(true);
                }
            }
            Ok(false)
        })
    }

    /// The commit with this revision number.
    pub(crate) fn revision_commit(&self, revision: u64) -> Option<Oid> {
        self.revisions.read().commit(revision)
    }

    /// The revision number of a commit of the live configuration. May block.
    pub fn revision_of(&self, commit: Id) -> Option<u64> {
        self.revision_number(commit.into())
    }

    /// The revision number of a commit of the live configuration.
    pub(crate) fn revision_number(&self, commit: Oid) -> Option<u64> {
        self.revisions.read().number(commit)
    }

    /// Schedules the upkeep of this repository.
    pub(crate) fn needs_upkeep(&self) {
        self.upkeep.schedule(&self.name, 0);
    }

    /// Notes a pack that has been published without waiting for the disk.
    pub(crate) fn note_pack(&self, name: &str) {
        self.unsynced_files.note_pack(name);
        self.upkeep.schedule(&self.name, 1);
    }

    /// Calls `work` with a handle of the repository. Blocks while files are read. Errors that
    /// indicate damage are reported for repair.
    pub(crate) fn read<T>(
        &self,
        work: impl FnOnce(&Repository) -> Result<T, Error>,
    ) -> Result<T, Error> {
        self.handles.with(work).map_err(|error| self.suspected_damage.report(&self.name, error))
    }

    /// Closes all handles. Each keeps every pack open that it has read, also one that has been removed.
    pub(crate) fn renew_handles(&self) -> [OldReaders; 2] {
        [self.handles.renew(), self.ref_handles.renew()]
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn objects(&self) -> PathBuf {
        self.path.join("objects")
    }

    /// Waits until no other thread changes this repository.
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

    pub(crate) fn early_change(&self) -> MutexGuard<'_, Option<EarlyChange>> {
        self.early_change.lock()
    }

    /// Takes the list of references that the start has set back, for the repair that sets them
    /// forward again.
    pub(crate) fn take_restored_refs(&self) -> Vec<String> {
        std::mem::take(&mut *self.restored_refs.lock())
    }
}

/// The exclusive right to change a subcluster's references and overrides, and to publish them to readers.
///
/// The lock protects no data of its own: after a panic, the next writer compares the references with those on disk.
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
    /// Publishes all references as they are on the disk.
    pub(crate) fn publish_refs_on_disk(&self, repository: &Repository) -> Result<(), Error> {
        let refs =
            self.with_early_change(repository, Snapshot::read_refs(repository, &self.name)?)?;
        let mut revisions = Revisions::load(&self.path.join(segments::DIR));
        if let Some(boot) = refs.iter().find(|reference| reference.name == BOOT) {
            revisions.move_to(repository, boot.target.into())?;
        }
        let head = revisions.head();
        let overrides = overrides::read(&self.path)?;
        *self.revisions.write() = revisions;
        if let (Some(author), None) = (&overrides.conflict, &self.snapshot().overrides.conflict) {
            self.warn_conflict(author);
        }
        self.publish_snapshot(Snapshot::new(refs, head, overrides));
        Ok(())
    }

    fn warn_conflict(&self, author: &Author) {
        let (name, account) = (&self.name, author.who.as_str());
        tracing::warn!(
            message_id = events::CONFLICT,
            subcluster = %name,
            account,
            "subcluster {name} is in CONFLICT, as {account} has ordered: updates and commits are refused until an administrator runs `eccfg subcluster resolve {name}`",
        );
    }

    /// Publishes a snapshot to readers.
    pub(crate) fn publish_snapshot(&self, snapshot: Snapshot) {
        self.snapshot.store(Arc::new(snapshot));
        self.published.notify_waiters();
    }

    /// Publishes the references after these updates.
    pub(crate) fn publish_updates(&self, updates: &[RefUpdate]) -> Result<Applied, Error> {
        self.read(|repository| {
            let refs = apply_updates(repository, self.snapshot().refs().to_vec(), updates)?;
            let mut renumbered = 0;
            if updates.iter().any(|update| update.name == BOOT)
                && let Some(boot) = refs.iter().find(|r| r.name == BOOT)
            {
                renumbered = self.revisions.write().move_to(repository, boot.target.into())?;
            }
            let head = self.revisions.read().head();
            self.publish_snapshot(Snapshot::new(refs, head, self.snapshot().overrides.clone()));
            Ok(Applied { unchanged: false, renumbered, head })
        })
    }

    /// Calls `work` with a handle whose references are not synced when they are written.
    pub(crate) fn write_refs<T>(
        &self,
        work: impl FnOnce(&Repository) -> Result<T, Error>,
    ) -> Result<T, Error> {
        self.ref_handles.with(work).map_err(|error| self.suspected_damage.report(&self.name, error))
    }
}
