//! Commands that change files or create revisions.

pub mod add;
pub mod commit;
pub mod copy_directory;
pub mod delete;
mod later_global;
pub mod mv_cp;
pub mod put;
mod replace_stopped;
pub mod resolve;
pub mod restore;
pub mod revert;
pub mod rollback;
pub mod saved_proposals;
