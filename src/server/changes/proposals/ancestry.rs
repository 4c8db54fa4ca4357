//! Finds what a pushed proposal has in common with the changes that are waiting. This is stored with it, because those
//! may be gone before it is committed.

use std::collections::BTreeSet;

use ecconfigd_git::protocol::Id;
use ecconfigd_repository::{Error, Quarantine, Subcluster};
use ecconfigd_state::{Contribution, Predecessor, State, WaitingChange};
use git2::{ErrorCode, Oid, Repository};

use super::review::pending_commits;

/// The waiting changes among the ancestors of a commit.
#[derive(Debug, Default)]
pub struct ProposalAncestry {
    /// Who has pushed those of its commits that are not live yet.
    pub contributions: BTreeSet<Contribution>,
    /// The nearest ancestor that is a scheduled change.
    pub predecessor: Option<Predecessor>,
}

impl ProposalAncestry {
    /// Examines the commit that `account` is pushing to a proposal. Blocks.
    pub fn of(
        state: &State,
        subcluster: &Subcluster,
        quarantine: Option<&Quarantine>,
        account: &str,
        tip: Id,
    ) -> Result<Self, Error> {
        let name = subcluster.name().as_str();
        let mut waiting = state.changes.with_part_in(name);
        waiting.retain(|record| record.is_open());
        if waiting.is_empty() {
            return Ok(Self::default());
        }
        let head = subcluster.snapshot().head.map_or(Id::ZERO, |head| head.commit);
        subcluster.read_with(quarantine, |repository| {
            let pending = pending_commits(repository, tip.into(), &[head.into()])?;
            let mut contributions = BTreeSet::new();
            let pushes =
                waiting.iter().flat_map(|record| record.pushes.union(&record.contributions));
            // The pushing account becomes an author anyway.
            for push in pushes.filter(|push| push.subcluster == name && push.account != account) {
                let shared = shared_commits(repository, push.commit, tip)?;
                for commit in shared.into_iter().filter(|commit| pending.contains(commit)) {
                    contributions.insert(Contribution { commit: commit.into(), ..push.clone() });
                }
            }
            let mut ancestors = pending.iter().filter(|commit| Id::from(**commit) != tip);
            let predecessor = ancestors.find_map(|commit| scheduled_at(&waiting, name, *commit));
            Ok(Self { contributions, predecessor })
        })
    }
}

fn shared_commits(repository: &Repository, first: Id, second: Id) -> Result<Vec<Oid>, Error> {
    // After a forced push, `git gc` may have removed the earlier tip.
    if !repository.odb()?.exists(first.into()) {
        return Ok(Vec::new());
    }
    match repository.merge_bases(first.into(), second.into()) {
        Err(error) if error.code() == ErrorCode::NotFound => Ok(Vec::new()),
        shared => Ok(shared?.to_vec()),
    }
}

/// The scheduled change that ends with this commit.
fn scheduled_at(waiting: &[&WaitingChange], subcluster: &str, commit: Oid) -> Option<Predecessor> {
    let commit = Id::from(commit);
    let ends_here = |record: &&&WaitingChange| {
        record.conditions.at.is_some()
            && record.change.part(subcluster).is_some_and(|part| part.commit == commit)
    };
    let record = waiting.iter().filter(ends_here).min_by_key(|record| record.conditions.at)?;
    Some(Predecessor {
        subcluster: subcluster.to_owned(),
        name: record.name.clone(),
        version: record.version,
        commit,
        is_deployed: false,
    })
}
