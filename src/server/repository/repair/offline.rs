//! Repairs a corrupt repository while it is offline, given its correct state. Corrupt files are moved aside, objects
//! come from the log or from another member, and the refs and overrides are rewritten.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, BufRead};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ecconfigd_base::files::{sync_dir, sync_tree};
use ecconfigd_git::libgit2;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::is_subversion_repository;
use ecconfigd_state::Overrides;
use git2::Repository;

use super::{check, corruption, pack_indexes, restore};
use crate::refs::ref_names;
use crate::refs::snapshot::ref_on_disk;
use crate::subclusters::create::create_files;
use crate::subclusters::store::Slot;
use crate::updates::overrides;
use crate::{Error, Quarantine, Ref, Store, SubclusterName};

/// The refs that a repair corrected.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct RepairedRefs {
    /// Refs whose objects were missing.
    pub lost: Vec<String>,
    /// Refs that had been updated manually.
    pub manual: Vec<String>,
}

/// Whether a repository is intact and has exactly these refs and overrides. Reads all of it and changes nothing.
pub fn is_intact(
    store: &Store,
    name: &str,
    refs: &[Ref],
    overrides: &Overrides,
) -> Result<bool, Error> {
    let path = path_of(store, name)?;
    Ok(missing_files(&path).is_empty()
        && corruption::files(&path)?.is_empty()
        && refs_on_disk(&Repository::open_bare(&path)?, &[])? == refs
        && overrides::read(&path)? == *overrides
        && corruption::objects(&path)?.is_empty()
        && find_missing_history(store, name, refs)?.is_none())
}

/// Stops serving a repository until [`bring_online`].
///
/// # Errors
/// If the name is invalid.
pub fn take_offline(store: &Store, name: &str) -> Result<(), Error> {
    let known = store.last_opened(name);
    let name = SubclusterName::parse(name)?;
    store.slots_mut().insert(name, Slot::Offline(known));
    Ok(())
}

/// Stops listing a subcluster whose directory does not exist, and returns whether it has.
pub fn forget_if_absent(store: &Store, name: &str) -> Result<bool, Error> {
    let is_absent = !path_of(store, name)?.try_exists()?;
    if is_absent {
        store.slots_mut().remove(name);
    }
    Ok(is_absent)
}

/// Moves corrupt files aside and recreates missing ones, or the entire repository if necessary. Returns the names of
/// the affected files.
///
/// `is_replaceable` says whether a pack or another file in `objects` has a copy elsewhere. One that has none stays,
/// because most of its objects may still be readable.
pub fn isolate_corrupt_files(
    store: &Store,
    name: &str,
    is_replaceable: impl Fn(&Path) -> bool,
) -> Result<Vec<String>, Error> {
    let path = path_of(store, name)?;
    if is_subversion_repository(&path) {
        return Err(Error::Subversion);
    }
    // Nothing is created in vain, because it would be in the way when somebody puts the directory back.
    let objects = path.join("objects");
    if !objects.try_exists()? && !is_replaceable(&objects) {
        return Err(Error::Corrupt(format!("{} is missing or empty", path.display())));
    }
    let mut corrupt = match fs::symlink_metadata(&path) {
        // A dangling symlink may point to an unmounted disk.
        Ok(_) if !path.is_dir() => {
            return Err(io::Error::from(io::ErrorKind::NotADirectory).into());
        }
        Ok(_) => Vec::new(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            fs::create_dir_all(&path)?;
            vec!["the entire repository".to_owned()]
        }
        Err(error) => return Err(error.into()),
    };
    let isolated = isolate_in(name, &path, is_replaceable);
    // All of libgit2's handles share an open pack by its path, so one old handle would hide its replacement from the
    // new ones. Even an attempt that failed may have replaced some files.
    let is_unchanged = corrupt.is_empty() && isolated.as_ref().is_ok_and(Vec::is_empty);
    if !is_unchanged && let Some(known) = store.last_opened(name) {
        known.invalidate_handles();
    }
    corrupt.extend(isolated?);
    Ok(corrupt)
}

/// Does the work of [`isolate_corrupt_files`] in a directory that exists.
fn isolate_in(
    name: &str,
    path: &Path,
    is_replaceable: impl Fn(&Path) -> bool,
) -> Result<Vec<String>, Error> {
    // First, or an intact pack would be moved aside with its index, although it may be the only copy.
    let mut corrupt = pack_indexes::rebuild_corrupt(name, path)?;
    let mut found = corruption::files(path)?;
    found.extend(corruption::objects(path)?.into_iter().filter(|file| is_replaceable(file)));
    corrupt.extend(corruption::move_all_aside(path, &found)?);
    corrupt.extend(create_missing_files(path)?);
    Ok(corrupt)
}

/// The packs and other files in `objects` that are corrupt. Reads all of them.
pub fn find_corrupt_objects(store: &Store, name: &str) -> Result<Vec<PathBuf>, Error> {
    Ok(corruption::objects(&path_of(store, name)?)?)
}

