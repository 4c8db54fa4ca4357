//! What the entries of the log do on this member: they change repositories and the replicated state.
//!
//! [`StateMachine`] is what openraft calls (`machine`). It applies entries (`apply`, `pack_fetch`) in the
//! order of the log, and makes and installs snapshots (`snapshot`).
//! [`AppliedState`] is the state that is the same at every member:
//! tables in memory (`table`), each with a table in the log's database to which [`StateStore`] writes the
//! rows that an entry changes.

pub(super) mod apply;
mod checkpoint;
pub(super) mod machine;
mod member_directory;
pub(super) mod node_keys;
pub(super) mod outbox;
mod pack_batch;
pub(super) mod pack_fetch;
pub(super) mod pushers;
pub(crate) mod snapshot;
pub(super) mod state;
pub(super) mod state_store;
mod table;

pub(super) use machine::StateMachine;
pub(super) use state::AppliedState;
pub(super) use state_store::StateStore;
pub(super) use table::StateTable;
