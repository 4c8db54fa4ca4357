//! Which objects of a client the repository has, for the negotiation of a fetch.

use std::collections::HashSet;

use ecconfigd_git::protocol::{Id, ObjectLookup};
use git2::{Odb, OdbLookupFlags, Oid, Repository};

/// Maximum number of commits that are read in one request to find out whether the negotiation can
/// end. Reaching it costs the client one more round.
const MAX_STEPS: usize = 100_000;

/// Looks up objects for a negotiation.
pub(super) struct Negotiator<'a> {
    repository: &'a Repository,
    odb: Odb<'a>,
    wants: &'a [Oid],
    steps: usize,
}

impl<'a> Negotiator<'a> {
    /// `wants` must be commits.
    pub(crate) fn new(repository: &'a Repository, wants: &'a [Oid]) -> Result<Self, git2::Error> {
        let odb = repository.odb()?;
        // Refreshing once is enough: without it, libgit2 would look for new packs for each object
        // that only the client has.
        odb.refresh()?;
        Ok(Self { repository, odb, wants, steps: MAX_STEPS })
    }

    fn reaches(&mut self, want: Oid, common: &HashSet<Oid>) -> Result<bool, git2::Error> {
        let mut walk = self.repository.revwalk()?;
        walk.push(want)?;
        for commit in walk {
            if self.steps == 0 {
                return Ok(false);
            }
            self.steps -= 1;
            if common.contains(&commit?) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

impl ObjectLookup for Negotiator<'_> {
    fn has(&mut self, id: Id) -> bool {
        self.odb.exists_ext(id.into(), OdbLookupFlags::NO_REFRESH)
    }

    fn is_enough(&mut self, common: &[Id]) -> bool {
        if common.is_empty() || self.steps == 0 {
            return false;
        }
        // Each object that only the client has makes this look at all common objects: without a
        // limit, a hostile request could take hours.
        self.steps = self.steps.saturating_sub(common.len());
        let common: HashSet<Oid> = common.iter().map(|&id| id.into()).collect();
        self.wants.iter().all(|&want| self.reaches(want, &common).unwrap_or(false))
    }
}
