//! Early visibility: readers see a change before it is on the disk of this server. The replicated
//! log has the change by then, and applies it again if this server loses it.

use std::collections::{BTreeMap, BTreeSet};

use ecconfigd_git::protocol::Id;
use git2::Repository;

use super::write_refs;
use crate::refs::snapshot::RefValue;
use crate::subclusters::SubclusterWriter;
use crate::{Applied, Error, Quarantine, RefTransaction, RefUpdate, Subcluster};

/// The change that readers see although it is not on the disk yet.
pub(crate) struct EarlyChange {
    updates: Vec<RefUpdate>,
    applied: Applied,
}

impl Subcluster {
    /// The references as readers see them, without the change that is not on the disk yet.
    pub fn refs_on_disk(&self) -> BTreeMap<String, Id> {
        // The lock is held while the snapshot is read, so that no change is published in between.
        let early = self.early_change();
        let snapshot = self.snapshot();
        let mut refs: BTreeMap<String, Id> =
            snapshot.refs().iter().map(|r| (r.name.clone(), r.target)).collect();
        for update in early.iter().flat_map(|early| &early.updates) {
            match update.old.is_zero() {
                true => drop(refs.remove(&update.name)),
                false => drop(refs.insert(update.name.clone(), update.old)),
            }
        }
        refs
    }
}

impl SubclusterWriter<'_> {
    /// Publishes a change to readers that [`Self::apply`] writes to the disk right
    /// afterwards.
    ///
    /// # Errors
    /// [`Error::Stale`] if readers see other old values than the change expects.
    pub(crate) fn publish_early(
        &self,
        change: &RefTransaction,
        quarantine: Option<&Quarantine>,
    ) -> Result<Applied, Error> {
        self.check_not_in_conflict()?;
        let (snapshot, updates) = (self.snapshot(), &change.updates);
        write_refs::check_name_conflicts(updates, &snapshot)?;
        let shown = |name: &str| snapshot.get(name).map_or(Id::ZERO, |reference| reference.target);
        if let Some(other) = updates.iter().find(|update| shown(&update.name) != update.old) {
            return Err(Error::Stale { name: other.name.clone() });
        }
        self.publish_pack(quarantine)?;
        let applied = self.publish_change(updates, quarantine)?;
        *self.early_change() = Some(EarlyChange { updates: updates.clone(), applied });
        Ok(applied)
    }

    /// The result of these updates, if they were published early. They are on the disk by now.
    pub(super) fn take_early_result(&self, updates: &[RefUpdate]) -> Option<Applied> {
        self.early_change().take_if(|early| early.updates == updates).map(|early| early.applied)
    }

    /// Makes the next snapshot one of the references on the disk. Returns whether a change had been
    /// published early.
    pub(crate) fn discard_early_change(&self) -> bool {
        self.early_change().take().is_some()
    }

    /// Adds the change that was published early to the references on the disk.
    pub(crate) fn with_early_change(
        &self,
        repository: &Repository,
        refs: Vec<RefValue>,
    ) -> Result<Vec<RefValue>, Error> {
        match &*self.early_change() {
            Some(early) => apply_updates(repository, refs, &early.updates),
            None => Ok(refs),
        }
    }
}

/// The references after these updates.
pub(crate) fn apply_updates(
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
