//! The directory of one snapshot, and how it is filled.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs::{self, Metadata, Permissions};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use ecconfigd_git::protocol::Id;
use git2::{ObjectType, Oid};
use serde::{Deserialize, Serialize};

use super::contents::{TreeContents, TreeId};
use crate::paths::remove_file;
use crate::recover::remove_tree::remove_tree;
use crate::scan::walk;
use crate::swap::extended_attributes;
use crate::swap::new_file::{OWNER_ONLY, copy_metadata, create_new};
use crate::{Error, FileVersion, WorkingCopy, disk};

/// A directory that holds a tree, git's metadata for each of its checkouts, and a [`SlotRecord`].
pub(super) struct SnapshotSlot(pub PathBuf);

/// What was copied into a slot. It is written last, so a slot without one holds no snapshot.
#[derive(Serialize, Deserialize)]
pub(super) struct SlotRecord {
    pub id: TreeId,
    /// Whether one of the files is the plaintext of a secret.
    pub has_plaintexts: bool,
    files: Vec<CopiedFile>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct CopiedFile {
    path: Vec<u8>,
    blob: Id,
    /// With the size, this shows a later write. The inode is left out, so that moving to another disk changes nothing.
    modified: Option<SystemTime>,
    size: u64,
}

impl CopiedFile {
    fn is_unchanged(&self, found: &Metadata) -> bool {
        found.modified().ok() == self.modified && found.len() == self.size
    }
}

impl SlotRecord {
    /// Whether `tree` still has every file as it was copied. A shell that was left in a tree can write to it.
    pub fn is_intact(&self, tree: &Path) -> bool {
        let Ok(found) = walk(tree, None) else { return false };
        let found = BTreeMap::from_iter(found.files);
        self.files
            .iter()
            .all(|file| found.get(&file.path).is_some_and(|found| file.is_unchanged(found)))
    }

    pub fn paths(&self) -> BTreeSet<&[u8]> {
        self.files.iter().map(|file| &file.path[..]).collect()
    }
}

impl SnapshotSlot {
    pub fn tree(&self) -> PathBuf {
        self.0.join("tree")
    }

    /// The generation directory of checkout `number`.
    pub fn git_metadata(&self, number: usize) -> PathBuf {
        self.0.join(format!("git-{number}"))
    }

    pub fn record(&self) -> Option<SlotRecord> {
        serde_json::from_slice(&fs::read(self.0.join("record")).ok()?).ok()
    }

    /// Makes this slot a copy of the live tree, and writes only the files that it lacks. Returns false if one of those
    /// has been edited since `contents` was read. Syncs nothing.
    pub fn fill(
        &self,
        working_copy: &WorkingCopy,
        contents: &TreeContents,
        id: TreeId,
    ) -> Result<bool, Error> {
        let live = &working_copy.paths.tree;
        let tree = self.tree();
        let mut reusable = self.keep_reusable(live, contents)?;
        let record = self.0.join("record");
        remove_file(&record)?;

        for path in &contents.directories {
            disk::create_private_directory(&disk::join(&tree, path))?;
        }
        let mut files = Vec::new();
        for (path, &version) in &contents.files {
            let copied = match reusable.remove(path) {
                Some(copied) => Some(copied),
                None => copy_file(live, &tree, path, version)?,
            };
            let Some(copied) = copied else { return Ok(false) };
            files.push(copied);
        }
        self.copy_git_metadata(working_copy)?;

        // Last, and from the inside out, because nothing can be added to a read-only directory.
        for path in contents.directories.iter().rev() {
            let old = disk::join(live, path);
            let new = disk::join(&tree, path);
            let Some(before) = disk::metadata(&old)? else { continue };
            copy_metadata(&new, &old, &before, before.mode()).map_err(Error::file(&new))?;
        }
        let has_plaintexts = !contents.plaintexts.is_empty();
        let content = serde_json::to_vec(&SlotRecord { id, has_plaintexts, files });
        let content = content.map_err(io::Error::other);
        content.and_then(|content| fs::write(&record, content)).map_err(Error::file(&record))?;
        Ok(true)
    }

