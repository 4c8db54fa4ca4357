//! The repositories of a server, with everything that changing them needs.

use std::io;
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::Arc;

use ecconfigd_repository::{Applied, Error, Quarantine, Store};
use ecconfigd_state::{Operation, Overrides, State, SubclusterChange};
use parking_lot::Mutex;

use crate::checks::CheckCaches;
use crate::proposals::ForecastCache;
use crate::push_rules::TreeSizeCache;

/// A [`Store`] that applies the changes in the log, and caches the results of checks.
pub struct ConfigStore {
    store: Arc<Store>,
    pub(crate) checks: CheckCaches,
    pub(crate) tree_sizes: TreeSizeCache,
    /// The names of the deleted subclusters, on which rules depend.
    pub(crate) deleted: Mutex<Vec<String>>,
    pub(crate) forecast: ForecastCache,
}

impl Deref for ConfigStore {
    type Target = Store;

    fn deref(&self) -> &Store {
        &self.store
    }
}

impl ConfigStore {
    /// See [`Store::open`].
    pub fn open(dir: PathBuf) -> Result<Self, Error> {
        Store::open(dir).map(Self::new)
    }

    fn new(store: Store) -> Self {
        Self {
            store: Arc::new(store),
            checks: CheckCaches::default(),
            tree_sizes: TreeSizeCache::default(),
            deleted: Mutex::default(),
            forecast: ForecastCache::default(),
        }
    }

    /// Copies the names of the deleted subclusters from a state, before its repositories are removed.
    pub fn set_deleted(&self, state: &State) {
        *self.deleted.lock() = state.deleted.iter().map(|(name, _)| name.clone()).collect();
    }

    /// See [`Store::start_maintenance`].
    pub fn start_maintenance(&self, spool_dir: PathBuf) -> io::Result<()> {
        self.store.start_maintenance(spool_dir)
    }

    /// Applies a change. It is visible to readers on return, and durable after [`Store::sync`].
    ///
    /// # Errors
    /// [`Error::Stale`] if a ref does not have its expected old value, or another error if the write fails.
    pub fn apply(
        &self,
        entry: &SubclusterChange,
        quarantine: Option<&Quarantine>,
    ) -> Result<Applied, Error> {
        let name = entry.subcluster.as_str();
        match &entry.change {
            Operation::Move(change) => {
                self.update_refs(name, &change.updates, &entry.author, quarantine)
            }
            Operation::Create(change) => {
                let overrides = change.initial_overrides();
                self.create(name, &change.updates, &overrides, &entry.author, quarantine)
            }
            _ => self.change_overrides(name, |stored| {
                let mut overrides = stored.clone();
                overrides.apply(entry);
                overrides
            }),
        }
    }

    /// Replaces the overrides of a subcluster.
    pub fn set_overrides(&self, name: &str, overrides: &Overrides) -> Result<(), Error> {
        self.change_overrides(name, |_| overrides.clone()).map(drop)
    }
}
