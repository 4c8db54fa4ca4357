//! References: their names, values, logs and locks, and the revisions that the branch `boot`
//! numbers.
//!
//! Readers see a [`Snapshot`] of all references, which is replaced as a whole after each change.

pub(super) mod lock_retry;
pub(super) mod ref_log;
pub(super) mod ref_names;
mod revision_file;
pub(super) mod revisions;
pub(super) mod snapshot;

pub use ref_names::RUNNING;
pub use snapshot::{Head, RefValue, Snapshot};
