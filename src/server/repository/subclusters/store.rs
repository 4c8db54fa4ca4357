//! All subclusters of this server.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ecconfigd_base::events;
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
    /// Held while repositories are created, listed or opened. Opening a repository removes crash leftovers, and must
    /// not remove the files of a concurrent request that has just opened the same repository.
    listing: Mutex<()>,
    subclusters: RwLock<BTreeMap<SubclusterName, Slot>>,
    /// Locked before `subclusters`, and never during I/O.
    pub(super) held: RwLock<HeldSnapshots>,
    list_changed: Arc<Notify>,
    pub(super) maintenance: Arc<MaintenanceQueue>,
    suspected_corruption: Arc<SuspectedCorruption>,
    /// Whether other members can repair the repositories of this server.
    is_repaired_by_members: bool,
}

/// The state of a subcluster.
pub(crate) enum Slot {
    /// The subcluster is served.
    Open(Arc<Subcluster>),
    /// The repository is unreadable, and the error has been logged. Each request tries to open it again. If it was open
    /// before, the same [`Subcluster`] is reused, because a push to it may be in progress.
    Unreadable(Option<Arc<Subcluster>>),
    /// The repository is being repaired and stays offline until [`crate::repair::bring_online`].
    Repairing(Option<Arc<Subcluster>>),
}

impl Slot {
    pub(crate) fn open(&self) -> Option<&Arc<Subcluster>> {
        match self {
            Self::Open(subcluster) => Some(subcluster),
            Self::Unreadable(_) | Self::Repairing(_) => None,
        }
    }

    fn last_opened(&self) -> Option<Arc<Subcluster>> {
        match self {
            Self::Open(subcluster) => Some(subcluster.clone()),
            Self::Unreadable(last) | Self::Repairing(last) => last.clone(),
        }
    }
}

impl Store {
    /// Opens every repository in `dir`. An unreadable repository does not prevent the others from being served.
    ///
    /// # Errors
    /// If `dir` cannot be read or cleaned up.
    pub fn open(dir: PathBuf) -> Result<Self, Error> {
        Self::open_as(dir, false)
    }

    /// Like [`Store::open`], for a cluster member, which repairs corrupt repositories from other members.
    pub fn open_for_member(dir: PathBuf) -> Result<Self, Error> {
        Self::open_as(dir, true)
    }

    fn open_as(dir: PathBuf, is_repaired_by_members: bool) -> Result<Self, Error> {
        let store = Self {
            is_repaired_by_members,
            dir,
            listing: Mutex::default(),
            subclusters: RwLock::default(),
            held: RwLock::default(),
            list_changed: Arc::default(),
            maintenance: Arc::default(),
            suspected_corruption: Arc::default(),
        };
        store.remove_unfinished()?;
        store.rescan()?;
        Ok(store)
    }

    /// Detects added and removed repositories, and reloads all refs.
    pub fn rescan(&self) -> Result<(), Error> {
        let _guard = self.lock_list();
        let mut found = BTreeMap::new();
        for name in self.names_on_disk()? {
            let slot = match self.last_opened(name.as_str()) {
                Some(known) => self.reread_slot(&name, known),
                None => self.open_slot(&name),
            };
            found.insert(name, slot);
        }
        *self.slots_mut() = found;
        Ok(())
    }

    /// Looks up a subcluster without I/O. Returns `None` if its repository has to be opened first.
    pub fn get_if_open(&self, name: &str) -> Option<Result<Arc<Subcluster>, Error>> {
        match self.slots().get(name) {
            Some(slot) => slot.open().cloned().map(Ok),
            None => Some(Err(Error::NoSubcluster(name.to_owned()))),
        }
    }

