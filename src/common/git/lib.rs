//! git's wire protocol, pack format, reference updates, diffs and merges, and libgit2's global options.
//!
//! Invariant: this crate knows nothing about servers or working copies. Without the `libgit2` feature, it does no I/O
//! and does not link libgit2, so that the pure crates can use [`protocol::Id`].

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod diff;
pub mod file_history;
#[cfg(feature = "libgit2")]
pub mod first_revision;
#[cfg(feature = "libgit2")]
pub mod libgit2;
#[cfg(feature = "libgit2")]
pub mod lines;
#[cfg(feature = "libgit2")]
pub mod merge;
#[cfg(feature = "libgit2")]
pub mod object_header;
#[cfg(feature = "libgit2")]
pub mod pack_format;
#[cfg(feature = "libgit2")]
pub mod pack_intake;
pub mod protocol;
pub mod refs;
pub mod revision_filter;
#[cfg(feature = "libgit2")]
pub mod tree_files;
