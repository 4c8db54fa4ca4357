//! Collects the paths and signatures that [`ecconfigd_policy`] needs to authorize a change to the live configuration.

use std::collections::BTreeSet;

use ecconfigd_git::commit_signature::CommitSignature;
use ecconfigd_policy::{ConfigChange, PolicyRejection};
use ecconfigd_settings::ActiveSettings;
use git2::{Oid, Repository};

use super::changed_between;
use crate::Error;

/// Maximum number of commits in a push when each commit is authorized individually.
const MAX_COMMITS: usize = 1_000;

/// Returns the rejection if the change is not authorized. `live` is the current revision, or zero, and `paths` is the
/// net change.
pub(super) fn check(
    repository: &Repository,
    active: &ActiveSettings,
    change: &ConfigChange<'_>,
    live: Oid,
    paths: &[String],
) -> Result<Option<PolicyRejection>, Error> {
    let paths = match change.authorizes_each_commit(active) {
        true => &touched_paths(repository, live, change.commit.into())?,
        false => paths,
    };
    let signed =
        change.signed_commit(&active.settings).map(|tip| new_commits(repository, live, tip.into()));
    let signed = signed.transpose()?.into_iter().flatten();
    let signatures = signed.map(|commit| (commit.into(), CommitSignature::of(repository, commit)));
    Ok(change.authorize(active, paths, signatures).err())
}

/// The files that any of the new commits changes.
fn touched_paths(repository: &Repository, live: Oid, tip: Oid) -> Result<Vec<String>, Error> {
    let mut paths = BTreeSet::new();
    for commit in new_commits(repository, live, tip)? {
        let parents: Vec<Oid> = repository.find_commit(commit)?.parent_ids().collect();
        for parent in if parents.is_empty() { vec![Oid::ZERO_SHA1] } else { parents } {
            paths.extend(changed_between(repository, parent, commit)?);
        }
    }
    Ok(paths.into_iter().collect())
}

fn new_commits(repository: &Repository, live: Oid, tip: Oid) -> Result<Vec<Oid>, Error> {
    let mut walk = repository.revwalk()?;
    walk.push(tip)?;
    if !live.is_zero() {
        walk.hide(live)?;
    }
    let commits: Vec<Oid> = walk.take(MAX_COMMITS + 1).collect::<Result<_, _>>()?;
    match commits.len() > MAX_COMMITS {
        true => {
            Err(Error::BadPack(format!("too many commits; push at most {MAX_COMMITS} at a time")))
        }
        false => Ok(commits),
    }
}
