//! Syncs a repository to the state of another member.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::sync::Arc;

use ecconfigd_git::protocol::Id;
use ecconfigd_state::Overrides;

use crate::refs::snapshot::ref_on_disk;
use crate::updates::write_refs;
use crate::{
    Error, Quarantine, ReceiveOptions, RefUpdate, Store, Subcluster, SubclusterName, add_objects,
    new_objects, server_author,
};

/// A full ref name and its value.
pub type Ref = (String, Id);

/// Returns the haves and wants for fetching `refs`. Creates an empty subcluster if it does not exist.
pub fn haves_and_missing(
    store: &Store,
    name: &str,
    refs: &[Ref],
) -> Result<(Vec<Id>, Vec<Id>), Error> {
    let subcluster = get_or_create(store, name)?;
    let haves = subcluster.snapshot().refs().iter().map(|reference| reference.target).collect();
    let missing = subcluster.read(|repository| {
        let odb = repository.odb()?;
        odb.refresh()?;
        let is_missing = |id: &Id| !odb.exists((*id).into());
        Ok(refs.iter().map(|(_, id)| *id).filter(is_missing).collect())
    })?;
    Ok((haves, missing))
}

/// Whether the repository has all objects that these updates point to.
pub fn has_objects_for(store: &Store, name: &str, updates: &[RefUpdate]) -> Result<bool, Error> {
    let subcluster = match store.get(name) {
        Err(Error::NoSubcluster(_)) => return Ok(false),
        found => found?,
    };
    subcluster.read(|repository| {
        let odb = repository.odb()?;
        odb.refresh()?;
        let mut ids = updates.iter().map(|update| update.new).filter(|id| !id.is_zero());
        Ok(ids.all(|id| odb.exists(id.into())))
    })
}

/// Imports objects that are not yet reachable from any ref.
pub fn import_pack(store: &Store, name: &str, pack: impl BufRead) -> Result<(), Error> {
    let subcluster = store.get(name)?;
    let quarantine = Quarantine::receive(&subcluster, pack, &ReceiveOptions::HISTORY)?;
    quarantine.publish(&subcluster.objects())
}

/// Replaces all of a subcluster's refs and overrides.
pub fn restore(
    store: &Store,
    name: &str,
    refs: &[Ref],
    overrides: &Overrides,
) -> Result<(), Error> {
    let subcluster = &*get_or_create(store, name)?;
    {
        let _writer = subcluster.writer();
        subcluster.read(|repository| {
            let updates = differences(&published_refs_on_disk(subcluster, repository)?, refs);
            write_updates(repository, &updates)
        })?;
    }
    subcluster.writer().change_overrides(|_| overrides.clone())?;
    subcluster.reread()
}

