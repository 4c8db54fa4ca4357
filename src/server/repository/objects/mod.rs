//! Object access: files at a revision, tree and history walks, and the packs that store the objects.
//!
//! Small packs are combined in the background (`repack`).

pub(crate) mod changed_paths;
pub(super) mod large;
pub(super) mod pack_list;
pub(super) mod pack_reuse;
pub(super) mod reachable;
pub(super) mod repack;
mod revision_files;
pub mod tree_walk;

pub use revision_files::{Blob, DirEntry, EntryKind, PathContent, ResolvedRevision, is_text};
