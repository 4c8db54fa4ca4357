//! Finds revisions whose author is not the pushing account. Clients can put any name in a commit's author line.

use std::collections::BTreeSet;

use ecconfigd_git::protocol::Id;
use ecconfigd_policy::ChangeSource;
use ecconfigd_policy::access::Actor;
use ecconfigd_repository::browse::{author_name, matches_account};
use ecconfigd_repository::{Error, Subcluster};
use git2::{Oid, Repository};

use crate::Pusher;

/// Maximum number of revisions inspected per push, starting with the newest.
const MAX_REVISIONS: usize = 1_000;

/// The revisions in a push whose author is not the pushing account.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct OtherAuthorRevisions {
    /// The commit IDs, newest first. A push with an API token lists all its revisions, so that each names the token,
    /// and so does an approved change.
    pub commits: Vec<Id>,
    /// The author names.
    pub authors: BTreeSet<String>,
}

impl OtherAuthorRevisions {
    /// Searches the revisions added by updating `boot` from `old` to `tip`.
    pub(super) fn find(
        repository: &Repository,
        subcluster: &Subcluster,
        pusher: Pusher<'_>,
        old: Oid,
        tip: Oid,
    ) -> Result<Self, Error> {
        let is_new = |id: &Oid| *id != old && subcluster.revision_number(*id).is_none();
        let is_approved = match pusher.source {
            ChangeSource::Approved(proposal) => !proposal.approved_by.is_empty(),
            _ => false,
        };
        let lists_all = is_approved || matches!(pusher.actor, Actor::ApiToken { .. });

        let mut found = Self::default();
        let mut next = Some(tip);
        for _ in 0..MAX_REVISIONS {
            let Some(id) = next.filter(is_new) else { break };
            let commit = repository.find_commit(id)?;
            let author = author_name(&commit);
            let is_other = !matches_account(&author, pusher.account);
            if is_other || lists_all {
                found.commits.push(id.into());
            }
            if is_other {
                found.authors.insert(author);
            }
            next = commit.parent_ids().next();
        }
        Ok(found)
    }
}
