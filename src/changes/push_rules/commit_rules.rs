//! Collects the paths and signatures that [`ecconfigd_policy`] needs to authorize a change to the live configuration.

use std::collections::BTreeSet;

use ecconfigd_git::commit_signature::{CommitSignature, signed_payload};
use ecconfigd_git::object_header::ObjectHeader;
use ecconfigd_git::protocol::Id;
use ecconfigd_policy::{ConfigChange, NewSubcluster, PolicyRejection};
use ecconfigd_repository::{
    Error, PathBudget, Quarantine, RemovedRepository, Subcluster, SubclusterName, changed_between,
    changed_paths, new_objects,
};
use ecconfigd_settings::ActiveSettings;
use ecconfigd_state::Origin;
use git2::{ObjectType, Oid, Repository};

use crate::prepare::template_tree;
use crate::{ConfigStore, PreparedChange, active_settings};

/// Maximum number of commits in a push when each commit is authorized individually.
const MAX_COMMITS: usize = 1_000;

/// Returns the rejection if the change is not authorized. `live` is the current revision, or zero, and `paths` is the
/// net change.
pub(super) fn check(
    store: &ConfigStore,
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
    let must_be_signed = match change.signed_commit(&active.settings) {
        Some(tip) => new_commits(repository, live, tip.into())?,
        None => Vec::new(),
    };
    let signatures = must_be_signed
        .into_iter()
        .map(|commit| (commit.into(), CommitSignature::of(repository, commit)));
    if let Err(rejection) = change.authorize(active, paths, signatures) {
        return Ok(Some(rejection));
    }

    // A signature names neither a subcluster nor a branch, so anyone who can fetch a signed commit
    // could replay it elsewhere.
    let is_reused =
        change.needs_new_signature(&active.settings) && is_reused(store, repository, change)?;
    Ok(is_reused.then_some(PolicyRejection::ReusedSignature { commit: change.commit }))
}

/// Whether the commit was signed for something else. A repeated push does not count.
fn is_reused(
    store: &ConfigStore,
    repository: &Repository,
    change: &ConfigChange<'_>,
) -> Result<bool, Error> {
    let own = store.get(change.subcluster)?;
    let is_head = own.snapshot().head.is_some_and(|head| head.commit == change.commit);
    if is_head || own.revision_of(change.commit).is_some() {
        return Ok(false);
    }
    Ok(SignedCommit::read(repository, change.commit)?.is_stored(store))
}

/// Whether any subcluster has this pushed commit, or another one with the same signed payload, even if its branch or
/// its subcluster has been deleted. Blocks.
pub fn is_signed_payload_stored(
    store: &ConfigStore,
    subcluster: &Subcluster,
    quarantine: Option<&Quarantine>,
    commit: Id,
) -> Result<bool, Error> {
    let signed =
        subcluster.read_with(quarantine, |repository| SignedCommit::read(repository, commit))?;
    Ok(signed.is_stored(store))
}

struct SignedCommit {
    id: Oid,
    tree: Oid,
    /// `None` if the commit turns out to have no signature.
    payload: Option<Vec<u8>>,
}

impl SignedCommit {
    fn read(repository: &Repository, commit: Id) -> Result<Self, Error> {
        let id = Oid::from(commit);
        let tree = repository.find_commit(id)?.tree_id();
        let payload = signed_payload(repository.odb()?.read(id)?.data());
        Ok(Self { id, tree, payload })
    }

    fn is_stored(&self, store: &ConfigStore) -> bool {
        // An unreadable subcluster must not block the commits to all others.
        let has_payload = |subcluster: &Subcluster| {
            subcluster.read(|repository| self.is_in(repository)).unwrap_or(false)
        };
        // Deleting an unprotected subcluster must not make its commits look new.
        let was_deleted = |removed: &RemovedRepository| {
            removed.open(store).is_ok_and(|subcluster| has_payload(&subcluster))
        };
        store.opened_subclusters().iter().any(|subcluster| has_payload(subcluster))
            || self.payload.is_some() && RemovedRepository::all(store.dir()).iter().any(was_deleted)
    }

    fn is_in(&self, repository: &Repository) -> Result<bool, Error> {
        let odb = repository.odb()?;
        if odb.exists(self.id) {
            return Ok(true);
        }
        // The payload names the tree, and most commits have a new one, which spares them the search.
        if self.payload.is_none() || !odb.exists(self.tree) {
            return Ok(false);
        }
        // A walk from the references would miss the commits of deleted branches.
        let mut objects = Vec::new();
        odb.foreach(|id| {
            objects.push(*id);
            true
        })?;
        for id in objects {
            let (_, kind) = odb.header(id)?;
            if kind == ObjectType::Commit && signed_payload(odb.read(id)?.data()) == self.payload {
                return Ok(true);
            }
        }
        Ok(false)
    }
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
