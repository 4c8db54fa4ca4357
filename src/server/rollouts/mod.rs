//! Revisions that go out to the nodes in waves: how the state of that changes, and who changes it. What it means is in
//! [`ecconfigd_fleet::rollout`].

mod driver;
mod journal;
mod orders;
mod progress;
mod watched;

pub(super) use self::driver::drive;
pub(super) use self::orders::{hold_nodes, propose, skip_waves, unhold};
