//! Early visibility: readers see a change before this server has written it to disk. This is safe because the change is
//! already in the replicated log, which replays it after a crash.

use std::collections::{BTreeMap, BTreeSet};

use ecconfigd_git::protocol::Id;
use git2::Repository;

use super::write_refs;
use crate::refs::snapshot::RefValue;
use crate::subclusters::SubclusterWriter;
use crate::{Applied, Error, Quarantine, RefTransaction, RefUpdate, Subcluster};

/// A change that is visible to readers but not yet on disk.
pub(crate) struct EarlyChange {
    updates: Vec<RefUpdate>,
    applied: Applied,
}

impl Subcluster {
    /// The published refs, excluding a change that is not yet on disk.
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
    /// Publishes a change to readers. [`Self::apply`] must write it to disk next.
    ///
    /// # Errors
    /// [`Error::Stale`] if the published refs do not have the expected old values.
    pub(crate) fn publish_early(
        &self,
        change: &RefTransaction,
        quarantine: Option<&Quarantine>,
    ) -> Result<Applied, Error> {
        self.check_not_in_conflict()?;
        let (snapshot, updates) = (self.snapshot(), &change.updates);
        write_refs::check_name_conflicts(updates, &snapshot)?;
        let published =
            |name: &str| snapshot.get(name).map_or(Id::ZERO, |reference| reference.target);
        if let Some(other) = updates.iter().find(|update| published(&update.name) != update.old) {
            return Err(Error::Stale { name: other.name.clone() });
        }
        self.publish_pack(quarantine)?;
        let applied = self.publish_change(updates, quarantine)?;
        *self.early_change() = Some(EarlyChange { updates: updates.clone(), applied });
        Ok(applied)
    }

    /// Takes the result of `updates` if they were published early. Call this once they are on disk.
    pub(super) fn take_early_result(&self, updates: &[RefUpdate]) -> Option<Applied> {
        self.early_change().take_if(|early| early.updates == updates).map(|early| early.applied)
    }

    /// Makes the next snapshot reflect only the refs on disk. Returns whether there was an early change.
    pub(crate) fn discard_early_change(&self) -> bool {
        self.early_change().take().is_some()
    }

    /// Applies the early change, if any, to refs that were read from disk.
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
