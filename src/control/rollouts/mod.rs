//! Revisions that go out to the nodes in waves: how the state of that changes, and who changes it. What it means is in
//! [`ecconfigd_fleet::rollout`].

mod driver;
mod orders;

use ecconfigd_api::RolloutStatus;
use ecconfigd_fleet::rollout::rollout_status;
use ecconfigd_repository::Snapshot;

pub(crate) use self::driver::drive;
pub use self::orders::give_order;
pub(crate) use self::orders::{hold_nodes, newest, skip_waves, unhold};

/// How far the newest revision of a snapshot is on its way to the nodes.
pub fn status(snapshot: &Snapshot) -> RolloutStatus {
    rollout_status(newest(snapshot), snapshot.overrides.rollouts.as_ref())
}
