//! Looks up a client's haves during fetch negotiation.

use std::collections::HashSet;

use ecconfigd_git::protocol::{Id, ObjectLookup};
use git2::{Odb, OdbLookupFlags, Oid, Repository};

/// Maximum number of commits read per request to decide whether the server is ready to send a pack. Hitting the limit
/// costs the client another negotiation round.
const MAX_STEPS: usize = 100_000;

pub(super) struct Negotiator<'a> {
    repository: &'a Repository,
    odb: Odb<'a>,
    wants: &'a [Oid],
    steps: usize,
    lookup: OdbLookupFlags,
}

impl<'a> Negotiator<'a> {
    /// `wants` must be commits.
    pub(crate) fn new(repository: &'a Repository, wants: &'a [Oid]) -> Result<Self, git2::Error> {
        let odb = repository.odb()?;
        Ok(Self { repository, odb, wants, steps: MAX_STEPS, lookup: OdbLookupFlags::empty() })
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
        let exists = self.odb.exists_ext(id.into(), self.lookup);
        if !exists {
            // libgit2 has just rescanned the packs, and would do so again for every `have` that the server lacks.
            self.lookup = OdbLookupFlags::NO_REFRESH;
        }
        exists
    }

    fn is_ready(&mut self, common: &[Id]) -> bool {
        if common.is_empty() || self.steps == 0 {
            return false;
        }
        // Each unknown `have` scans all common objects, so without a limit a hostile request could take hours.
        self.steps = self.steps.saturating_sub(common.len());
        let common: HashSet<Oid> = common.iter().map(|&id| id.into()).collect();
        self.wants.iter().all(|&want| self.reaches(want, &common).unwrap_or(false))
    }
}
