//! All subclusters of this server.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ecconfigd_base::files::if_present;
use parking_lot::{Mutex, MutexGuard, RwLock};
use tokio::sync::Notify;
use tokio::sync::futures::OwnedNotified;

use super::maintenance::MaintenanceQueue;
use super::snapshot_hold::{HeldSnapshots, visible_snapshot};
use crate::{Error, Snapshot, Subcluster, SubclusterName, SuspectedCorruption};

/// The name prefix of temporary directories, which are removed at startup.
pub(crate) const TEMP_PREFIX: &str = ".new-";

/// The repositories below one directory.
pub struct Store {
    dir: PathBuf,
    /// Held while a repository is created or removed.
    listing: Mutex<()>,
    subclusters: RwLock<BTreeMap<SubclusterName, Slot>>,
    /// Locked before `subclusters`, and never during I/O.
    pub(super) held: RwLock<HeldSnapshots>,
    list_changed: Arc<Notify>,
    pub(super) maintenance: Arc<MaintenanceQueue>,
    suspected_corruption: Arc<SuspectedCorruption>,
}

/// The state of a subcluster.
pub(crate) enum Slot {
    /// The subcluster is served.
    Open(Arc<Subcluster>),
    /// The repository is unreadable or differs from the log, and is not served until [`crate::repair::bring_online`].
    /// If it was open before, the same [`Subcluster`] is reused then, because a push to it may be in progress.
    Offline(Option<Arc<Subcluster>>),
}

impl Slot {
    pub(crate) fn open(&self) -> Option<&Arc<Subcluster>> {
        match self {
            Self::Open(subcluster) => Some(subcluster),
            Self::Offline(_) => None,
        }
    }

    fn last_opened(&self) -> Option<Arc<Subcluster>> {
        match self {
            Self::Open(subcluster) => Some(subcluster.clone()),
            Self::Offline(last) => last.clone(),
        }
    }
}

impl Store {
    /// Opens every repository in `dir`, which may be missing. An unreadable repository does not prevent the others from
    /// being served.
    ///
    /// # Errors
    /// If `dir` cannot be read or cleaned up.
    pub fn open(dir: PathBuf) -> Result<Self, Error> {
        let store = Self {
            dir,
            listing: Mutex::default(),
            subclusters: RwLock::default(),
            held: RwLock::default(),
            list_changed: Arc::default(),
            maintenance: Arc::default(),
            suspected_corruption: Arc::default(),
        };
        for entry in if_present(fs::read_dir(&store.dir))?.into_iter().flatten() {
            store.open_entry(&entry?)?;
        }
        Ok(store)
    }

    /// Opens a repository, or removes one that a crash has left unfinished.
    fn open_entry(&self, entry: &fs::DirEntry) -> Result<(), Error> {
        let file_name = entry.file_name();
        if file_name.to_string_lossy().starts_with(TEMP_PREFIX) {
            return Ok(fs::remove_dir_all(entry.path())?);
        }
        match file_name.to_str().and_then(SubclusterName::new) {
            Some(name) if entry.path().is_dir() => {
                let slot = self.open_slot(&name);
                self.slots_mut().insert(name, slot);
            }
            _ => warn_if_repository(&entry.path()),
        }
        Ok(())
    }

    /// Looks up a subcluster without I/O. Returns `None` if its repository is offline.
    pub fn get_if_open(&self, name: &str) -> Option<Result<Arc<Subcluster>, Error>> {
        match self.slots().get(name) {
            Some(slot) => slot.open().cloned().map(Ok),
            None => Some(Err(Error::NoSubcluster(name.to_owned()))),
        }
    }

    /// Looks up a subcluster without I/O.
    ///
    /// # Errors
    /// [`Error::NoSubcluster`] if it does not exist, [`Error::Unreadable`] if its repository is offline.
    pub fn get(&self, name: &str) -> Result<Arc<Subcluster>, Error> {
        self.get_if_open(name).unwrap_or_else(|| {
            let source = Error::Corrupt("it is offline until it has been repaired".into()).into();
            Err(Error::Unreadable { name: name.to_owned(), source })
        })
    }

