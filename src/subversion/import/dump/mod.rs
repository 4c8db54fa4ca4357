//! Subversion's dump format, versions 2 and 3, as `notes/dump-load-format.txt` in its sources describes it.

pub(super) mod properties;
mod reader;
pub(super) mod svndiff;

pub(super) use reader::{DumpReader, Headers, NodeRecord, NodeText, SvnRevision};

/// Maximum size of an imported file, in bytes.
pub(super) const MAX_TEXT: usize = ecconfigd_git::libgit2::MAX_OBJECT;
