//! Applies log entries on this member.
//!
//! [`StateMachine`] implements openraft's interface (`machine`): it applies entries in order, writes checkpoints, and
//! builds and installs snapshots. `ecconfigd_state` decides the outcome of a command, and `apply` and `packs` perform
//! its effects in the repositories. [`StateStore`] holds the state in memory and writes changed rows to the database.

pub(super) mod apply;
pub(super) mod machine;
mod member_directory;
mod packs;
pub(super) mod state;
mod state_store;

pub(super) use machine::{ApplyObstacle, StateMachine};
pub(super) use state::AppliedState;
pub(super) use state_store::StateStore;
