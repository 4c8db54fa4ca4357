//! What an entry of the log says, its way to the leader, and who waits for its outcome.

pub(super) mod entry;
pub(super) mod pending;
pub(super) mod submit;
pub(super) mod turns;
mod v1;
