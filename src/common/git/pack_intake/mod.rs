//! Pack ingestion, shared by the server and the nodes.
//!
//! A pack is received into an incoming directory under `objects`, which git and libgit2 ignore
//! ([`create_incoming_dir`]). Once the pack and its index are synced ([`ContentSync`]), both are published by moving
//! them to `objects/pack` ([`PackFiles`]). Leftovers from a crash are removed later ([`remove_abandoned`]).

mod content_sync;
mod incoming_dir;
mod pack_files;

pub use content_sync::ContentSync;
pub use incoming_dir::{INCOMING_PREFIX, create_incoming_dir, remove_abandoned};
pub use pack_files::{PackFiles, publish_from_memory};
