//! Log entries, their submission to the leader, and the requests that wait for their outcome.

pub(super) mod entry;
pub(crate) mod error;
pub(super) mod pending;
pub(super) mod submit;
