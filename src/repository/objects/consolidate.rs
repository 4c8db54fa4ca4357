//! Consolidation: many packs become one, because libgit2 looks for each object in one pack after
//! the other.
//!
//! No object can be lost: the new pack has every object of the old ones, is on the disk and has
//! been compared with them before the first old pack is removed. `git gc` may run at the same time.
//! Objects that no reference reaches stay, as somebody may be about to push a reference to them;
//! only git removes such objects.

use std::collections::HashMap;
use std::fs::File;
use std::path::Path;
use std::time::Duration;

use ecconfigd_git::pack_format::merge;
use ecconfigd_git::pack_intake::PackFiles;
use git2::{ErrorClass, ErrorCode, ObjectType, Oid, Repository, Tree, TreeEntry};

use super::pack_list::{self, PackFile};
use super::tree_walk::{self, Seen, TreeVisitor};
use crate::{Error, Subcluster, segments};

/// Packs of up to so many bytes together are merged in memory. Among larger ones deltas are searched, which makes
/// them smaller and takes far longer.
const MAX_MERGED_BYTES: u64 = 2 << 20;
/// With more packs than this, deltas are searched even if the repository is not quiet.
const MAX_PACKS_WHEN_BUSY: usize = 40;
/// How long to wait for readers of the old packs. If they have not finished by then, the old packs
/// stay until the next consolidation.
const READER_TIMEOUT: Duration = Duration::from_secs(60);

/// The result of a consolidation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Consolidated {
    /// Nothing is left to do.
    Done,
    /// The consolidation must be repeated when the repository is quiet.
    Later,
}

/// Reduces the number of packs. `is_quiet` tells that the repository has not changed for a
/// while.
pub(crate) fn consolidate(subcluster: &Subcluster, is_quiet: bool) -> Result<Consolidated, Error> {
    let packs = pack_list::list(&subcluster.objects())?;
    let all = pack_list::choose(packs.clone());
    if all.is_empty() {
        return Ok(Consolidated::Done);
    }
    let small = mergeable(&all);
    let is_urgent = is_quiet || packs.len() - small.len() > MAX_PACKS_WHEN_BUSY;
    // Damage that is met in `read` is reported for repair.
    let merged =
        |old: &[PackFile]| subcluster.read(|_| write_merged_pack(&subcluster.objects(), old));
    if small.len() == all.len() {
        replace_packs(subcluster, &all, &merged(&all)?)
    } else if is_urgent {
        let new = subcluster
            .read(|repository| write_joined_pack(repository, &subcluster.objects(), &all))?;
        replace_packs(subcluster, &all, &new)
    } else {
        let old = pack_list::choose(small);
        if !old.is_empty() {
            replace_packs(subcluster, &old, &merged(&old)?)?;
        }
        Ok(Consolidated::Later)
    }
}

fn replace_packs(
    subcluster: &Subcluster,
    old: &[PackFile],
    new: &PackFile,
) -> Result<Consolidated, Error> {
    if !subcluster.renew_handles().iter().all(|old| old.finish_within(READER_TIMEOUT))
        || !new.exists()
    {
        return Ok(Consolidated::Later);
    }
    old.iter().filter(|pack| *pack != new).try_for_each(PackFile::remove)?;
    tracing::debug!(subcluster = %subcluster.name(), "{} packs have been consolidated into one", old.len());
    Ok(Consolidated::Done)
}

/// As many of these packs as can be merged in memory.
fn mergeable(packs: &[PackFile]) -> Vec<PackFile> {
    let mut room = MAX_MERGED_BYTES;
    let fits = |pack: &&PackFile| room.checked_sub(pack.bytes()).map(|left| room = left).is_some();
    packs.iter().filter(fits).cloned().collect()
}

