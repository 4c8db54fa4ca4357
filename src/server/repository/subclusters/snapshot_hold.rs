//! Makes a change to several subclusters visible at once, although their repositories are written one at a time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::{Snapshot, Store, Subcluster, SubclusterName};

/// The snapshots that readers get in place of the current ones.
pub(super) type HeldSnapshots = BTreeMap<SubclusterName, Arc<Snapshot>>;

/// While this exists, [`Store::snapshots`] and [`Store::snapshots_of`] show some subclusters as they were when it was
/// created, and [`Subcluster::changed`] does not complete for them. Dropping it publishes all their changes together.
///
/// Holds of the same subcluster must not overlap. The log applies one entry at a time.
pub struct SnapshotHold<'a> {
    store: &'a Store,
    subclusters: Vec<Arc<Subcluster>>,
}

impl<'a> SnapshotHold<'a> {
    /// Holds the snapshots of the named subclusters, except for those that have never been opened. Does no I/O.
    pub fn new<'n>(store: &'a Store, names: impl IntoIterator<Item = &'n str>) -> Self {
        let subclusters: Vec<_> =
            names.into_iter().filter_map(|name| store.last_opened(name)).collect();
        let mut held = store.held.write();
        for subcluster in &subclusters {
            subcluster.is_held.store(true, Ordering::SeqCst);
            held.insert(subcluster.name().clone(), subcluster.snapshot());
        }
        Self { store, subclusters }
    }
}

impl Drop for SnapshotHold<'_> {
    fn drop(&mut self) {
        let mut held = self.store.held.write();
        for subcluster in &self.subclusters {
            held.remove(subcluster.name());
            subcluster.is_held.store(false, Ordering::SeqCst);
        }
        drop(held);
        for subcluster in &self.subclusters {
            subcluster.published.notify_waiters();
        }
    }
}

/// The snapshot of a subcluster that is consistent with the others that are read under the same lock.
pub(super) fn visible_snapshot(held: &HeldSnapshots, subcluster: &Subcluster) -> Arc<Snapshot> {
    held.get(subcluster.name()).cloned().unwrap_or_else(|| subcluster.snapshot())
}
