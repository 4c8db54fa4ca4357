//! One failure of each kind, and the way out of it.

mod failover;
mod restore;
mod revert;
