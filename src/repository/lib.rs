//! The repositories: one bare git repository for each subcluster, through libgit2. Everything here
//! blocks, so higher layers call it from blocking threads.
//!
//! Invariant: readers see an immutable snapshot and never wait for a writer, and a reference moves only if it still
//! has the expected value, after the objects that it needs have been published.
//!
//! A change takes three steps. A pushed pack is received in a *quarantine* ([`Quarantine`], in
//! `incoming`). The *push rules* check it there ([`judge`], in `push_rules`). *Apply* ([`Store::apply`], in
//! `changes`) publishes the pack and moves the references, after comparing their old values under
//! the lock that writes the new ones. Readers see a [`Snapshot`] (in `refs`), which is replaced as
//! a whole after each change; or before the change is on the disk ([`Store::publish_early`]), if a
//! replicated log has it.
//!
//! Fetches (`fetch`) are answered from *segments* (`segments`). These lie in `ecconfigd-cache` in
//! each repository, beside the file of revision numbers, and can be built again from the
//! repository. In the background (`subclusters::upkeep`), many packs are consolidated into few
//! (`objects::consolidate`). Damaged repositories are found and repaired in `repair`. What people look at is read in
//! `browse`, and commits that the server creates itself come from `prepare`.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod browse;
mod changes;
mod checks;
mod error;
mod fetch;
#[doc(hidden)]
pub mod fuzzing;
mod incoming;
mod objects;
pub mod prepare;
pub mod proposals;
mod push_rules;
mod refs;
pub mod repair;
mod segments;
mod settings;
mod spool;
mod subclusters;

pub use browse::{BrowsedPath, MAX_TEXT, RevisionFacts, SearchHit};
pub use changes::{Applied, server_author};
pub use checks::{
    Findings, MAX_EXAMINED_BYTES, MAX_FINDINGS, MAX_SITE_BYTES, WholeReport, check_made, check_new,
};
pub use ecconfigd_state::{
    Author, BOOT, Operation, Origin, Overrides, RefTransaction, RefUpdate, SubclusterChange,
};
pub use error::Error;
pub use fetch::FetchAnswer;
pub use incoming::{Inbox, InlinePack, PackLimits, Quarantine, ReceiveOptions};
pub use objects::{Blob, DirEntry, EntryKind, PathContent, ResolvedRevision, is_text};
pub use prepare::{ImportedHistory, NewFiles, PreparedChange, SavedFile, is_from_templates};
pub use proposals::Review;
pub use push_rules::{
    Judgement, OthersRevisions, Pusher, Verdict, is_ordinary_ref, judge, refuse_entry,
};
pub use refs::{Head, RUNNING, RefValue, Snapshot};
pub use repair::{
    FileKind, Ref, RepairedRefs, RepositoryFiles, RepositoryState, SuspectedDamage, file_kind,
    pack_ids,
};
pub use segments::{AnswerInProgress, PushedPack};
pub use settings::{active_settings, settings_on_disk};
pub use spool::{Spool, SpoolReader, SpoolWriter};
pub use subclusters::{DAYS_KEPT, Store, Subcluster, SubclusterName};

/// Permissions of the files that this server adds to a repository.
const FILE_MODE: u32 = 0o640;