/// Removes a repository like [`Store::remove`], and creates another with only these refs and the objects they reach.
///
/// # Errors
/// If the objects cannot be copied. The old repository is still removed, so that damage in it cannot fail a retry.
pub fn replace(
    store: &Store,
    name: &str,
    refs: &[Ref],
    overrides: &Overrides,
    spool_dir: &Path,
) -> Result<(), Error> {
    let objects = copy_objects(store, name, refs, spool_dir);
    store.remove(name)?;
    let updates = differences(&[], refs);
    match store.create(name, &updates, overrides, &server_author(), Some(&objects?)) {
        // A mount point cannot be removed, which has been logged.
        Ok(_) | Err(Error::Exists(_)) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Copies the objects that `refs` reach, even if the repository is offline.
fn copy_objects(
    store: &Store,
    name: &str,
    refs: &[Ref],
    spool_dir: &Path,
) -> Result<Quarantine, Error> {
    // Keeps a repack from removing packs meanwhile.
    let _lease = store.last_opened(name).map(|subcluster| subcluster.handles.lease());
    let odb = git2::Odb::new()?;
    add_objects(&odb, &store.path(&SubclusterName::parse(name)?).join("objects"))?;
    let tips: Vec<git2::Oid> = refs.iter().map(|(_, id)| (*id).into()).collect();
    let pack = new_objects::build_pack(&git2::Repository::from_odb(odb)?, &tips, &[], spool_dir)?;
    Quarantine::receive_standalone(store.dir(), BufReader::new(pack.reader()))
}

fn get_or_create(store: &Store, name: &str) -> Result<Arc<Subcluster>, Error> {
    match store.get(name) {
        Err(Error::NoSubcluster(_)) => {}
        found => return found,
    }
    store.create(name, &[], &Overrides::default(), &server_author(), None)?;
    store.get(name)
}

fn published_refs_on_disk(
    subcluster: &Subcluster,
    repository: &git2::Repository,
) -> Result<Vec<Ref>, Error> {
    let names = subcluster
        .snapshot()
        .refs()
        .iter()
        .map(|reference| reference.name.clone())
        .collect::<Vec<_>>();
    let value = |name: String| Ok((name.clone(), ref_on_disk(repository, &name)?));
    names.into_iter().map(value).collect()
}

/// The updates that turn `current` into `target`, sorted by name.
pub(super) fn differences(current: &[Ref], target: &[Ref]) -> Vec<RefUpdate> {
    let value = |refs: &[Ref], name: &str| {
        refs.iter().find(|(other, _)| other == name).map_or(Id::ZERO, |(_, id)| *id)
    };
    let names = current.iter().chain(target).map(|(name, _)| name);
    let names: BTreeSet<&String> = names.collect();
    let update = |name: &String| RefUpdate {
        name: name.clone(),
        old: value(current, name),
        new: value(target, name),
    };
    names.into_iter().map(update).filter(|update| update.old != update.new).collect()
}

/// Writes the updates of a repair. Deletions get their own transaction and go first, because libgit2 cannot lock `a`
/// while `a/b` exists, or vice versa.
pub(super) fn write_updates(
    repository: &git2::Repository,
    updates: &[RefUpdate],
) -> Result<(), Error> {
    let (deletions, others): (Vec<_>, Vec<_>) =
        updates.iter().cloned().partition(|update| update.new.is_zero());
    for batch in [deletions, others] {
        let transaction = write_refs::lock_and_compare(repository, &batch)?;
        write_refs::commit_refs(repository, transaction, &batch, &server_author())?;
        write_refs::sync_deletions(repository, &batch)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::repair::{bring_online, take_offline};

    /// Repairs a repository repeatedly, so that a ref replaces a directory and then a directory replaces a ref.
    fn replace_conflicting_refs(repair: fn(&Store, &[Ref])) {
        let dir = tempfile::tempdir().unwrap();
        let repository = git2::Repository::init_bare(dir.path().join("west")).unwrap();
        let tree = repository.treebuilder(None).unwrap().write().unwrap();
        let tree = repository.find_tree(tree).unwrap();
        let ident = git2::Signature::now("admin", "admin@example.com").unwrap();
        let commit: Id = repository.commit(None, &ident, &ident, "", &tree, &[]).unwrap().into();
        let store = Store::open(dir.path().to_owned()).unwrap();
        for name in ["refs/heads/a/b", "refs/heads/a", "refs/heads/a/b"] {
            let refs = [(name.to_owned(), commit)];
            repair(&store, &refs);
            let snapshot = store.get("west").unwrap().snapshot();
            let published = snapshot.refs().iter().map(|value| (value.name.clone(), value.target));
            assert_eq!(Vec::from_iter(published), refs);
        }
    }

    #[test]
    fn restore_handles_directory_file_conflicts() {
        replace_conflicting_refs(|store, refs| {
            restore(store, "west", refs, &Overrides::default()).unwrap();
        });
    }

    #[test]
    fn offline_repair_handles_directory_file_conflicts() {
        replace_conflicting_refs(|store, refs| {
            take_offline(store, "west").unwrap();
            bring_online(store, "west", refs, &Overrides::default()).unwrap();
        });
    }
}