    /// Deletes everything that the live tree does not have in the same form, and returns the remaining files.
    pub fn keep_reusable(
        &self,
        live: &Path,
        contents: &TreeContents,
    ) -> Result<BTreeMap<Vec<u8>, CopiedFile>, Error> {
        let tree = self.tree();
        let mut reusable = BTreeMap::new();
        let Some(record) = self.record() else {
            remove_tree(&self.0)?;
            return Ok(reusable);
        };
        let mut recorded: BTreeMap<_, _> =
            record.files.into_iter().map(|file| (file.path.clone(), file)).collect();
        let found = walk(&tree, None)?;
        for path in [Vec::new()].iter().chain(&found.directories) {
            let directory = disk::join(&tree, path);
            fs::set_permissions(&directory, Permissions::from_mode(OWNER_ONLY))
                .map_err(Error::file(&directory))?;
        }
        for (path, metadata) in found.files {
            let copy = disk::join(&tree, &path);
            let blob = contents.files.get(&path).map(|version| Id::from(version.id));
            match recorded.remove(&path) {
                Some(file)
                    if Some(file.blob) == blob
                        && file.is_unchanged(&metadata)
                        && has_same_permissions(&disk::join(live, &path), &copy, &metadata) =>
                {
                    reusable.insert(path, file);
                }
                _ => remove_file(&copy)?,
            }
        }
        for path in found.directories.iter().filter(|path| !contents.directories.contains(*path)) {
            remove_tree(&disk::join(&tree, path))?;
        }
        Ok(reusable)
    }

    fn copy_git_metadata(&self, working_copy: &WorkingCopy) -> Result<(), Error> {
        let generation = working_copy.next_generation().other();
        for (number, checkout) in working_copy.checkouts.iter().enumerate() {
            let old = generation.directory(checkout.repository.path());
            let new = self.git_metadata(number);
            remove_tree(&new)?;
            let found = walk(&old, None)?;
            for path in [Vec::new()].iter().chain(&found.directories) {
                fs::create_dir(disk::join(&new, path)).map_err(Error::file(&new))?;
            }
            for (path, _) in &found.files {
                fs::copy(disk::join(&old, path), disk::join(&new, path))
                    .map_err(Error::file(&new))?;
            }
            generation.write_link(checkout, &working_copy.paths.tree, &self.tree())?;
        }
        Ok(())
    }
}

fn has_same_permissions(original: &Path, copy: &Path, of_copy: &Metadata) -> bool {
    let permissions = |file: &Metadata| (file.mode(), file.uid(), file.gid());
    original.symlink_metadata().is_ok_and(|found| permissions(&found) == permissions(of_copy))
        && extended_attributes::read(original) == extended_attributes::read(copy)
}

/// Copies a file with its owner, permissions and mtime. `None` if it no longer has this version.
fn copy_file(
    live: &Path,
    tree: &Path,
    path: &[u8],
    version: FileVersion,
) -> Result<Option<CopiedFile>, Error> {
    let old = disk::join(live, path);
    let new = disk::join(tree, path);
    let Some(before) = disk::metadata(&old)? else { return Ok(None) };
    let content = disk::content(&old, version.mode)?;
    if Oid::hash_object(ObjectType::Blob, &content)? != version.id {
        return Ok(None);
    }
    let write = || {
        if version.is_link() {
            symlink(OsStr::from_bytes(&content), &new)?;
        } else {
            let mut file = create_new(&new, 0o600)?;
            file.write_all(&content)?;
            file.set_modified(before.modified()?)?;
        }
        copy_metadata(&new, &old, &before, before.mode())?;
        new.symlink_metadata()
    };
    let copy = write().map_err(Error::file(&new))?;
    let blob = version.id.into();
    Ok(Some(CopiedFile {
        path: path.to_vec(),
        blob,
        modified: copy.modified().ok(),
        size: copy.len(),
    }))
}
