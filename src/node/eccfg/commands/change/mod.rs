//! Commands that change files or create revisions.

pub mod add;
mod choose;
pub mod commit;
pub mod copy_directory;
pub mod delete;
pub mod freeze;
mod lost;
pub mod mv_cp;
mod private_keys;
pub mod put;
pub mod resolve;
pub mod restore;
pub mod revert;
pub mod undo;
