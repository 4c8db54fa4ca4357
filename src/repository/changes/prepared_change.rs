//! Changes that this server prepares itself, without a push.

use crate::{Quarantine, RefTransaction, RefUpdate};

/// A change that is ready to be proposed.
pub struct PreparedChange {
    /// The references that the change moves.
    pub change: RefTransaction,
    /// The new objects.
    pub quarantine: Quarantine,
}

impl PreparedChange {
    pub(crate) fn new(updates: Vec<RefUpdate>, quarantine: Quarantine) -> Self {
        let pack = quarantine.pack().map(str::to_owned);
        Self { change: RefTransaction { updates, pack, ..Default::default() }, quarantine }
    }
}
