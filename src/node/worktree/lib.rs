//! A node's working copy: a tree of configuration files, and the two git repositories next to it that hold their
//! history.
//!
//! | module | what it does |
//! |---|---|
//! | `scan` | finds local changes, which [`ecconfigd_git::merge`] merges with a new revision |
//! | `swap` | builds the new tree or file next to the old one, validates it, and swaps the two in one system call |
//! | `recover` | finishes or undoes an interrupted swap from its intent record, and carries concurrent edits over |
//! | `generation` | git's worktree metadata, which is swapped together with the tree |
//! | `plain_index` | edits the index quickly when one file changes |
//! | `edit` | changes individual files and the index on behalf of commands |
//! | `secrets` | keeps the plaintexts of secrets next to their `.age` files, and private keys private |
//! | `snapshots` | keeps complete copies of trees, and swaps one in without needing disk space |
//! | `reserved_file` | replaces a small file on a full disk |
//! | `proposed` | takes proposed changes out of the tree |
//! | `first_contact` | checks out into a directory that has files, and recognizes the packaged templates |
//! | `takeover` | converts a Subversion working copy |
//!
//! Invariant: even after a crash at any step, no local edit is lost, and a node's readers see either the old revision or
//! the new one in full. Every change requires the [`WorkingCopyLock`]. Nothing here prints or uses the network.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod checkout;
mod disk;
mod edit;
mod error;
mod first_contact;
mod generation;
mod paths;
mod plain_index;
mod proposed;
mod recover;
mod reserved_file;
mod scan;
mod secrets;
mod snapshots;
mod swap;
mod takeover;
#[cfg(test)]
mod tests;
mod working_copy;

use ecconfigd_git::{merge, tree_files};

pub use self::checkout::{BOOT, Checkout, GLOBAL, UPSTREAM, first_parents, revisions};
pub use self::edit::{FileEdits, TreeEditor, store_file, with_edits};
pub use self::error::Error;
pub use self::first_contact::FoundFiles;
pub use self::merge::{ConflictSide, MergeConflict, MergeStrategy};
pub use self::paths::{WorkingCopyLock, WorkingCopyPaths};
pub use self::recover::replaced::keep_replaced_tree;
pub use self::reserved_file::ReservedFile;
pub use self::scan::changes::{FileStatus, LocalChange, TreeScan};
pub use self::secrets::cache::SecretCache;
pub use self::secrets::{LocalSecret, PlaintextState, TreeSecrets, UncachedSecret};
pub use self::snapshots::{
    EditIds, RestoreOutcome, SavedEdits, Snapshots, TreeId, committed_files_id, edit_ids,
};
pub use self::swap::exchange::{ExchangeSupport, test_exchange};
pub use self::swap::plan::UpdatePlan;
pub use self::swap::{
    TreeRejection, TreeValidator, UpdateOutcome, UpdatedFiles, Updater, Validators,
};
pub use self::takeover::convert::take_over;
pub use self::takeover::{SVN, SvnCheckout, TakeoverError};
pub use self::tree_files::{
    FILE, FileVersion, LINK, TreeFiles, blocking_file, difference, parent_directories, read_tree,
    write_tree,
};
pub use self::working_copy::WorkingCopy;
