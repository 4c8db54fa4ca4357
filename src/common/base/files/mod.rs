//! File system helpers: atomic and durable writes, file ownership, and mounts.

mod atomic;
mod file_stamp;
mod mounts;
mod owner;
mod path_control;
mod replacement;
mod sync;

pub use atomic::{AtomicFile, replace, replace_private};
pub use file_stamp::FileStamp;
pub use mounts::{
    Unavailable, check_available, check_movable, check_visible, mount_id, mount_points_below,
};
pub use owner::{
    ActingAsOwner, Owner, OwnerError, act_as_owner, act_as_owner_of, become_user,
    become_user_by_name, become_user_with_second, swap_users,
};
pub use path_control::{first_non_root_ancestor, is_controlled_by_root};
pub use replacement::on_replacement;
pub use sync::{remove_durably, rename_aside, sync_dir, sync_tree};

/// Turns the "not found" error of a file operation into `None`.
pub fn if_present<T>(result: std::io::Result<T>) -> std::io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}
