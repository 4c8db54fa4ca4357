//! Backups: all of a server's data in one tar archive, which administrators can also extract manually.
//!
//! `ecconfigd/…` in the archive mirrors `/var/ecconfigd`: usable repositories, the audit log, the keys, and the
//! replicated state, but not its log. The first file, `ecconfigd-backup/format.json`, identifies the
//! format version. The last, `ecconfigd-backup/manifest.json`, holds each file's checksum and each subcluster's state.
//! An archive without a manifest is incomplete.
//!
//! The server keeps changing its files, so the references come from one [`Cut`](ecconfigd_replication::Cut) of its
//! state, and `repository` adds packs until every reachable object is archived.
//!
//! Invariant: an archive is untrusted input (`reader`, `file_rules`). Only allowlisted files are extracted, and nothing
//! is moved into place until the entire archive has been verified.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod check;
mod checksum;
mod create;
mod error;
mod file_rules;
mod format_14;
mod manifest;
mod reader;
mod replace;
mod repository;
mod restore;
mod writer;

pub use check::{CheckReport, check_archive, check_directory, damaged_files};
pub use create::{create, find_losses};
pub use error::Error;
pub use manifest::SubclusterSummary;
pub use replace::PreviousBackup;
pub use restore::{RestoreMode, complete_restore, restore};
