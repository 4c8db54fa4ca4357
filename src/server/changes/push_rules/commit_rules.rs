//! Collects the paths and revisions that [`ecconfigd_policy`] needs to authorize a change to the live configuration.

use std::collections::BTreeSet;

use ecconfigd_policy::{ConfigChange, NewSubcluster, PolicyRejection};
use ecconfigd_repository::{
    Error, PathBudget, SubclusterName, changed_between, changed_paths, new_objects,
};
use ecconfigd_settings::ActiveSettings;
use ecconfigd_state::Origin;
use git2::{Oid, Repository};

use crate::prepare::template_tree;
use crate::{ConfigStore, PreparedChange, active_settings};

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
    if !change.is_proposal {
        let appended = appended_revisions(repository, live, change.commit.into())?;
        if let Err(rejection) = change.authorize_revisions(appended) {
            return Ok(Some(rejection));
        }
    }

    // The net change hides a file that one commit changes and a later one restores.
    let paths = if change.authorizes_each_commit(active) {
        &touched_paths(repository, live, change.commit.into())?
    } else {
        paths
    };
    Ok(change.authorize(active, paths).err())
}

/// Returns the rejection if `account` may not create this subcluster. Blocks.
pub fn authorize_creation(
    store: &ConfigStore,
    name: &SubclusterName,
    account: &str,
    prepared: &PreparedChange,
) -> Result<Option<PolicyRejection>, Error> {
    let active = active_settings(store)?;
    let copied_from = match &prepared.change.origin {
        Some(Origin::Undeleted) => Some(name.as_str()),
        Some(Origin::CopiedFrom(original)) => Some(original.as_str()),
        _ => None,
    };
    let was_deleted = store.deleted.lock().iter().any(|deleted| deleted == name.as_str());
    let new = NewSubcluster { name: name.as_str(), account, copied_from, was_deleted };
    let paths = match prepared.change.boot().filter(|_| new.needs_paths(&active)) {
        Some(boot) => {
            let repository = new_objects::in_memory(prepared.quarantine.standalone_repository()?)?;
            changed_since_templates(&repository, name, boot.new.into())?
        }
        None => Vec::new(),
    };
    Ok(new.authorize(&active, &paths).err())
}

/// The files that differ from the templates in any revision up to `tip`.
fn changed_since_templates(
    repository: &Repository,
    name: &SubclusterName,
    tip: Oid,
) -> Result<Vec<String>, Error> {
    let mut paths = BTreeSet::new();
    let mut commit = repository.find_commit(tip)?;
    while commit.parent_count() > 0 {
        let parent = commit.parent(0)?;
        paths.extend(changed_between(repository, parent.id(), commit.id())?);
        commit = parent;
    }
    let templates = template_tree(repository, name)?;
    paths.extend(changed_paths(repository, Some(templates), Some(commit.tree_id()))?);
    Ok(paths.into_iter().collect())
}

/// The length of the first-parent path from `tip` to `live`, or `None` if there is no such path.
///
/// [`MAX_COMMITS`] does not apply, because a push may bring a long history. This reads each commit once and keeps none,
/// which is less than receiving the pack or numbering the revisions takes.
fn appended_revisions(
    repository: &Repository,
    live: Oid,
    tip: Oid,
) -> Result<Option<usize>, Error> {
    let mut commit = tip;
    let mut count = 0;
    while commit != live {
        count += 1;
        if commit.is_zero() {
            return Ok(None);
        }
        commit = repository.find_commit(commit)?.parent_ids().next().unwrap_or(Oid::ZERO_SHA1);
    }
    Ok(Some(count))
}

/// The files that any of the new commits changes.
fn touched_paths(repository: &Repository, live: Oid, tip: Oid) -> Result<Vec<String>, Error> {
    let mut paths = BTreeSet::new();
    let mut budget = PathBudget::default();
    for commit in new_commits(repository, live, tip)? {
        let mut parents: Vec<Oid> = repository.find_commit(commit)?.parent_ids().collect();
        if parents.is_empty() {
            parents.push(Oid::ZERO_SHA1);
        }
        for parent in parents {
            for path in changed_between(repository, parent, commit)? {
                if !paths.contains(&path) {
                    budget.charge(path.as_bytes())?;
                    paths.insert(path);
                }
            }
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
    if commits.len() > MAX_COMMITS {
        Err(Error::BadPack(format!("too many commits; push at most {MAX_COMMITS} at a time")))
    } else {
        Ok(commits)
    }
}
