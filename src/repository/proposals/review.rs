//! What a proposal changes, for those who are to approve it.

use ecconfigd_policy::approval::ChangeProposal;
use git2::{ErrorCode, Oid, Repository};

use crate::browse;
use crate::browse::authors::author_name;
use crate::push_rules::changed_between;
use crate::{Error, Snapshot, Subcluster};

/// Maximum number of characters of a message that are shown.
const MAX_MESSAGE: usize = 1_000;

/// What a proposal is about.
pub struct Review {
    /// The author that its newest commit names.
    pub author: String,
    /// The beginning of the message of that commit.
    pub message: String,
    /// The files that it changes.
    pub paths: Vec<String>,
}

/// The revision from which a proposal has branched off; zero if there is none. A commit that has only been merged does
/// not count: nobody has approved its files, and they would be missing from what is shown.
pub(crate) fn base_of(
    subcluster: &Subcluster,
    repository: &Repository,
    snapshot: &Snapshot,
    commit: Oid,
) -> Result<Oid, Error> {
    let Some(head) = snapshot.head else { return Ok(Oid::ZERO_SHA1) };
    match repository.merge_base(head.commit.into(), commit) {
        Err(error) if error.code() == ErrorCode::NotFound => Ok(Oid::ZERO_SHA1),
        base => Ok(Some(base?)
            .filter(|base| subcluster.revision_number(*base).is_some())
            .unwrap_or(Oid::ZERO_SHA1)),
    }
}

/// What a proposal changes in the live configuration of this snapshot. Blocks.
///
/// # Errors
/// If the repository cannot be read.
pub fn review(
    subcluster: &Subcluster,
    snapshot: &Snapshot,
    proposal: &ChangeProposal,
) -> Result<Review, Error> {
    subcluster.read(|repository| {
        let commit = repository.find_commit(proposal.commit.into())?;
        let base = base_of(subcluster, repository, snapshot, commit.id())?;
        let message = String::from_utf8_lossy(commit.message_bytes());
        Ok(Review {
            author: author_name(&commit),
            message: message.trim().chars().take(MAX_MESSAGE).collect(),
            paths: changed_between(repository, base, commit.id())?,
        })
    })
}

/// The same line by line, and whether that is all of it: nobody must approve what was left out unawares. Blocks.
///
/// # Errors
/// If the repository cannot be read.
pub fn patch(
    subcluster: &Subcluster,
    snapshot: &Snapshot,
    proposal: &ChangeProposal,
) -> Result<(String, bool), Error> {
    let commit = proposal.commit.into();
    subcluster.read(|repository| {
        browse::patch(repository, base_of(subcluster, repository, snapshot, commit)?, commit)
    })
}
