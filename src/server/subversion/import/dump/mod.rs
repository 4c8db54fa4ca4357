//! Subversion's dump format, versions 2 and 3, as described in `notes/dump-load-format.txt` in Subversion's sources.

pub(super) mod properties;
mod reader;
pub(super) mod svndiff;

pub(super) use reader::{DumpReader, Headers, NodeRecord, NodeText, SvnRevision};

/// Maximum size of an imported file, in bytes.
pub(super) const MAX_TEXT: usize = ecconfigd_git::libgit2::MAX_OBJECT;
