//! The local side of a merge: the files on disk that git knows or has to know.

use std::collections::BTreeMap;

use super::disk;
use super::scan::{ScannedFile, ScannedTree};
use super::tree_files::{TreeFiles, blocking_file, is_git_internal};
use super::{Checkout, WorkingCopy};
use crate::Error;

/// Stores the content of every changed file in the repository and lists the local side of the
/// merge: the tracked files as they are on disk, and the untracked files that stand where
/// `upstream` has something. These count as tracked from then on, in `scanned` too.
pub fn local_files(
    working_copy: &WorkingCopy,
    checkout: &Checkout,
    base: &TreeFiles,
    upstream: &TreeFiles,
    scanned: &mut ScannedTree,
) -> Result<TreeFiles, Error> {
    let root = checkout.root_in(&working_copy.paths.tree);
    for (path, file) in &mut scanned.tracked {
        if base.get(path) != Some(&file.version) {
            let on_disk = disk::join(&root, path);
            file.version = disk::store_blob(&checkout.repository, &on_disk, file.version.mode)?;
        }
    }
    let untracked = std::mem::take(&mut scanned.untracked).into_iter();
    let (overlapping, others): (BTreeMap<_, _>, _) =
        untracked.partition(|(path, _)| !is_git_internal(path) && overlaps(path, upstream));
    scanned.untracked = others;
    for path in overlapping.into_keys() {
        let file = disk::join(&root, &path);
        let mode = disk::metadata(&file)?.and_then(|metadata| disk::git_mode(&metadata));
        let mode = mode.ok_or_else(|| special_file(&checkout.tree_path(&path)))?;
        let version = disk::store_blob(&checkout.repository, &file, mode)?;
        scanned.tracked.insert(path, ScannedFile { version, stat: None });
    }
    Ok(scanned.tracked_files())
}

/// Whether `upstream` has a file at this path, or one that cannot exist beside a file at this path.
fn overlaps(path: &[u8], upstream: &TreeFiles) -> bool {
    upstream.contains_key(path) || blocking_file(upstream, path).is_some()
}

fn special_file(path: &[u8]) -> Error {
    Error::Refused(format!(
        "{} is neither a file nor a link, and upstream has a file there: move it away",
        String::from_utf8_lossy(path)
    ))
}
