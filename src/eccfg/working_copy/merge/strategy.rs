//! What to do where local and new changes overlap.

/// How overlapping changes are settled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MergeStrategy {
    /// Refuse the update and change nothing.
    Refuse,
    /// Keep the local side.
    Mine,
    /// Take the new side.
    Theirs,
    /// Write both sides into the file, with conflict markers.
    Manual,
}
