//! Reads revisions of the live configuration by number, for display. Every operation is bounded, regardless of the
//! repository's size. Revision 0 is the empty state before the first revision.

pub(crate) mod authors;
mod files;
mod history;
mod pattern;
mod revision;
mod search;

pub use authors::{author_name, author_of, logged_pushers, matches_account};
pub use ecconfigd_git::lines::MAX_TEXT;
pub use files::{BrowsedPath, content};
pub use history::{TIME_LIMIT, blame, history};
pub use pattern::{PatternOptions, SearchPattern, SearchPatternError};
pub use revision::{RevisionInfo, changed_entries, changed_files, commit_of, diff, revision_info};
pub use search::{FileSearch, SearchHit, SearchLimit, SearchMode};
