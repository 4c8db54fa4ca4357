//! The objects of a repository: files at a revision, walks through directories and histories, and
//! the packs that hold the objects.
//!
//! Many small packs are consolidated into few in the background (`consolidate`).

pub(super) mod consolidate;
pub(super) mod pack_list;
pub(super) mod pack_reuse;
pub(super) mod reachable;
mod revision_files;
pub(super) mod tree_walk;

pub use revision_files::{Blob, DirEntry, EntryKind, PathContent, ResolvedRevision, is_text};
