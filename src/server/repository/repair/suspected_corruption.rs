//! Tracks subclusters with unreadable objects. Silent disk corruption is detected on the first read, because libgit2
//! verifies each object against its ID.

use std::collections::BTreeSet;

use git2::ErrorClass;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::{Error, SubclusterName};

/// The subclusters that should be checked for corruption.
#[derive(Default)]
pub struct SuspectedCorruption {
    names: Mutex<BTreeSet<SubclusterName>>,
    reported: Notify,
}

impl SuspectedCorruption {
    /// Waits for a report, then takes all reported subclusters.
    pub async fn wait(&self) -> BTreeSet<SubclusterName> {
        loop {
            let names = std::mem::take(&mut *self.names.lock());
            if !names.is_empty() {
                return names;
            }
            self.reported.notified().await;
        }
    }

    /// Reports a read error. If it suggests corruption, the returned error asks the client to retry.
    pub(crate) fn report(&self, name: &SubclusterName, error: Error) -> Error {
        let Error::Git(cause) = &error else { return error };
        let is_object_error = matches!(
            cause.class(),
            ErrorClass::Odb | ErrorClass::Zlib | ErrorClass::Object | ErrorClass::Indexer
        );
        if !is_object_error {
            return error;
        }
        if self.names.lock().insert(name.clone()) {
            tracing::warn!(
                subcluster = %name,
                "cannot read an object in subcluster {name}, checking its repository for corruption: {error}",
            );
        }
        self.reported.notify_one();
        Error::Unreadable { name: name.to_string(), source: error.into() }
    }
}
