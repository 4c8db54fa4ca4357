//! Revisions that go out to the nodes in waves: how the state of that changes, and who changes it. What it means is in
//! [`ecconfigd_fleet::rollout`].

mod driver;
mod journal;
mod orders;
mod progress;
mod status;
mod watched;

pub(crate) use self::driver::drive;
pub use self::orders::{give_order, present_revision, unhold};
pub(crate) use self::orders::{hold_nodes, skip_waves};
pub use self::status::RolloutStatus;
