//! The overrides of a subcluster, which its repository stores without interpreting them.

use std::sync::LazyLock;

use ecconfigd_repository::{Snapshot, StoredOverrides};
use ecconfigd_state::Overrides;

/// Reads the overrides that were published together with the refs.
pub trait SnapshotOverrides {
    /// The overrides of the subcluster.
    fn overrides(&self) -> &Overrides;
}

impl SnapshotOverrides for Snapshot {
    fn overrides(&self) -> &Overrides {
        from_stored(&self.stored_overrides)
    }
}

/// Converts overrides to the form in which a repository stores them.
pub fn stored_overrides(overrides: &Overrides) -> StoredOverrides {
    StoredOverrides::new(overrides.clone(), overrides.conflict.clone())
}

pub(crate) fn from_stored(stored: &StoredOverrides) -> &Overrides {
    static NONE: LazyLock<Overrides> = LazyLock::new(Overrides::default);
    match stored.value() {
        Some(value) => {
            value.downcast_ref().expect("only `stored_overrides` creates stored overrides")
        }
        None => &NONE,
    }
}

pub(crate) fn parse(content: &[u8]) -> serde_json::Result<StoredOverrides> {
    Ok(stored_overrides(&serde_json::from_slice(content)?))
}
