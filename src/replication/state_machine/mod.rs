//! What the entries of the log do on this member.
//!
//! [`StateMachine`] is what openraft calls (`machine`): it applies entries in the order of the log, makes checkpoints,
//! and builds and installs snapshots. `ecconfigd_state` decides what comes of a command; `apply` and `packs` carry
//! out its effects in the repositories. [`StateStore`] keeps the state in memory, and writes the rows that entries
//! change to the log's database.

pub(super) mod apply;
pub(super) mod machine;
mod member_directory;
mod packs;
pub(super) mod state;
mod state_store;

pub(super) use machine::StateMachine;
pub(super) use state::AppliedState;
pub(super) use state_store::StateStore;
