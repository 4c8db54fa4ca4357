//! Validates a proposal for its reviewers. Its approval validates it again, and only that decides.

use ecconfigd_policy::access::Actor;
use ecconfigd_repository::Error;
use git2::Repository;

use super::effective::MAX_WAIT;
use super::{ClusterFacts, Findings, LiveChange, OtherHalf};
use crate::proposals::Review;
use crate::{ConfigStore, active_settings};

/// The problems that a proposal introduces, under the current settings. `actor` receives them. Blocks.
pub fn check_proposal(
    store: &ConfigStore,
    cluster: &dyn ClusterFacts,
    review: &Review,
    actor: Actor<'_>,
) -> Result<Findings, Error> {
    let active = active_settings(store)?;
    let Some(_guard) = store.checks.summary_lock.try_lock_for(MAX_WAIT) else {
        return Ok(Findings::warning("the files were not validated because the server is busy"));
    };

    let repositories =
        review.halves.iter().map(|half| Repository::open_bare(half.subcluster.path()));
    let repositories = repositories.collect::<Result<Vec<_>, _>>()?;
    let mut halves = Vec::new();
    for (half, repository) in review.halves.iter().zip(&repositories) {
        let subcluster = &*half.subcluster;
        let new = half.proposal.commit;
        let old = half.base.into();
        halves.push(OtherHalf { subcluster, repository, old, new });
    }

    let mut findings = Findings::default();
    for (index, &OtherHalf { subcluster, repository, old, new }) in halves.iter().enumerate() {
        let settings = &active.settings;
        let other_half = halves.get(1 - index).copied();
        let change = LiveChange {
            store,
            settings,
            subcluster,
            repository,
            old,
            new,
            other_half,
            is_scheduled: review.record.conditions.at.is_some(),
            actor,
            cluster: Some(cluster),
        };
        findings.add(change.findings()?);
    }
    Ok(findings)
}
