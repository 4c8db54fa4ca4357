//! Tests that span several modules.

mod deleted_subclusters;
mod formats;
pub(super) mod idempotency;
pub(super) mod openraft_suite;
mod several_subclusters;
