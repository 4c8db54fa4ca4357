//! Delayed responses and snapshots.

mod late_snapshot;
mod timeouts;
