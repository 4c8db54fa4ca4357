//! One bare git repository per subcluster, accessed through libgit2. All functions block, so higher layers call them
//! from blocking threads.
//!
//! Invariant: readers see an immutable snapshot and never wait for a writer, and a ref is updated only if it still has
//! the expected value, after the objects reachable from it have been published.
//!
//! A change takes three steps:
//!
//! 1. The pushed pack is received into a [`Quarantine`] (`incoming`).
//! 2. `ecconfigd_changes` checks it. This crate only stores.
//! 3. [`Store::update_refs`] locks the refs, compares their old values, publishes the pack and updates the refs
//!    (`updates`).
//!
//! Readers see a [`Snapshot`] (`refs`), which is replaced atomically after each change.
//!
//! Fetches (`fetch`) are served from *segments* (`segments`). Segments and the revision index are stored in each
//! repository's `ecconfigd-cache` directory and can be rebuilt at any time. Background maintenance
//! (`subclusters::maintenance`) repacks the repository (`objects::repack`). `repair` detects and repairs corruption,
//! and `browse` reads history and files for display.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod browse;
mod error;
mod fetch;
#[doc(hidden)]
pub mod fuzzing;
mod incoming;
mod objects;
mod refs;
pub mod repair;
mod segments;
mod spool;
mod subclusters;
mod updates;

pub use browse::{BrowsedPath, MAX_TEXT, RevisionInfo};
pub use ecconfigd_git::refs::{Author, BOOT, RefUpdate};
pub use error::Error;
pub use fetch::FetchResponse;
pub use incoming::quarantine::add_objects;
pub use incoming::{Inbox, InlinePack, PackLimits, Quarantine, ReceiveOptions, new_objects};
pub use objects::changed_paths::{
    PathBudget, changed_between, changed_entries, changed_paths, entries_between,
};
pub use objects::large::LargeObjectGuard;
pub use objects::{Blob, DirEntry, EntryKind, PathContent, ResolvedRevision, is_text, tree_walk};
pub use refs::snapshot::ref_on_disk;
pub use refs::{Head, RUNNING, RefValue, Snapshot, ref_names};
pub use repair::{
    FileKind, Ref, RepairedRefs, RepositoryFiles, RepositoryState, SuspectedCorruption, file_kind,
    pack_ids,
};
pub use segments::{PackInProgress, PushedPack};
pub use spool::{Spool, SpoolReader, SpoolWriter};
pub use subclusters::{RemovedRepository, SnapshotHold, Store, Subcluster, SubclusterName};
pub use updates::{Applied, server_author, signature};

/// Permissions of the files that this server adds to a repository.
const FILE_MODE: u32 = 0o640;
