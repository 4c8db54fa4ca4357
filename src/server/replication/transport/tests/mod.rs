//! Responses, snapshots and addresses that arrive late.

mod late_snapshot;
mod source_address;
mod timeouts;
