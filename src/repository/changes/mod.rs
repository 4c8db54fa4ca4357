//! How a committed change is applied to a repository.
//!
//! References move only in `write_refs`, which compares their old values under the lock that writes the
//! new ones, and does not wait for the disk (`unsynced`). Overrides, which administrators set beside the
//! content, are applied in `overrides`.

mod apply;
pub(super) mod author;
mod disk_reserve;
pub(super) mod early_visibility;
pub(super) mod interrupted;
pub(super) mod journal;
mod operations;
pub(super) mod overrides;
pub(super) mod pack_batch;
pub(super) mod unsynced;
pub(super) mod write_refs;

pub use apply::Applied;
pub use author::server_author;
