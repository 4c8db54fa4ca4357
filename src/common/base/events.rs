//! Journal message IDs of the events that operators act on.
//!
//! Log calls pass them in the field `message_id`, and systemd/ecconfigd.catalog explains them for `journalctl -x`.
//! IDs are stable: an event whose meaning changes needs a new ID.

/// The server has started and accepts requests.
pub const STARTED: &str = "f7895f90cd654b6588f8924ede435f04";
/// The server received a signal to stop.
pub const STOPPING: &str = "8d9f28ad4c384d58b5ca0791b2b23e5e";
/// A change to a repository was accepted and is durable.
pub const COMMITTED: &str = "d5a4c2f769e54e19b3ffa31eb765d3fb";
/// A change to a repository was rejected.
pub const COMMIT_REJECTED: &str = "436e2e83328c4b92bdeecf742f1ed88d";
/// An administrator forced an invalid configuration to go live.
pub const INVALID_FORCED: &str = "e2616b283a7e4bdc807f8c197b9b0f1d";
/// Logins from one address are failing repeatedly.
pub const LOGINS_FAILING: &str = "3965520657c54cfe8c3ea2b04c62bfe5";
/// Two machines are using the same node key.
pub const SHARED_KEY: &str = "6b0d4c0c8a0e4f0f9c3b51d26f1ae774";
/// All connection slots are in use.
pub const CONNECTION_LIMIT: &str = "b08b06561c80490eb90603647e6eda33";
/// The server renewed its certificate or loaded a new one.
pub const CERTIFICATE_RENEWED: &str = "e3f8b4fba9474ac89613b57e0ee2db3c";
/// A certificate that the operator installed is about to expire.
pub const CERTIFICATE_EXPIRING: &str = "24419b4599b64164a2009bd5c98ddd56";
/// A repository is missing or damaged, and cannot be repaired.
pub const REPOSITORY_UNREADABLE: &str = "7ca6e12a0458450f9b66159d8a070c14";
/// A server has lost acknowledged changes, or had changes that the log lacks.
pub const HISTORY_DIFFERS: &str = "0b9e54c1d7a3462f8e15c6a2f47d90b3";
/// A subcluster is in CONFLICT.
pub const CONFLICT: &str = "f991f75b8e0440b48b5edd37c0a55bdf";
/// A subcluster is no longer in CONFLICT.
pub const CONFLICT_RESOLVED: &str = "670fc24cf1454bf5a641c272531d011b";
/// A rollout was halted because the revision failed on some nodes.
pub const ROLLOUT_STOPPED: &str = "748765398d7d43b38f937f44456662c5";
/// The disk is full.
pub const DISK_FULL: &str = "3bcf86a839fc47e9af662a0cc41096a3";
/// A background task panicked or returned, so the server is exiting.
pub const TASK_FAILED: &str = "5c1f0e7ab39d4d2e8a64c07d91b3f2a6";
