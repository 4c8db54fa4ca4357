//! The directory of one snapshot, and how it is filled.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use ecconfigd_git::protocol::Id;
use serde::{Deserialize, Serialize};

use super::contents::{TreeContents, TreeId};
use crate::paths::remove_file;
use crate::recover::remove_tree::remove_tree;
use crate::scan::{ScannedFile, walk};
use crate::swap::extended_attributes;
use crate::swap::new_file::{OWNER_ONLY, copy_metadata, create_new};
use crate::tree_files::split_name;
use crate::{Error, WorkingCopy, disk};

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
    /// [`ScannedFile::status_changed`] of the original. While that stays, so do its permissions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    original: Option<i64>,
}

/// What a slot already has of the live tree.
#[derive(Default)]
pub(super) struct ReusableFiles {
    files: HashMap<Vec<u8>, CopiedFile>,
    directories: BTreeSet<Vec<u8>>,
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

    /// Makes this slot a durable copy of the live tree, and writes only the files that it lacks. Returns false if one of those
    /// has been edited since `contents` was read.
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

        // Tree paths, each with its directory.
        let mut written = BTreeSet::new();
        for path in contents.directories.difference(&reusable.directories) {
            disk::create_private_directory(&disk::join(&tree, path))?;
            written.extend([&path[..], split_name(path).0]);
        }
        let mut files = Vec::new();
        for (path, file) in &contents.files {
            let copied = match reusable.files.remove(path) {
                Some(copied) => Some(copied),
                None => {
                    written.extend([&path[..], split_name(path).0]);
                    copy_file(live, &tree, path, file)?
                }
            };
            let Some(copied) = copied else { return Ok(false) };
            files.push(CopiedFile { original: file.status_changed, ..copied });
        }
        let mut unsynced = self.copy_git_metadata(working_copy)?;
        unsynced.extend(written.into_iter().map(|path| disk::join(&tree, path)));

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
        // Otherwise a power failure could keep the snapshot's name but lose files, and a revert would install what is left.
        unsynced.extend([record, self.0.clone()]);
        disk::sync_all(&unsynced).map(|()| true)
    }

    /// Deletes everything that the live tree does not have in the same form, and returns the remaining files.
    pub fn keep_reusable(
        &self,
        live: &Path,
        contents: &TreeContents,
    ) -> Result<ReusableFiles, Error> {
        let tree = self.tree();
        let mut reusable = ReusableFiles::default();
        let Some(record) = self.record() else {
            remove_tree(&self.0)?;
            return Ok(reusable);
        };
        let mut recorded: HashMap<_, _> =
            record.files.into_iter().map(|file| (file.path.clone(), file)).collect();
        let found = walk(&tree, None)?;
        for path in [Vec::new()].iter().chain(&found.directories) {
            let directory = disk::join(&tree, path);
            if disk::metadata(&directory)?
                .is_some_and(|found| found.mode() & OWNER_ONLY != OWNER_ONLY)
            {
                fs::set_permissions(&directory, Permissions::from_mode(OWNER_ONLY))
                    .map_err(Error::file(&directory))?;
            }
        }
        for (path, metadata) in found.files {
            let copy = || disk::join(&tree, &path);
            match (recorded.remove(&path), contents.files.get(&path)) {
                (Some(file), Some(original))
                    if file.blob == original.version.id.into()
                        && file.is_unchanged(&metadata)
                        && (file.original.is_some()
                            && file.original == original.status_changed
                            || has_same_permissions(
                                &disk::join(live, &path),
                                &copy(),
                                &metadata,
                            )) =>
                {
                    reusable.files.insert(path, file);
                }
                _ => remove_file(&copy())?,
            }
        }
        for path in found.directories {
            if contents.directories.contains(&path) {
                reusable.directories.insert(path);
            } else {
                remove_tree(&disk::join(&tree, &path))?;
            }
        }
        Ok(reusable)
    }

    /// Returns the paths that it has written.
    fn copy_git_metadata(&self, working_copy: &WorkingCopy) -> Result<Vec<PathBuf>, Error> {
        let mut written = Vec::new();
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
            let root = checkout.root_in(&self.tree());
            written.extend(found.paths(&new).into_iter().chain([root.join(".git"), root]));
        }
        Ok(written)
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
    ScannedFile { version, .. }: &ScannedFile,
) -> Result<Option<CopiedFile>, Error> {
    let old = disk::join(live, path);
    let new = disk::join(tree, path);
    let Some(before) = disk::metadata(&old)? else { return Ok(None) };
    let write = || {
        if version.is_link() {
            symlink(fs::read_link(&old)?, &new)?;
        } else {
            let mut file = create_new(&new, 0o600)?;
            // This shares the blocks, on a file system that can.
            io::copy(&mut File::open(&old)?, &mut file)?;
            file.set_modified(before.modified()?)?;
        }
        copy_metadata(&new, &old, &before, before.mode())?;
        new.symlink_metadata()
    };
    let copy = write().map_err(Error::file(&new))?;
    if disk::blob_id(&new, version.mode)? != version.id {
        return Ok(None);
    }
    let blob = version.id.into();
    Ok(Some(CopiedFile {
        path: path.to_vec(),
        blob,
        modified: copy.modified().ok(),
        size: copy.len(),
        original: None,
    }))
}
