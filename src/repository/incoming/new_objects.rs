//! Holds the objects of a server-created commit in memory until they are packed.

use std::collections::HashSet;
use std::io::BufReader;
use std::path::Path;

use git2::{FileMode, Oid, Repository};

use crate::fetch::response;
use crate::fetch::selection::{Selection, Wants};
use crate::objects::large::LargeObjectGuard;
use crate::{Error, Quarantine, Snapshot, Subcluster};

/// Higher than the priority of the disk backends, so that libgit2 writes to memory.
const MEMORY_PRIORITY: i32 = 1000;

/// Redirects this handle's object writes to memory. Do not use it on a pooled handle.
pub fn in_memory(repository: Repository) -> Result<Repository, Error> {
    repository.odb()?.add_new_mempack_backend(MEMORY_PRIORITY)?;
    Ok(repository)
}

/// Quarantines the objects that are reachable from `commit` but not from `parent`, as if they had been pushed.
pub fn quarantine(
    subcluster: &Subcluster,
    repository: &Repository,
    commit: Oid,
    parent: Option<Oid>,
    spool_dir: &Path,
) -> Result<Quarantine, Error> {
    let selection = Selection {
        wants: &Wants::classify(repository, [commit].into_iter())?,
        common: &Vec::from_iter(parent),
        boundary: None,
        client_shallow: &HashSet::new(),
        include_tag: false,
    };
    let mut large = LargeObjectGuard::default();
    let mut builder = repository.packbuilder()?;
    selection.visit(repository, &Snapshot::default(), &mut |id, name| {
        large.admit(repository, id)?;
        Ok(builder.insert_object(id, name)?)
    })?;
    let pack = response::spool(&mut builder, spool_dir, &|| true)?;
    // Receiving the pack takes the same lock, and would wait for this thread forever.
    drop(large);
    Quarantine::receive_trusted(subcluster, BufReader::new(pack.reader()))
}

/// Converts the raw mode of a tree entry for a file or symlink.
pub fn blob_mode(raw: i32) -> FileMode {
    let special = [FileMode::BlobExecutable, FileMode::Link];
    special.into_iter().find(|mode| i32::from(*mode) == raw).unwrap_or(FileMode::Blob)
}
