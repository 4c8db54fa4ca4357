//! How a pack enters a repository, on the server and on a node.
//!
//! A pack is received in an incoming directory below `objects`, where neither git nor libgit2 looks
//! for objects ([`create_incoming_dir`]). When its content and that of its index are on the disk
//! ([`ContentSync`]), both files are published: they get their names in `objects/pack`
//! ([`PackFiles`]). What a killed process left on the way is removed later ([`remove_abandoned`]).

mod content_sync;
mod incoming_dir;
mod pack_files;

pub use content_sync::ContentSync;
pub use incoming_dir::{INCOMING_PREFIX, create_incoming_dir, remove_abandoned};
pub use pack_files::{PackFiles, publish_from_memory};
