//! Changes that the server creates without a push. Each yields quarantined objects and ref updates, which then take
//! the same path through the log as a push.

mod copy;
mod earlier_settings;
mod edit;
mod error;
mod file_operations;
mod first_revision;
mod imported_history;
mod merge;
mod overlay;
mod pick;
mod replicable;
mod saved_files;
mod selected;
mod selection;
#[cfg(test)]
mod tests;
mod undo;

pub use self::copy::{copy, restore};
pub use self::edit::{NewFiles, change_id, commit};
pub use self::error::Error;
pub(crate) use self::first_revision::template_tree;
pub use self::first_revision::{from_templates, without_files, without_history};
pub use self::imported_history::{ImportedHistory, import, without_sample_global};
pub use self::merge::merge;
pub use self::overlay::{OverlaidFiles, OverlaidSecrets};
pub use self::pick::{MergedFile, MergedRevision, PickedSecrets, cherry_pick};
pub use self::replicable::make_replicable;
pub use self::saved_files::{PreparedSave, SavedFile, saved_files};
pub use self::selected::{ChangeSelection, SelectedPart, SelectedSpan};
pub use self::selection::ChangeHistory;
pub use self::undo::{effect, undo_conflicts};
use ecconfigd_repository::{Quarantine, RefUpdate};
use ecconfigd_state::RefTransaction;

/// A change that is ready to be proposed.
pub struct PreparedChange {
    /// The ref updates.
    pub change: RefTransaction,
    /// The new objects.
    pub quarantine: Quarantine,
}

impl PreparedChange {
    /// The change that makes these updates with the objects in `quarantine`.
    pub fn new(updates: Vec<RefUpdate>, quarantine: Quarantine) -> Self {
        let pack = quarantine.pack().map(str::to_owned);
        Self { change: RefTransaction { updates, pack, ..Default::default() }, quarantine }
    }
}
