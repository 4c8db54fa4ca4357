//! Tests that span several modules.

pub(super) mod decided_twice;
mod deleted_subclusters;
mod formats;
pub(super) mod openraft_suite;
mod several_subclusters;
