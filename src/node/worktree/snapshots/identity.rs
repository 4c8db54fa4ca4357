//! IDs for the committed files and for the local edits, by which a node recognizes a tree before it builds one.

use std::os::unix::fs::MetadataExt;

use ecconfigd_base::secret_path;
use ecconfigd_git::protocol::Id;
use ecconfigd_settings::SETTINGS_FILE;
use git2::Oid;
use sha1::{Digest, Sha1};

use super::contents::salt;
use crate::{Error, FileStatus, WorkingCopy, disk};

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
        for (path, version) in checkout.files(Some(commit))? {
            let path = checkout.tree_path(&path);
            if path == SETTINGS_FILE.as_bytes() {
                continue;
            }
            let plaintext = match secret_path::decrypted(&path) {
                Some(_) => working_copy.secrets().cached(version.id)?,
                None => None,
            };
            hash.update(&path);
            hash.update([0]);
            hash.update(version.mode.to_be_bytes());
            match plaintext {
                Some(plaintext) => hash.update(Sha1::digest(plaintext)),
                None => hash.update(version.id.as_bytes()),
            }
        }
    }
    Ok(finish(hash))
}

/// Scans the tree. An untracked file counts with its size and time, because it may be large or unreadable.
pub fn edit_ids(working_copy: &WorkingCopy) -> Result<EditIds, Error> {
    let tree = &working_copy.paths.tree;
    let mut all = None;
    let mut tracked = None;
    for change in working_copy.changes()? {
        let path = working_copy.path_of(&change);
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
