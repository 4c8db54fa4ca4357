//! Hands each kind of change to the code that applies it.

use crate::{Applied, Error, Operation, Overrides, Quarantine, Store, SubclusterChange};

impl Store {
    /// Applies a change. When this returns, readers see it. It is on the disk after [`Store::sync`].
    ///
    /// # Errors
    /// [`Error::Stale`] if a reference does not have its expected old value, others if the change
    /// cannot be applied.
    pub fn apply(
        &self,
        entry: &SubclusterChange,
        quarantine: Option<&Quarantine>,
    ) -> Result<Applied, Error> {
        let (name, author) = (entry.subcluster.as_str(), &entry.author);
        match &entry.change {
            Operation::Move(change) => self.get(name)?.apply(change, author, quarantine),
            Operation::Create(change) => self.create(name, change, author, quarantine),
            _ => self.get(name)?.change_overrides(|overrides| overrides.apply(entry)),
        }
    }

    /// Publishes a change to readers before [`Store::apply`] writes it to the disk. The replicated
    /// log must have the change. Returns `None` if the operation cannot be published early.
    ///
    /// # Errors
    /// Like [`Store::apply`].
    pub fn publish_early(
        &self,
        entry: &SubclusterChange,
        quarantine: Option<&Quarantine>,
    ) -> Result<Option<Applied>, Error> {
        match &entry.change {
            Operation::Move(change) => {
                self.get(&entry.subcluster)?.publish_early(change, quarantine).map(Some)
            }
            _ => Ok(None),
        }
    }

    /// Replaces the overrides of a subcluster.
    ///
    /// # Errors
    /// If they cannot be written.
    pub fn set_overrides(&self, name: &str, overrides: &Overrides) -> Result<(), Error> {
        self.get(name)?.change_overrides(|kept| *kept = overrides.clone()).map(drop)
    }
}
