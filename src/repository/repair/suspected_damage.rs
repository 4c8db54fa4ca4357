//! Subclusters whose objects could not be read. A disk may lose data without an error: the first
//! reader of an object notices it, because libgit2 compares the content with the id.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};

use git2::ErrorClass;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::{Error, SubclusterName};

/// The subclusters that should be checked for damage.
#[derive(Default)]
pub struct SuspectedDamage {
    names: Mutex<BTreeSet<SubclusterName>>,
    reported: Notify,
    /// Whether a task checks and repairs reported subclusters.
    can_repair: AtomicBool,
}

impl SuspectedDamage {
    /// Announces that a task checks and repairs the reported subclusters from now on.
    pub fn enable_repair(&self) {
        self.can_repair.store(true, Ordering::Relaxed);
    }

    /// Waits until a subcluster has been reported, and takes all that have been.
    pub async fn wait(&self) -> BTreeSet<SubclusterName> {
        loop {
            let names = std::mem::take(&mut *self.names.lock());
            if !names.is_empty() {
                return names;
            }
            self.reported.notified().await;
        }
    }

    /// Reports an error that a reader met. If the repository will be repaired, the returned error
    /// tells the client to try again.
    pub(crate) fn report(&self, name: &SubclusterName, error: Error) -> Error {
        let Error::Git(cause) = &error else { return error };
        let is_of_objects = matches!(
            cause.class(),
            ErrorClass::Odb | ErrorClass::Zlib | ErrorClass::Object | ErrorClass::Indexer
        );
        if !is_of_objects || !self.can_repair.load(Ordering::Relaxed) {
            return error;
        }
        if self.names.lock().insert(name.clone()) {
            tracing::warn!(
                subcluster = %name,
                "an object of subcluster {name} cannot be read, and its repository is being checked for damage: {error}",
            );
        }
        self.reported.notify_one();
        Error::Unreadable { name: name.to_string(), source: error.into() }
    }
}
