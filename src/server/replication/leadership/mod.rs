//! Which member leads. openraft elects a leader, and silences one that has no quorum. `successor` decides whether
//! another voter is better suited, `transfer` hands over to it, and `channel` carries requests to the leader.

pub(super) mod channel;
mod successor;
pub(super) mod transfer;

use std::sync::atomic::AtomicBool;

use tokio::sync::Mutex;

/// This member's state as a leader or potential leader.
#[derive(Default)]
pub(super) struct Leadership {
    /// Held to change the membership or the admissions, because each change is decided by reading both.
    pub membership_gate: Mutex<()>,
    pub is_witness: bool,
    pub is_read_replica: bool,
    pub is_stopping: AtomicBool,
}
