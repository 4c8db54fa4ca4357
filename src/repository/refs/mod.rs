//! References: their names, values, logs and locks, and the revisions that the branch `boot`
//! numbers.
//!
//! Readers see a [`Snapshot`] of all references, which is replaced as a whole after each change.

mod head;
pub(super) mod lock_retry;
pub(super) mod ref_log;
pub(super) mod ref_names;
mod revision_file;
pub(super) mod revisions;
pub(super) mod snapshot;

pub use head::Head;
pub use ref_names::RUNNING;
pub use snapshot::{RefValue, Snapshot};
