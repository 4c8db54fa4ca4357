//! The new objects of a commit that this server makes itself: they are in memory until a pack is made of them.

use std::collections::HashSet;
use std::io::BufReader;
use std::path::Path;

use ecconfigd_git::protocol::Filter;
use git2::{FileMode, Oid, Repository};

use crate::fetch::answer;
use crate::fetch::selection::{Selection, Wants};
use crate::{Error, Quarantine, Snapshot, Subcluster};

/// Higher than that of the backends on disk, so that libgit2 writes to memory.
pub(crate) const MEMORY_PRIORITY: i32 = 1000;

/// Keeps all objects that are written through this handle in memory. The handle must not be a shared one.
pub(super) fn in_memory(repository: Repository) -> Result<Repository, Error> {
    repository.odb()?.add_new_mempack_backend(MEMORY_PRIORITY)?;
    Ok(repository)
}

/// Quarantines the objects that `commit` has and `parent` lacks, as if they had been pushed.
pub(super) fn quarantine(
    subcluster: &Subcluster,
    repository: &Repository,
    commit: Oid,
    parent: Option<Oid>,
    spool_dir: &Path,
) -> Result<Quarantine, Error> {
    let selection = Selection {
        wants: &Wants::sort(repository, [commit].into_iter())?,
        common: &Vec::from_iter(parent),
        cut: None,
        client_shallow: &HashSet::new(),
        filter: Filter::ALL,
        include_tag: false,
    };
    let mut builder = repository.packbuilder()?;
    selection.visit(repository, &Snapshot::default(), &mut |id, name| {
        Ok(builder.insert_object(id, name)?)
    })?;
    let pack = answer::spool(&mut builder, spool_dir, &|| true)?;
    Quarantine::receive_trusted(subcluster, BufReader::new(pack.reader()))
}

/// The mode with which a file is written again, from that of its entry in a tree.
pub(super) fn blob_mode(raw: i32) -> FileMode {
    let special = [FileMode::BlobExecutable, FileMode::Link];
    special.into_iter().find(|it| i32::from(*it) == raw).unwrap_or(FileMode::Blob)
}
