//! A revision's metadata and diff.

use ecconfigd_git::diff::{Diff, PatchEntry};
use ecconfigd_git::protocol::Id;
use ecconfigd_git::revision_filter::{FilteredRevision, RevisionFilter};
use ecconfigd_momentum::masking::mask;
use git2::Oid;

use super::author_name;
use crate::objects::changed_paths::{changed_between, entries_between};
use crate::{Error, Subcluster};

/// Maximum length of a displayed commit message, in bytes.
const MAX_MESSAGE: usize = 8 << 10;
/// Maximum length of a displayed subject, in characters.
const MAX_SUBJECT: usize = 200;
/// Maximum length of an author's email address, in characters.
const MAX_EMAIL: usize = 254;

/// The commit metadata of a revision.
#[derive(Clone, Debug)]
pub struct RevisionInfo {
    /// The revision number.
    pub number: u64,
    /// The commit ID.
    pub commit: Id,
    /// The author's name.
    pub author: String,
    /// The author's email address, truncated.
    email: String,
    /// The commit time, as a Unix timestamp.
    pub time: i64,
    /// The commit message, truncated and masked.
    pub message: String,
}

impl RevisionInfo {
    /// The first line of the message, truncated.
    pub fn subject(&self) -> String {
        self.message.lines().next().unwrap_or_default().chars().take(MAX_SUBJECT).collect()
    }

    /// Whether a filter selects this revision. It sees the masked message, so it cannot be used to guess a password.
    pub fn matches(&self, filter: &RevisionFilter) -> bool {
        filter.matches(FilteredRevision {
            author: &self.author,
            email: &self.email,
            message: &self.message,
            time: self.time,
        })
    }
}

/// Reads a revision's metadata. Blocks.
///
/// # Errors
/// [`Error::NotFound`] if the revision does not exist.
pub fn revision_info(subcluster: &Subcluster, number: u64) -> Result<RevisionInfo, Error> {
    let id = commit_of(subcluster, number)?;
    subcluster.read(|repository| {
        let commit = repository.find_commit(id)?;
        let label = commit.header_field_bytes("encoding").ok();
        let encoding = label
            .and_then(|label| encoding_rs::Encoding::for_label(&label))
            .unwrap_or(encoding_rs::UTF_8);
        let bytes = commit.message_bytes();
        let (decoded, ..) = encoding.decode(&bytes[..bytes.len().min(MAX_MESSAGE)]);
        let message = mask(decoded.trim()).into_owned();
        let email = String::from_utf8_lossy(commit.author().email_bytes())
            .chars()
            .take(MAX_EMAIL)
            .collect();
        Ok(RevisionInfo {
            number,
            commit: id.into(),
            author: author_name(&commit),
            email,
            time: commit.time().seconds(),
            message,
        })
    })
}

/// The files that differ between two revisions. Blocks.
///
/// # Errors
/// Same as [`revision_info`].
pub fn changed_files(subcluster: &Subcluster, from: u64, to: u64) -> Result<Vec<String>, Error> {
    let from = commit_or_zero(subcluster, from)?;
    let to = commit_of(subcluster, to)?;
    subcluster.read(|repository| changed_between(repository, from, to))
}

/// Like [`changed_files`], with the exact paths, blobs and modes. Blocks.
///
/// # Errors
/// Same as [`revision_info`].
pub fn changed_entries(
    subcluster: &Subcluster,
    from: u64,
    to: u64,
) -> Result<Vec<PatchEntry>, Error> {
    let from = commit_or_zero(subcluster, from)?;
    let to = commit_of(subcluster, to)?;
    subcluster.read(|repository| entries_between(repository, from, to))
}

/// The masked diff of some of the [`changed_entries`]. Blocks.
pub fn diff(subcluster: &Subcluster, entries: &[PatchEntry]) -> Result<Diff, Error> {
    subcluster.read(|repository| Ok(Diff::of_entries(repository, "", entries)?))
}

/// The commit of a revision.
///
/// # Errors
/// [`Error::NotFound`] if the revision does not exist.
pub fn commit_of(subcluster: &Subcluster, number: u64) -> Result<Oid, Error> {
    subcluster.revision_commit(number).ok_or_else(|| {
        Error::NotFound(format!("subcluster {} has no revision {number}", subcluster.name()).into())
    })
}

fn commit_or_zero(subcluster: &Subcluster, number: u64) -> Result<Oid, Error> {
    if number == 0 { Ok(Oid::ZERO_SHA1) } else { commit_of(subcluster, number) }
}
