//! Changes of subclusters: the changes that this server prepares itself, and how a
//! change is applied.
//!
//! References move only in `write_refs`, which compares their old values under the lock that writes the
//! new ones, and does not wait for the disk (`unsynced`). Overrides, which administrators set beside the
//! content, are applied in `overrides`.

mod apply;
pub(super) mod author;
mod copy;
mod disk_reserve;
pub(super) mod early_visibility;
mod edit;
mod first_revision;
mod imported_history;
mod interrupted;
pub(super) mod journal;
pub(super) mod new_objects;
mod operations;
mod overlay;
pub(super) mod overrides;
pub(super) mod pack_batch;
mod prepared_change;
mod rebase;
mod replay;
mod saved_files;
pub(super) mod unsynced;
pub(super) mod write_refs;

pub use apply::Applied;
pub use author::server_author;
pub use edit::NewFiles;
pub use first_revision::is_from_templates;
pub use imported_history::ImportedHistory;
pub use prepared_change::PreparedChange;
pub use saved_files::SavedFile;
