//! Tests that span several modules.

mod deleted_subclusters;
mod formats;
pub(super) mod idempotency;
pub(super) mod openraft_suite;
pub(super) mod server;
mod several_subclusters;
