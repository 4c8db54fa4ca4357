//! The revisions of the live configuration by their numbers, for people who look at them. Everything here is bounded,
//! however large a repository is. Revision 0 is the one before the first, without files.

mod patch;
mod revision;

pub(super) use patch::patch;
pub use revision::RevisionFacts;
