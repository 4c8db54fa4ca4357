//! Backups: all of a server's data in one tar archive, which administrators can also extract manually.
//!
//! `ecconfigd/…` in the archive mirrors `/var/ecconfigd`: usable repositories, accounts, key, certificate and the
//! cluster's member list, but not the replicated log. The first file, `ecconfigd-backup/format.json`, identifies the
//! format version. The last, `ecconfigd-backup/manifest.json`, holds each file's checksum and each subcluster's state.
//! An archive without a manifest is incomplete.
//!
//! The server may change its files during a backup, so `create` reads the references first, and then adds packs until
//! every reachable object is archived.
//!
//! Invariant: an archive is untrusted input (`reader`, `file_rules`). Only allowlisted files are extracted, and nothing
//! is moved into place until the entire archive has been verified.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod check;
mod checksum;
mod create;
mod error;
mod file_rules;
mod manifest;
mod reader;
mod restore;
mod writer;

pub use check::{CheckReport, check_archive, check_directory};
pub use create::create;
pub use error::Error;
pub use manifest::SubclusterSummary;
pub use restore::{RestoreMode, complete_restore, restore};