    /// The names of all subclusters, sorted.
    pub fn names(&self) -> Vec<SubclusterName> {
        self.slots().keys().cloned().collect()
    }

    /// The snapshots of all subclusters that can be read. They show all of a change to several subclusters, or none.
    pub fn snapshots(&self) -> Vec<(SubclusterName, Arc<Snapshot>)> {
        let held = self.held.read();
        let slots = self.slots();
        let open = slots.iter().filter_map(|(name, slot)| Some((name, slot.open()?)));
        open.map(|(name, subcluster)| (name.clone(), visible_snapshot(&held, subcluster))).collect()
    }

    /// Like [`Store::snapshots`] for the named subclusters, in order, with the results of [`Store::get_if_open`].
    pub fn snapshots_of<'a>(
        &self,
        names: impl IntoIterator<Item = &'a str>,
    ) -> Vec<Option<Result<Arc<Snapshot>, Error>>> {
        let held = self.held.read();
        let read = |name| Some(self.get_if_open(name)?.map(|open| visible_snapshot(&held, &open)));
        names.into_iter().map(read).collect()
    }

    /// All subclusters that have been opened, including any that are currently unreadable.
    pub(crate) fn opened_subclusters(&self) -> Vec<Arc<Subcluster>> {
        self.slots().values().filter_map(Slot::last_opened).collect()
    }

    /// Completes the next time that a subcluster is added or removed, or becomes readable or unreadable.
    pub fn changed(&self) -> OwnedNotified {
        self.list_changed.clone().notified_owned()
    }

    /// The number of repositories that cannot be read.
    pub fn count_unreadable(&self) -> usize {
        self.slots().values().filter(|slot| slot.open().is_none()).count()
    }

    pub(super) fn open_slot(&self, name: &SubclusterName) -> Slot {
        match self.open_subcluster(name) {
            Ok(subcluster) => Slot::Open(Arc::new(subcluster)),
            Err(error) => {
                // The repair reports what it cannot fix.
                tracing::debug!(subcluster = %name, "cannot open the repository of {name}: {error:?}");
                Slot::Offline(None)
            }
        }
    }

    pub(crate) fn open_subcluster(&self, name: &SubclusterName) -> Result<Subcluster, Error> {
        self.open_at(name, self.path(name))
    }

    /// Opens a repository that may be outside the repositories directory.
    pub(super) fn open_at(
        &self,
        name: &SubclusterName,
        path: PathBuf,
    ) -> Result<Subcluster, Error> {
        let maintenance = self.maintenance.clone();
        let suspected_corruption = self.suspected_corruption.clone();
        Subcluster::open(name.clone(), path, maintenance, suspected_corruption)
    }

    /// The subcluster that was last opened with this name, even if it cannot be read now.
    pub(crate) fn last_opened(&self, name: &str) -> Option<Arc<Subcluster>> {
        self.slots().get(name)?.last_opened()
    }

    pub(crate) fn path(&self, name: &SubclusterName) -> PathBuf {
        self.dir.join(name.as_str())
    }

    /// The directory that contains the repositories.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The subclusters that should be checked for corruption.
    pub fn suspected_corruption(&self) -> &SuspectedCorruption {
        &self.suspected_corruption
    }

    pub(super) fn lock_list(&self) -> MutexGuard<'_, ()> {
        // The lock protects no data of its own.
        self.listing.lock()
    }

    pub(crate) fn slots(&self) -> parking_lot::RwLockReadGuard<'_, BTreeMap<SubclusterName, Slot>> {
        self.subclusters.read()
    }

    pub(crate) fn slots_mut(
        &self,
    ) -> parking_lot::RwLockWriteGuard<'_, BTreeMap<SubclusterName, Slot>> {
        let slots = self.subclusters.write();
        // Waiters wake up now, but can read the list only after the lock is released.
        self.list_changed.notify_waiters();
        slots
    }
}

/// Warns about a repository that is ignored because of its name. Dot directories belong to the server.
fn warn_if_repository(path: &Path) {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    if !name.starts_with('.') && path.join("HEAD").exists() {
        tracing::warn!(
            "ignoring repository {}: \"{}\" is not a valid subcluster name",
            path.display(),
            name.escape_debug(),
        );
    }
}
