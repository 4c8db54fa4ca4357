//! Refs: their names, values, reflogs and locks, and the revision numbers of `boot`.
//!
//! Readers see a [`Snapshot`] of all refs, which is replaced atomically after each change.

pub(super) mod lock_retry;
pub mod ref_names;
pub(super) mod reflog;
mod revision_file;
pub(super) mod revisions;
pub(super) mod snapshot;

pub use ref_names::RUNNING;
pub use snapshot::{Head, RefValue, Snapshot};
