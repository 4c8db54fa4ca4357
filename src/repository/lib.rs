//! One bare git repository per subcluster, accessed through libgit2. All functions block, so higher layers call them
//! from blocking threads.
//!
//! Invariant: readers see an immutable snapshot and never wait for a writer, and a ref is updated only if it still has
//! the expected value, after the objects reachable from it have been published.
//!
//! A change takes three steps:
//!
//! 1. The pushed pack is received into a [`Quarantine`] (`incoming`).
//! 2. [`validate_push`] checks it against the push rules (`push_rules`).
//! 3. [`Store::apply`] locks the refs, compares their old values, publishes the pack and updates the refs (`updates`).
//!
//! Readers see a [`Snapshot`] (`refs`), which is replaced atomically after each change.
//!
//! Fetches (`fetch`) are served from *segments* (`segments`). Segments and the revision index are stored in each
//! repository's `ecconfigd-cache` directory and can be rebuilt at any time. Background maintenance
//! (`subclusters::maintenance`) repacks the repository (`objects::repack`). `repair` detects and repairs corruption,
//! `browse` reads history and files for display, and `prepare` builds the commits that the server creates itself.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod browse;
mod checks;
mod error;
mod fetch;
#[doc(hidden)]
pub mod fuzzing;
mod incoming;
mod objects;
mod overrides;
pub mod prepare;
pub mod proposals;
mod push_rules;
mod refs;
pub mod repair;
pub mod secrets;
mod segments;
mod settings;
mod spool;
mod store;
mod subclusters;
mod updates;

pub use browse::{BrowsedPath, MAX_TEXT, RevisionInfo, SearchHit};
pub use checks::{
    ClusterFacts, Findings, InspectionRequest, MAX_ANALYSIS_BYTES, MAX_FINDINGS, MAX_SITE_BYTES,
    SubclusterReport, check_applied, check_new, check_proposal, compare_proposal,
    compare_revisions, known_nodes, preview_commit, scope_names, summarize_proposal,
    summarize_revisions,
};
pub use ecconfigd_git::refs::{Author, BOOT, RefUpdate};
pub use error::Error;
pub use fetch::FetchResponse;
pub use incoming::{Inbox, InlinePack, PackLimits, Quarantine, ReceiveOptions};
pub use objects::{Blob, DirEntry, EntryKind, PathContent, ResolvedRevision, is_text};
pub use overrides::{SnapshotOverrides, stored_overrides};
pub use prepare::{ImportedHistory, NewFiles, PreparedChange, SavedFile, is_from_templates};
pub use push_rules::{
    JointHalf, OtherAuthorRevisions, PushValidation, Pusher, Verdict, authorize_creation,
    entry_rejection_reason, is_ordinary_ref, is_signed_payload_stored, validate_joint_push,
    validate_push,
};
pub use refs::{Head, RUNNING, RefValue, Snapshot};
pub use repair::{
    FileKind, Ref, RepairedRefs, RepositoryFiles, RepositoryState, SuspectedCorruption, file_kind,
    pack_ids,
};
pub use segments::{PackInProgress, PushedPack};
pub use settings::{active_settings, rules_changed_since, settings_on_disk};
pub use spool::{Spool, SpoolReader, SpoolWriter};
pub use store::ConfigStore;
pub use subclusters::{RETENTION_DAYS, SnapshotHold, Store, Subcluster, SubclusterName};
pub use updates::overrides::{ParseOverrides, StoredOverrides};
pub use updates::{Applied, server_author};

/// Permissions of the files that this server adds to a repository.
const FILE_MODE: u32 = 0o640;