/// Writes one pack with the entries of all these packs, durably.
fn write_merged_pack(objects: &Path, old: &[PackFile]) -> Result<PackFile, Error> {
    let packs = old.iter().map(PackFile::read).collect::<Result<Vec<_>, _>>()?;
    let new = merge(&packs).ok_or_else(|| {
        git2::Error::new(ErrorCode::Invalid, ErrorClass::Odb, "a pack is damaged")
    })?;
    new.publish(objects, File::sync_all)?;
    PackFiles::sync_names(objects)?;
    let new = PackFile::at(objects.join(format!("pack/pack-{}", new.name())))?;
    let found: HashMap<Oid, u64> = new.index()?.0.into_iter().collect();
    for pack in old {
        if !pack.index()?.0.iter().all(|(id, _)| found.contains_key(id)) {
            return Err(git2::Error::from_str("a new pack lacks objects").into());
        }
    }
    Ok(new)
}

/// Writes one pack with the objects of all these packs and new deltas, durably.
fn write_joined_pack(
    repository: &Repository,
    objects: &Path,
    old: &[PackFile],
) -> Result<PackFile, Error> {
    let mut wanted: HashMap<Oid, Option<String>> = HashMap::new();
    for pack in old {
        wanted.extend(pack.index()?.0.into_iter().map(|(id, _)| (id, None)));
    }
    find_names(repository, &mut wanted)?;
    let mut builder = repository.packbuilder()?;
    for (id, name) in &wanted {
        builder.insert_object(*id, name.as_deref())?;
    }
    // Readers must not see the pack before it is complete.
    let apart = repository.path().join(segments::DIR);
    segments::make_dir(&apart)?;
    let dir = tempfile::Builder::new().prefix(segments::UNFINISHED_PREFIX).tempdir_in(apart)?;
    builder.write(dir.path(), 0o440)?;
    let name = builder.name().ok().flatten().map(str::to_owned);
    let name = name.ok_or_else(|| git2::Error::from_str("a pack has no name"))?;
    let stem = format!("pack-{name}");
    let new = PackFile::at(dir.path().join(&stem))?;
    let found = new.index()?.0.iter().filter(|(id, _)| wanted.contains_key(id)).count();
    if found != wanted.len() {
        return Err(git2::Error::from_str("a new pack lacks objects").into());
    }
    PackFiles::new(dir.path().join(&stem), &name).publish_by_move(objects)?;
    PackFiles::sync_names(objects)?;
    Ok(PackFile::at(objects.join("pack").join(stem))?)
}

/// Finds the names that files and directories have in the commits among these objects. libgit2
/// searches for deltas among objects with the same name.
fn find_names(
    repository: &Repository,
    wanted: &mut HashMap<Oid, Option<String>>,
) -> Result<(), Error> {
    let odb = repository.odb()?;
    let mut commits = Vec::new();
    for &id in wanted.keys() {
        if odb.read_header(id)?.1 == ObjectType::Commit {
            commits.push(repository.find_commit(id)?);
        }
    }
    let mut seen = Seen::new();
    for commit in commits {
        let bases: Vec<Oid> = commit.parents().map(|parent| parent.tree_id()).collect();
        tree_walk::walk_new(repository, commit.tree_id(), &bases, &mut seen, &mut Names(wanted))?;
    }
    Ok(())
}

struct Names<'a>(&'a mut HashMap<Oid, Option<String>>);

impl Names<'_> {
    fn set(&mut self, id: Oid, path: &[u8]) {
        if let (Some(name), Ok(path)) = (self.0.get_mut(&id), std::str::from_utf8(path)) {
            *name = path.rsplit('/').next().map(str::to_owned);
        }
    }
}

impl TreeVisitor for Names<'_> {
    fn tree(&mut self, tree: &Tree<'_>, path: &[u8]) -> Result<(), Error> {
        self.set(tree.id(), path);
        Ok(())
    }

    fn file(&mut self, entry: &TreeEntry<'_>, path: &[u8]) -> Result<(), Error> {
        self.set(entry.id(), path);
        Ok(())
    }
}
