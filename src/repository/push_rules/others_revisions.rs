//! Revisions that name somebody else than the account that pushes them as their author: the author line
//! of a commit says whatever its client wants.

use std::collections::BTreeSet;

use ecconfigd_git::protocol::Id;
use git2::{Oid, Repository};

use crate::browse::authors::{author_name, is_of_account};
use crate::{Error, Subcluster};

/// Maximum number of revisions that are looked at in one push: the newest ones.
const MAX_REVISIONS: usize = 1_000;

/// The revisions of a push whose authors are not the account.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct OthersRevisions {
    /// Their commits, the newest first.
    pub commits: Vec<Id>,
    /// The names of their authors.
    pub authors: BTreeSet<String>,
}

impl OthersRevisions {
    /// Finds them among the revisions that the live configuration gets when it moves from `old` to `tip`.
    pub(super) fn find(
        repository: &Repository,
        subcluster: &Subcluster,
        account: &str,
        (old, tip): (Oid, Oid),
    ) -> Result<Self, Error> {
        let is_new = |id: &Oid| *id != old && subcluster.revision_number(*id).is_none();
        let mut found = Self::default();
        let mut next = Some(tip);
        for _ in 0..MAX_REVISIONS {
            let Some(id) = next.filter(is_new) else { break };
            let commit = repository.find_commit(id)?;
            let author = author_name(&commit);
            if !is_of_account(&author, account) {
                found.commits.push(id.into());
                found.authors.insert(author);
            }
            next = commit.parent_ids().next();
        }
        Ok(found)
    }
}
