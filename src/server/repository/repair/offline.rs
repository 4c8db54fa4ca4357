//! Repairs a corrupt repository while it is offline, given its correct state. Corrupt files are moved aside, objects
//! are fetched from another member, and the refs and overrides are rewritten.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, BufRead};
use std::path::Path;
use std::sync::Arc;

use ecconfigd_base::files::{sync_dir, sync_tree};
use ecconfigd_git::libgit2;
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
    store.slots_mut().insert(name, Slot::Repairing(known));
    Ok(())
}

/// Moves corrupt files aside and recreates missing ones, or the entire repository if necessary. Returns the names of
/// the affected files.
pub fn isolate_corrupt_files(store: &Store, name: &str) -> Result<Vec<String>, Error> {
    let path = path_of(store, name)?;
    let mut corrupt = match fs::symlink_metadata(&path) {
        // A dangling symlink may point to an unmounted disk.
        Ok(_) if !path.is_dir() => {
            return Err(io::Error::from(io::ErrorKind::NotADirectory).into());
        }
        Ok(_) => Vec::new(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            fs::create_dir(&path)?;
            vec!["the entire repository".to_owned()]
        }
        Err(error) => return Err(error.into()),
    };
    // First, or an intact pack would be moved aside with its index, although it may be the only copy.
    let rebuilt = pack_indexes::rebuild_corrupt(name, &path);
    // Even a rebuild that failed may have replaced some of the indexes.
    let is_unchanged = corrupt.is_empty() && rebuilt.as_ref().is_ok_and(Vec::is_empty);
    if !is_unchanged && let Some(known) = store.last_opened(name) {
        known.invalidate_handles();
    }
    corrupt.extend(rebuilt?);
    let found = [corruption::files(&path)?, corruption::objects(&path)?].concat();
    corrupt.extend(corruption::move_all_aside(&path, &found)?);
    corrupt.extend(create_missing_files(&path)?);
    Ok(corrupt)
}

/// Whether a repair has moved objects aside that have not been restored yet.
pub fn is_unfinished(store: &Store, name: &str) -> Result<bool, Error> {
    let path = path_of(store, name)?;
    Ok(path.is_dir() && corruption::unfinished_marker(&path).try_exists()?)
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
    let mut repaired = {
        // A write that began before the repair may still be running. `reread` below takes this lock again.
        let _writer = known.as_ref().map(|known| known.writer());
        overrides::write(&path, overrides)?;
        set_refs(&libgit2::open(&path)?, refs)?
    };
    corruption::mark_repair_finished(&path);
    if let Some(known) = &known {
        // These refs were reset at startup because their objects were missing.
        let restored_refs = known.take_restored_refs();
        repaired.lost.extend(repaired.manual.extract_if(.., |name| restored_refs.contains(name)));
    }
    let subcluster = match known {
        Some(known) => known.reread().map(|()| known)?,
        None => Arc::new(store.open_subcluster(&name)?),
    };
    store.slots_mut().insert(name, Slot::Open(subcluster));
    Ok(repaired)
}

fn path_of(store: &Store, name: &str) -> Result<std::path::PathBuf, Error> {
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
fn refs_on_disk(repository: &Repository, names: &[Ref]) -> Result<Vec<Ref>, Error> {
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
