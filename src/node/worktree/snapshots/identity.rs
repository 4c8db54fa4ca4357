//! IDs for the committed files and for the local edits, by which a node recognizes a tree before it builds one.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;

use ecconfigd_base::secret_path;
use ecconfigd_git::protocol::Id;
use ecconfigd_settings::SETTINGS_FILE;
use git2::{ObjectType, Oid};
use sha1::{Digest, Sha1};

use super::contents::salt;
use crate::{Checkout, Error, FileStatus, LocalChange, SecretCache, WorkingCopy, disk};

/// Identifies the uncommitted changes of a working copy, apart from those to the settings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EditIds {
    /// Covers all of them. `None` if there are none.
    pub all: Option<Id>,
    /// Covers those to tracked files.
    pub tracked: Option<Id>,
}

/// Identifies what a mail server reads in `commits`, one for each checkout. The settings do not count, and a secret
/// counts with its plaintext if that is cached. IDs of different working copies are unrelated.
pub fn committed_files_id(working_copy: &WorkingCopy, commits: &[Oid]) -> Result<Id, Error> {
    let mut hash = Sha1::new_with_prefix(salt(&working_copy.paths)?);
    for (checkout, &commit) in working_copy.checkouts.iter().zip(commits) {
        let substitutes = substitutes(working_copy, checkout, commit)?;
        hash.update(directory_id(checkout, checkout.tree(commit)?, b"", &substitutes)?);
    }
    Ok(finish(hash))
}

/// The files that do not count with their blob, by path in the checkout: the ID that counts instead, or `None`.
type Substitutes = BTreeMap<Vec<u8>, Option<Oid>>;

fn substitutes(
    working_copy: &WorkingCopy,
    checkout: &Checkout,
    commit: Oid,
) -> Result<Substitutes, Error> {
    let mut substitutes = Substitutes::new();
    if let Some(settings) = SETTINGS_FILE.strip_prefix(checkout.prefix) {
        substitutes.insert(settings.into(), None);
    }
    if !SecretCache::of(&working_copy.paths).exists() {
        return Ok(substitutes);
    }
    for (path, version) in checkout.files(Some(commit))? {
        if secret_path::decrypted(&path).is_some()
            && let Some(plaintext) = working_copy.secrets().cached(version.id)?
        {
            substitutes.insert(path, Some(Oid::hash_object(ObjectType::Blob, &plaintext)?));
        }
    }
    Ok(substitutes)
}

/// Identifies the directory `prefix`, which is empty or ends with a slash. Without substitutes below it, that is its
/// `tree`, so most of a large commit is never read.
fn directory_id(
    checkout: &Checkout,
    tree: Oid,
    prefix: &[u8],
    substitutes: &Substitutes,
) -> Result<Oid, Error> {
    let first = substitutes.range(prefix.to_vec()..).next();
    if first.is_none_or(|(path, _)| !path.starts_with(prefix)) {
        return Ok(tree);
    }
    let mut hash = Sha1::new();
    for entry in &checkout.repository.find_tree(tree)? {
        let path = [prefix, entry.name_bytes()].concat();
        let id = match substitutes.get(&path) {
            _ if entry.kind() == Some(ObjectType::Tree) => {
                directory_id(checkout, entry.id(), &[&path[..], b"/"].concat(), substitutes)?
            }
            Some(Some(substitute)) => *substitute,
            Some(None) => continue,
            None => entry.id(),
        };
        hash.update(&path);
        hash.update([0]);
        hash.update(entry.filemode().to_be_bytes());
        hash.update(id);
    }
    Ok(finish(hash).into())
}

/// An untracked file counts with its size and time, because it may be large or unreadable.
pub fn edit_ids(working_copy: &WorkingCopy, changes: &[LocalChange]) -> Result<EditIds, Error> {
    let tree = &working_copy.paths.tree;
    let mut all = None;
    let mut tracked = None;
    for change in changes {
        let path = working_copy.path_of(change);
        if path == SETTINGS_FILE.as_bytes() {
            continue;
        }
        let mut entry = Sha1::new_with_prefix(salt(&working_copy.paths)?);
        entry.update(&path);
        entry.update([0]);
        if change.status == FileStatus::Unknown {
            if let Some(file) = disk::file_at(tree, &path)? {
                entry.update(format!("{} {} {}", file.len(), file.mtime(), file.mtime_nsec()));
            }
        } else {
            if let Some(version) = disk::version_at(tree, &path)? {
                entry.update(format!("{} {}", version.mode, version.id));
            }
            tracked.get_or_insert_with(Sha1::new).update(entry.clone().finalize());
        }
        all.get_or_insert_with(Sha1::new).update(entry.finalize());
    }
    Ok(EditIds { all: all.map(finish), tracked: tracked.map(finish) })
}

fn finish(hash: Sha1) -> Id {
    Id::from_bytes(hash.finalize().into())
}
