//! Commands that change files or create revisions.

pub mod add;
pub mod commit;
pub mod copy_directory;
pub mod delete;
pub mod freeze;
pub mod mv_cp;
pub mod put;
pub mod resolve;
pub mod restore;
pub mod revert;
pub mod undo;
