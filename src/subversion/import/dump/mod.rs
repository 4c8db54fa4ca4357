//! Subversion's dump format, versions 2 and 3, as `notes/dump-load-format.txt` in its sources describes it.

mod headers;
pub(super) mod properties;
mod reader;
pub(super) mod svndiff;

pub(super) use headers::Headers;
pub(super) use reader::{DumpReader, NodeRecord, NodeText, SvnRevision};

/// Maximum size of a file that is kept, in bytes.
pub(super) const MAX_TEXT: usize = ecconfigd_git::libgit2::MAX_OBJECT;
