//! What happened to a file, written as the letter that people know from Subversion.

use std::fmt;

/// The status of a file. Its text is one letter, for the beginning of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileStatus {
    /// New, and known to git.
    Added,
    /// Deleted, and scheduled for deletion by the next commit.
    Deleted,
    /// Replaced by the new revision.
    Updated,
    /// Merged from local changes and the new revision.
    Merged,
    /// Changed locally.
    Modified,
    /// Changed locally and in the new revision, so that a person has to decide.
    Conflict,
    /// Not known to git.
    Unknown,
    /// Known to git and gone from the disk.
    Missing,
    /// Not known to git, and left out of all lists of changes.
    Ignored,
}

impl FileStatus {
    /// The status as programs read it.
    pub fn word(self) -> &'static str {
        match self {
            Self::Added => "added",
            Self::Deleted => "deleted",
            Self::Updated => "updated",
            Self::Merged => "merged",
            Self::Modified => "modified",
            Self::Conflict => "conflict",
            Self::Unknown => "unknown",
            Self::Missing => "missing",
            Self::Ignored => "ignored",
        }
    }
}

impl fmt::Display for FileStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Added => "A",
            Self::Deleted => "D",
            Self::Updated => "U",
            Self::Merged => "G",
            Self::Modified => "M",
            Self::Conflict => "C",
            Self::Unknown => "?",
            Self::Missing => "!",
            Self::Ignored => "I",
        })
    }
}
