//! The revisions of the live configuration by their numbers, for people who look at them. Everything here is bounded,
//! however large a repository is. Revision 0 is the one before the first, without files.

mod files;
mod history;
mod patch;
mod revision;
mod search;

pub use files::{BrowsedPath, MAX_TEXT};
pub(super) use patch::patch;
pub use revision::RevisionFacts;
pub use search::SearchHit;
