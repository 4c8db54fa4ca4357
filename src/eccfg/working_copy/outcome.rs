//! The result of an update, for the person who asked for it.

use super::{FileStatus, MergeConflict};
use crate::Error;

/// How an update ended.
#[derive(Debug)]
pub enum UpdateOutcome {
    /// Local and new changes overlap, and nothing was changed.
    Refused(Vec<MergeConflict>),
    /// The new tree was judged, and not accepted. The old one is in its place.
    Rejected {
        /// What the judge has said: [`Error::Check`] or [`Error::Unconfirmed`].
        why: Error,
        /// The files in which edits were set aside that were made meanwhile and could not be merged.
        set_aside: Vec<Vec<u8>>,
    },
    /// The files were updated.
    Updated(UpdatedFiles),
}

/// What an update changed in the tree.
#[derive(Debug, Default)]
pub struct UpdatedFiles {
    /// The changed files, as paths of the whole tree, and what happened to each.
    pub files: Vec<(FileStatus, Vec<u8>)>,
    /// Conflicts that a person has to resolve.
    pub conflicts: Vec<MergeConflict>,
    /// The files in which concurrent edits were set aside, because they could not be merged.
    pub set_aside: Vec<Vec<u8>>,
    /// Whether the whole tree was exchanged, and not one file in it.
    pub is_new_tree: bool,
}
