//! Packs that the server builds: for its own commits, whose objects are in memory until then, and for incomplete pushes.

use std::collections::HashSet;
use std::io::BufReader;
use std::path::Path;

use git2::{FileMode, Oid, Repository};

use crate::fetch::response;
use crate::fetch::selection::{Add, Selection, Wants};
use crate::objects::large::LargeObjectGuard;
use crate::segments::commits_contain;
use crate::{Error, Quarantine, ReceiveOptions, Snapshot, Spool, Subcluster};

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
    let pack = build_pack(repository, &[commit], parent.as_slice(), spool_dir)?;
    Quarantine::receive_trusted(subcluster, BufReader::new(pack.reader()))
}

/// Builds a pack with all that `tips` need beyond the history of `bases`. Returns `None` if `pushed` is such a pack.
pub fn complete(
    subcluster: &Subcluster,
    pushed: Option<&Quarantine>,
    tips: &[Oid],
    bases: &[Oid],
    spool_dir: &Path,
) -> Result<Option<Quarantine>, Error> {
    if tips.iter().all(|tip| bases.contains(tip)) {
        return Ok(None);
    }
    let packed = pushed.map(Quarantine::pushed_objects).transpose()?;
    let packed = packed.into_iter().flatten().collect();
    subcluster.read_with(pushed, |repository| {
        if is_complete(repository, &packed, tips, bases)? {
            return Ok(None);
        }
        let pack = build_pack(repository, tips, bases, spool_dir)?;
        let input = BufReader::new(pack.reader());
        Quarantine::receive(subcluster, input, &ReceiveOptions::HISTORY).map(Some)
    })
}

/// Whether each object that `tips` need is in `packed`, or is known to be in the history of `bases`.
fn is_complete(
    repository: &Repository,
    packed: &HashSet<Oid>,
    tips: &[Oid],
    bases: &[Oid],
) -> Result<bool, Error> {
    let mut omitted = HashSet::new();
    let commits = visit_between(repository, tips, bases, &mut |id, _| {
        if !packed.contains(&id) {
            omitted.insert(id);
        }
        Ok(())
    })?;
    if omitted.is_empty() {
        return Ok(true);
    }

    // git omits a moved or copied file, because the commit that it builds on has the content.
    let mut parents = HashSet::new();
    for &commit in &commits {
        parents.extend(repository.find_commit(commit)?.parent_ids());
    }
    let known: Vec<Oid> = parents.difference(&HashSet::from_iter(commits)).copied().collect();
    // If the search fails, a larger pack is still correct.
    Ok(commits_contain(repository, &known, omitted).unwrap_or(false))
}

/// Packs the objects that `tips` need beyond the history of `bases`.
pub(crate) fn build_pack(
    repository: &Repository,
    tips: &[Oid],
    bases: &[Oid],
    spool_dir: &Path,
) -> Result<Spool, Error> {
    let mut large = LargeObjectGuard::default();
    let mut builder = repository.packbuilder()?;
    visit_between(repository, tips, bases, &mut |id, name| {
        large.admit(repository, id)?;
        Ok(builder.insert_object(id, name)?)
    })?;
    response::spool(&mut builder, spool_dir, &|| true)
}

/// Calls `add` for the objects of [`build_pack`], and returns the commits among them.
fn visit_between(
    repository: &Repository,
    tips: &[Oid],
    bases: &[Oid],
    add: &mut Add<'_>,
) -> Result<Vec<Oid>, Error> {
    let selection = Selection {
        wants: &Wants::classify(repository, tips.iter().copied())?,
        common: bases,
        boundary: None,
        client_shallow: &HashSet::new(),
        include_tag: false,
    };
    // Most changes are a single commit, which needs no history walk.
    if let [tip] = selection.wants.commits[..]
        && !bases.contains(&tip)
        && let commit = repository.find_commit(tip)?
        && commit.parent_count() > 0
        && commit.parent_ids().all(|parent| bases.contains(&parent))
    {
        selection.visit_commit(repository, tip, add)?;
        return Ok(vec![tip]);
    }
    selection.visit(repository, &Snapshot::default(), add)
}

/// Converts the raw mode of a tree entry for a file or symlink.
pub fn blob_mode(raw: i32) -> FileMode {
    let special = [FileMode::BlobExecutable, FileMode::Link];
    special.into_iter().find(|mode| i32::from(*mode) == raw).unwrap_or(FileMode::Blob)
}
