//! What a proposal changes, for those who are to approve it.

use git2::{DiffFormat, DiffOptions, ErrorCode, Oid, Repository};

use super::ChangeProposal;
use crate::repository::objects::authors::author_name;
use crate::repository::policy::changed_between;
use crate::repository::{Error, Snapshot, Subcluster};

/// Maximum number of bytes of a patch, and of a file whose lines are compared.
const MAX_PATCH: usize = 1 << 20;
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
pub(in crate::repository) fn base_of(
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

impl Subcluster {
    /// What a proposal changes in the live configuration of this snapshot. Blocks.
    ///
    /// # Errors
    /// If the repository cannot be read.
    pub fn review(&self, snapshot: &Snapshot, proposal: &ChangeProposal) -> Result<Review, Error> {
        self.read(|repository| {
            let commit = repository.find_commit(proposal.commit.into())?;
            let base = base_of(self, repository, snapshot, commit.id())?;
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
        &self,
        snapshot: &Snapshot,
        proposal: &ChangeProposal,
    ) -> Result<(String, bool), Error> {
        self.read(|repository| {
            let tree = |commit: Oid| repository.find_commit(commit)?.tree();
            let base = base_of(self, repository, snapshot, proposal.commit.into())?;
            let before = (!base.is_zero()).then(|| tree(base)).transpose()?;
            let after = tree(proposal.commit.into())?;
            let mut options = DiffOptions::new();
            options.max_size(MAX_PATCH as i64);
            let diff =
                repository.diff_tree_to_tree(before.as_ref(), Some(&after), Some(&mut options))?;
            let (mut patch, mut is_whole) = (String::new(), true);
            let printed = diff.print(DiffFormat::Patch, |_, _, line| {
                patch.extend(Some(line.origin()).filter(|sign| "+- ".contains(*sign)));
                patch.push_str(&String::from_utf8_lossy(line.content()));
                is_whole &= line.origin() != 'B';
                patch.len() <= MAX_PATCH
            });
            match patch.len() > MAX_PATCH {
                true => Ok((patch, false)),
                false => Ok(printed.map(|()| (patch, is_whole))?),
            }
        })
    }
}
