//! Backups: everything that a server has in one tar archive, which administrators can also extract
//! by hand.
//!
//! `ecconfigd/…` in the archive has the files of `/var/ecconfigd`: real repositories, accounts, key
//! and certificate, and the list of members of a cluster, but not its replicated log. The first
//! file is `ecconfigd-backup/format.json`, which tells whether this program can read the rest. The
//! last one is `ecconfigd-backup/manifest.json`, with the checksum of each file and the state of
//! each subcluster. An archive without it is incomplete.
//!
//! An archive is created while a server may be changing the files (`create`): first the references
//! are read, then the packs, until the archive has all objects that the references reach.
//!
//! Invariant: an archive is hostile input (`reader`, `file_rules`). No file is extracted that
//! a backup cannot contain, and nothing is put in place before the whole archive has been checked.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod check;
mod checksum;
mod create;
mod error;
mod file_rules;
mod incremental;
mod manifest;
mod reader;
mod restore;
mod writer;

pub use check::{CheckReport, check_archive, check_directory};
pub use create::create;
pub use error::Error;
pub use manifest::SubclusterSummary;
pub use restore::{RestoreMode, complete_restore, restore};