/// Adds the packs that the repository lacks. Each comes with the values that its log entry gives to refs.
pub fn import_logged_packs(
    store: &Store,
    name: &str,
    packs: &[(Quarantine, Vec<Id>)],
) -> Result<(), Error> {
    let path = path_of(store, name)?;
    let repository = Repository::open_bare(&path)?;
    let odb = repository.odb()?;
    let lacks = |tips: &[Id]| tips.iter().any(|tip| !odb.exists((*tip).into()));
    // Decided first, because each lookup that fails rereads the list of packs.
    let missing = Vec::from_iter(packs.iter().filter(|(_, tips)| lacks(tips)));
    missing.iter().try_for_each(|(pack, _)| pack.publish(&path.join("objects")))
}

/// Walks the entire history of these refs and describes the first missing object, if any.
pub fn find_missing_history(
    store: &Store,
    name: &str,
    refs: &[Ref],
) -> Result<Option<String>, Error> {
    let ids = refs.iter().map(|(name, id)| (name.clone(), (*id).into()));
    let repository = Repository::open_bare(path_of(store, name)?)?;
    Ok(check::history_of(&repository, ids).err().map(|error| error.to_string()))
}

/// Imports a pack into a repository that is offline.
pub fn import_pack_offline(store: &Store, name: &str, pack: impl BufRead) -> Result<(), Error> {
    let quarantine = Quarantine::receive_standalone(store.dir(), pack)?;
    quarantine.publish(&path_of(store, name)?.join("objects"))
}

/// Sets exactly these refs and overrides, and resumes serving the repository. All objects must be present.
///
/// # Errors
/// If a ref cannot be written, or the repository is unreadable afterwards.
pub fn bring_online(
    store: &Store,
    name: &str,
    refs: &[Ref],
    overrides: &Overrides,
) -> Result<RepairedRefs, Error> {
    let name = SubclusterName::parse(name)?;
    let path = store.path(&name);
    let known = store.last_opened(name.as_str());
    let repaired = {
        // A write that began before the repair may still be running. `reread` below takes this lock again.
        let _writer = known.as_ref().map(|known| known.writer());
        overrides::write(&path, overrides)?;
        set_refs(&libgit2::open(&path)?, refs)?
    };
    let subcluster = match known {
        Some(known) => known.reread().map(|()| known)?,
        None => Arc::new(store.open_subcluster(&name)?),
    };
    store.slots_mut().insert(name, Slot::Open(subcluster));
    Ok(repaired)
}

pub(super) fn path_of(store: &Store, name: &str) -> Result<PathBuf, Error> {
    let name = SubclusterName::parse(name)?;
    Ok(store.path(&name))
}

/// Which of the files and directories that git needs to open a repository are missing.
fn missing_files(path: &Path) -> Vec<String> {
    let needed = ["HEAD", "config", "objects", "objects/pack", "refs", "refs/heads", "refs/tags"];
    let missing = needed.iter().filter(|name| !path.join(name).exists());
    missing.map(|name| (*name).to_owned()).collect()
}

/// Creates missing files and directories durably, and returns their names.
fn create_missing_files(path: &Path) -> Result<Vec<String>, Error> {
    let missing = missing_files(path);
    if !missing.is_empty() {
        for dir in ["objects/pack", "objects/info", "refs/heads", "refs/tags"] {
            fs::create_dir_all(path.join(dir))?;
        }
        create_files(path, &path.file_name().unwrap_or_default().to_string_lossy())?;
        sync_tree(path)?;
        sync_dir(path.parent().expect("a repository has a parent directory"))?;
    }
    Ok(missing)
}

/// The on-disk values of all branches and tags and of the refs in `names`, sorted by name.
pub(super) fn refs_on_disk(repository: &Repository, names: &[Ref]) -> Result<Vec<Ref>, Error> {
    let mut names: BTreeSet<String> = names.iter().map(|(name, _)| name.clone()).collect();
    for reference in repository.references()? {
        let reference = reference?;
        let name = reference.name().unwrap_or_default();
        if ref_names::is_allowed(name) {
            names.insert(name.to_owned());
        }
    }
    let value = |name: String| {
        let value = ref_on_disk(repository, &name)?;
        Ok((name, value))
    };
    names.into_iter().map(value).collect()
}

fn set_refs(repository: &Repository, refs: &[Ref]) -> Result<RepairedRefs, Error> {
    let odb = repository.odb()?;
    let updates = restore::differences(&refs_on_disk(repository, refs)?, refs);
    let mut repaired = RepairedRefs::default();
    for update in &updates {
        if update.old.is_zero() || !odb.exists(update.old.into()) {
            repaired.lost.push(update.name.clone());
        } else {
            repaired.manual.push(update.name.clone());
        }
    }
    restore::write_updates(repository, &updates)?;
    Ok(repaired)
}
