//! Delayed responses and snapshots.

mod late_answers;
mod late_snapshot;
