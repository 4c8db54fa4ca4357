//! Finds revisions whose author is not the pushing account. Clients can put any name in a commit's author line.

use std::collections::BTreeSet;

use ecconfigd_git::protocol::Id;
use git2::{Oid, Repository};

use crate::browse::authors::{author_name, matches_account};
use crate::{Error, Subcluster};

/// Only this many of the newest revisions in a push are inspected.
const MAX_REVISIONS: usize = 1_000;

/// The revisions in a push whose author is not the pushing account.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct OtherAuthorRevisions {
    /// Their commits, newest first.
    pub commits: Vec<Id>,
    /// The names of their authors.
    pub authors: BTreeSet<String>,
}

impl OtherAuthorRevisions {
    /// Searches the revisions that an update of `boot` from `old` to `tip` adds.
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
            if !matches_account(&author, account) {
                found.commits.push(id.into());
                found.authors.insert(author);
            }
            next = commit.parent_ids().next();
        }
        Ok(found)
    }
}