    /// Looks up a subcluster. If its repository was unreadable, blocks while trying to reopen it.
    ///
    /// # Errors
    /// [`Error::NoSubcluster`] if it does not exist, [`Error::Unreadable`] if it cannot be read.
    pub fn get(&self, name: &str) -> Result<Arc<Subcluster>, Error> {
        if let Some(opened) = self.get_if_open(name) {
            return opened;
        }

        let _guard = self.lock_list();
        // Another request may have reopened it while this one waited for the lock.
        if let Some(opened) = self.get_if_open(name) {
            return opened;
        }
        let name = SubclusterName::parse(name)?;
        if let Some(Slot::Repairing(_)) = self.slots().get(&name) {
            let source = Error::Corrupt("repair in progress".into()).into();
            return Err(Error::Unreadable { name: name.to_string(), source });
        }
        let subcluster = match self.last_opened(name.as_str()) {
            Some(known) => known.reread().map(|()| known)?,
            None => Arc::new(self.open_subcluster(&name)?),
        };
        tracing::info!(subcluster = %name, "the repository of subcluster {name} is readable again");
        self.slots_mut().insert(name, Slot::Open(subcluster.clone()));
        Ok(subcluster)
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

    /// Reopens a repository in its current state after a failed repair. Blocks.
    pub fn reopen(&self, name: &str) {
        let _guard = self.lock_list();
        if let Some(name) = SubclusterName::new(name) {
            let slot = self.open_slot(&name);
            self.slots_mut().insert(name, slot);
        }
    }

    pub(super) fn open_slot(&self, name: &SubclusterName) -> Slot {
        match self.open_subcluster(name) {
            Ok(subcluster) => Slot::Open(Arc::new(subcluster)),
            Err(error) => {
                self.log_unreadable(name, &error);
                Slot::Unreadable(None)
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

    fn reread_slot(&self, name: &SubclusterName, known: Arc<Subcluster>) -> Slot {
        match known.reread() {
            Ok(()) => Slot::Open(known),
            Err(error) => {
                self.log_unreadable(name, &error);
                Slot::Unreadable(Some(known))
            }
        }
    }

    /// The subcluster that was last opened with this name, even if it cannot be read now.
    pub(crate) fn last_opened(&self, name: &str) -> Option<Arc<Subcluster>> {
        self.slots().get(name)?.last_opened()
    }

    fn names_on_disk(&self) -> Result<Vec<SubclusterName>, Error> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.dir)? {
            let entry = entry?;
            let Some(name) = entry.file_name().to_str().and_then(SubclusterName::new) else {
                warn_if_repository(&entry.path());
                continue;
            };
            // A dangling symlink may point to an unmounted disk, and a repository may have been replaced by a file.
            // List both as unreadable, and ignore other files.
            let is_link = entry.file_type()?.is_symlink();
            if entry.path().is_dir() || is_link || self.slots().contains_key(&name) {
                names.push(name);
            }
        }
        Ok(names)
    }

    fn remove_unfinished(&self) -> Result<(), Error> {
        for entry in fs::read_dir(&self.dir)? {
            let entry = entry?;
            if entry.file_name().to_string_lossy().starts_with(TEMP_PREFIX) {
                fs::remove_dir_all(entry.path())?;
            }
        }
        Ok(())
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

    fn log_unreadable(&self, name: &SubclusterName, error: &Error) {
        let cause =
            std::error::Error::source(error).map(|cause| format!(": {cause}")).unwrap_or_default();
        let advice = match error {
            _ if self.is_repaired_by_members => "it will be repaired from the other members",
            Error::Unreadable { source, .. } if matches!(**source, Error::Subversion) => {
                "move it away and run `systemctl restart ecconfigd`, which recreates global and default, \
                 then import its history with `ecconfigd import-svn SOURCE NAME`"
            }
            _ => "repair it and run `systemctl reload ecconfigd`",
        };
        tracing::error!(
            message_id = events::REPOSITORY_UNREADABLE,
            subcluster = %name,
            "{error}{cause} (other subclusters are still served); {advice}",
        );
    }
}

/// Warns about a repository that is ignored because of its name. Dot directories belong to the server.
fn warn_if_repository(path: &Path) {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    if !name.starts_with('.') && path.join("HEAD").exists() {
        tracing::warn!(
            "ignoring repository {}: \"{}\" is not a valid subcluster name; rename it using only lowercase \
             letters, digits, - and _, then run `systemctl reload ecconfigd`",
            path.display(),
            name.escape_debug(),
        );
    }
}
