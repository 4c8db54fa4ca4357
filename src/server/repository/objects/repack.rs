//! Repacks many packs into one, because libgit2 searches them one by one for each object.
//!
//! No object can be lost: the new pack is synced and verified to contain every object of the old packs before any of
//! them is removed. `git gc` may run concurrently. Unreachable objects are kept, because a push may be about to refer
//! to them. Only git prunes them.

use std::collections::HashSet;
use std::fs::File;
use std::path::Path;
use std::time::Duration;

use ecconfigd_git::object_header::ObjectHeader;
use ecconfigd_git::pack_format::merge;
use ecconfigd_git::pack_intake::PackFiles;
use git2::{ErrorClass, ErrorCode, ObjectType, Oid, Repository, Tree, TreeEntry};

use super::pack_list::{self, PackFile};
use super::tree_walk::{self, Seen, TreeVisitor};
use crate::objects::large::LargeObjectGuard;
use crate::{Error, Subcluster, segments};

/// Packs up to this total size are merged in memory. Larger sets get a delta search, which produces a smaller pack but
/// takes much longer.
const MAX_MERGED_BYTES: u64 = 2 << 20;
/// Above this many packs, run the delta search even if the repository is busy.
const MAX_PACKS_WHEN_BUSY: usize = 40;
/// How long to wait for readers of the old packs. On timeout, the old packs stay until the next repack.
const READER_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RepackOutcome {
    /// Nothing is left to do.
    Done,
    /// Run again when the repository is quiet.
    Later,
}

/// Reduces the number of packs. `is_quiet` means that the repository has not changed recently.
pub(crate) fn repack(subcluster: &Subcluster, is_quiet: bool) -> Result<RepackOutcome, Error> {
    let packs = pack_list::list(&subcluster.objects())?;
    let chosen = pack_list::choose(packs.clone());
    if chosen.is_empty() {
        return Ok(RepackOutcome::Done);
    }
    let small = mergeable(&chosen);
    let may_search_deltas = is_quiet || packs.len() - small.len() > MAX_PACKS_WHEN_BUSY;
    // Go through `read` so that corruption is reported for repair.
    let merged =
        |old: &[PackFile]| subcluster.read(|_| write_merged_pack(&subcluster.objects(), old));
    if small.len() == chosen.len() {
        replace_packs(subcluster, &chosen, &merged(&chosen)?)
    } else if may_search_deltas {
        let number = |commit| subcluster.revision_number(commit);
        let new = subcluster.read(|repository| {
            write_deltified_pack(repository, &subcluster.objects(), &chosen, number)
        })?;
        replace_packs(subcluster, &chosen, &new)
    } else {
        let old = pack_list::choose(small);
        if !old.is_empty() {
            replace_packs(subcluster, &old, &merged(&old)?)?;
        }
        Ok(RepackOutcome::Later)
    }
}

fn replace_packs(
    subcluster: &Subcluster,
    old: &[PackFile],
    new: &PackFile,
) -> Result<RepackOutcome, Error> {
    // Handles that were opened earlier may know only the old packs.
    let old_readers = subcluster.invalidate_handles();
    if !old_readers.iter().all(|readers| readers.finish_within(READER_TIMEOUT)) {
        return Ok(RepackOutcome::Later);
    }
    // `git gc` may have removed the new pack during the wait.
    if !new.exists() {
        return Ok(RepackOutcome::Later);
    }

    // A pack is named after its content, so the new one may be among the old ones.
    old.iter().filter(|pack| *pack != new).try_for_each(PackFile::remove)?;
    tracing::debug!(subcluster = %subcluster.name(), "repacked {} packs into one", old.len());
    Ok(RepackOutcome::Done)
}

/// Selects as many packs as can be merged in memory.
fn mergeable(packs: &[PackFile]) -> Vec<PackFile> {
    let mut budget = MAX_MERGED_BYTES;
    let mut selected = Vec::new();
    for pack in packs {
        if let Some(left) = budget.checked_sub(pack.bytes()) {
            budget = left;
            selected.push(pack.clone());
        }
    }
    selected
}

/// Durably writes one pack with all entries of the `old` packs, copied unchanged.
fn write_merged_pack(objects: &Path, old: &[PackFile]) -> Result<PackFile, Error> {
    let packs = old.iter().map(PackFile::read).collect::<Result<Vec<_>, _>>()?;
    let new = merge(&packs)
        .ok_or_else(|| git2::Error::new(ErrorCode::Invalid, ErrorClass::Odb, "corrupt pack"))?;
    new.publish(objects, File::sync_all)?;
    PackFiles::sync_names(objects)?;
    let new = PackFile::at(objects.join(format!("pack/pack-{}", new.name())))?;

    let found: HashSet<Oid> = new.index()?.ids().collect();
    for pack in old {
        if !pack.index()?.ids().all(|id| found.contains(&id)) {
            return Err(incomplete_pack());
        }
    }
    Ok(new)
}

/// Durably writes one pack with all objects of the `old` packs, computing new deltas.
fn write_deltified_pack(
    repository: &Repository,
    objects: &Path,
    old: &[PackFile],
    revision_number: impl Fn(Oid) -> Option<u64>,
) -> Result<PackFile, Error> {
    let mut wanted: HashSet<Oid> = HashSet::new();
    for pack in old {
        wanted.extend(pack.index()?.ids());
    }
    let mut large = LargeObjectGuard::default();
    let mut builder = repository.packbuilder()?;
    for NamedObject { id, name } in newest_first(repository, &wanted, revision_number)? {
        large.admit(repository, id)?;
        builder.insert_object(id, name.as_deref())?;
    }

    // Readers must not see the pack before it is complete.
    let cache_dir = repository.path().join(segments::DIR);
    segments::ensure_dir(&cache_dir)?;
    let dir = tempfile::Builder::new().prefix(segments::TEMP_PREFIX).tempdir_in(cache_dir)?;
    builder.write(dir.path(), 0o440)?;
    let name = builder.name().ok().flatten().map(str::to_owned);
    let name = name.ok_or_else(|| {
        git2::Error::from_str("internal error: repacking the repository produced no pack")
    })?;

    let stem = format!("pack-{name}");
    let new = PackFile::at(dir.path().join(&stem))?;
    let found = new.index()?.ids().filter(|id| wanted.contains(id)).count();
    if found != wanted.len() {
        return Err(incomplete_pack());
    }
    PackFiles::new(dir.path().join(&stem), &name).publish_by_move(objects)?;
    PackFiles::sync_names(objects)?;
    Ok(PackFile::at(objects.join("pack").join(stem))?)
}

fn incomplete_pack() -> Error {
    git2::Error::from_str("internal error: repacking the repository produced an incomplete pack")
        .into()
}

/// An object with its file name, which libgit2 uses as a hint for choosing delta bases.
struct NamedObject {
    id: Oid,
    name: Option<String>,
}

/// Lists all `wanted` objects, newest first. libgit2 compares an object only with its neighbors by name and size, and
/// then by this order. Most versions of a directory have the same size, so in any other order they get no useful delta.
fn newest_first(
    repository: &Repository,
    wanted: &HashSet<Oid>,
    revision_number: impl Fn(Oid) -> Option<u64>,
) -> Result<Vec<NamedObject>, Error> {
    let odb = repository.odb()?;
    let mut commits = Vec::new();
    for &id in wanted {
        if odb.header(id)?.1 == ObjectType::Commit
            && let Ok(commit) = repository.find_commit(id)
        {
            commits.push((revision_number(id), commit.time().seconds(), id));
        }
    }
    commits.sort_unstable();

    let mut list = ObjectList { unlisted: wanted.clone(), listed: Vec::new() };
    let mut seen = Seen::new();
    for (_, _, id) in commits {
        let commit = repository.find_commit(id)?;
        let bases: Vec<Oid> = commit.parents().map(|parent| parent.tree_id()).collect();
        // An unreachable commit may be invalid, which must not block all repacks. Its objects merely get no names, and
        // writing the pack still detects damage.
        let _ = tree_walk::walk_new(repository, commit.tree_id(), &bases, &mut seen, &mut list);
        list.add(id, b"");
    }
    let others = list.unlisted.into_iter().map(|id| NamedObject { id, name: None });
    Ok(list.listed.into_iter().rev().chain(others).collect())
}

struct ObjectList {
    unlisted: HashSet<Oid>,
    listed: Vec<NamedObject>,
}

impl ObjectList {
    fn add(&mut self, id: Oid, path: &[u8]) {
        if self.unlisted.remove(&id) {
            let name = std::str::from_utf8(path).ok().and_then(|path| path.rsplit('/').next());
            self.listed.push(NamedObject { id, name: name.map(str::to_owned) });
        }
    }
}

impl TreeVisitor for ObjectList {
    fn tree(&mut self, tree: &Tree<'_>, path: &[u8]) -> Result<(), Error> {
        self.add(tree.id(), path);
        Ok(())
    }

    fn file(&mut self, entry: &TreeEntry<'_>, path: &[u8]) -> Result<(), Error> {
        self.add(entry.id(), path);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use proptest::prelude::*;

    use super::*;
    use crate::{InlinePack, Quarantine};

    /// Builds a pack of files so similar that most are stored as deltas.
    fn pack_of(ends: &[u8]) -> Vec<u8> {
        let dir = tempfile::tempdir().unwrap();
        let repository = git2::Repository::init_bare(&dir).unwrap();
        let mut builder = repository.packbuilder().unwrap();
        for end in ends {
            let content: String = (0..100).chain([*end]).map(|n| format!("line {n}\n")).collect();
            builder.insert_object(repository.blob(content.as_bytes()).unwrap(), None).unwrap();
        }
        let mut pack = git2::Buf::new();
        builder.write_buf(&mut pack).unwrap();
        pack.to_vec()
    }

    fn index_with_libgit2(pack: &[u8]) -> InlinePack {
        let dir = tempfile::tempdir().unwrap();
        let quarantine = Quarantine::receive_standalone(dir.path(), pack).unwrap();
        InlinePack::of(&quarantine).unwrap().unwrap()
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn index_of_merged_packs_matches_libgit2(
            files in prop::collection::vec(prop::collection::vec(0..9u8, 1..7), 1..4),
        ) {
            let packs: Vec<_> =
                files.iter().map(|ends| index_with_libgit2(&pack_of(ends)).indexed()).collect();
            let merged = merge(&packs).unwrap();
            let again = index_with_libgit2(&merged.pack);
            prop_assert!(again.indexed() == merged);
            let distinct: HashSet<u8> = files.concat().into_iter().collect();
            prop_assert_eq!(again.pushed().objects as usize, distinct.len());
        }
    }

    #[test]
    fn repacked_revision_takes_the_space_of_its_change() {
        const FILES: usize = 40;
        const REVISIONS: usize = 400;
        let dir = tempfile::tempdir().unwrap();
        let objects = dir.path().join("objects");
        let source = Repository::init_bare(&dir).unwrap();
        let source = crate::incoming::new_objects::in_memory(source).unwrap();
        let author = git2::Signature::new("a", "a@localhost", &git2::Time::new(0, 0)).unwrap();
        let mut files = source.treebuilder(None).unwrap();
        let mut builder = source.packbuilder().unwrap();
        let mut numbers = HashMap::new();
        let mut parent = None;
        for number in 0..REVISIONS {
            let blob = source.blob(number.to_string().as_bytes()).unwrap();
            files.insert(format!("{}.conf", number % FILES), blob, 0o100644).unwrap();
            let tree = source.find_tree(files.write().unwrap()).unwrap();
            let parents = Vec::from_iter(&parent);
            let commit = source.commit(None, &author, &author, "", &tree, &parents).unwrap();
            builder.insert_commit(commit).unwrap();
            numbers.insert(commit, number as u64);
            parent = Some(source.find_commit(commit).unwrap());
        }
        builder.insert_object(source.blob(b"unreachable").unwrap(), None).unwrap();
        builder.write(&objects.join("pack"), 0o440).unwrap();

        let repository = Repository::open_bare(&dir).unwrap();
        let old = pack_list::list(&objects).unwrap();
        let number = |commit| numbers.get(&commit).copied();
        let new = write_deltified_pack(&repository, &objects, &old, number).unwrap();
        assert_eq!(new.objects, old[0].objects);
        // A whole tree takes about 1,000 bytes.
        let per_revision = new.bytes() / REVISIONS as u64;
        assert!(per_revision < 350, "{per_revision} bytes");
    }

    #[test]
    fn objects_that_no_push_check_has_seen_are_repacked() {
        let dir = tempfile::tempdir().unwrap();
        let objects = dir.path().join("objects");
        let source = Repository::init_bare(&dir).unwrap();
        let source = crate::incoming::new_objects::in_memory(source).unwrap();
        let mut builder = source.packbuilder().unwrap();
        let mut add = |kind, content: &[u8]| {
            let id = source.odb().unwrap().write(kind, content).unwrap();
            builder.insert_object(id, None).unwrap();
            id
        };
        let mut nested = add(ObjectType::Tree, b"");
        for _ in 0..10_000 {
            nested = add(ObjectType::Tree, &[b"40000 a\0", nested.as_bytes()].concat());
        }
        let missing = Oid::from_bytes(&[1; 20]).unwrap();
        for tree in [nested, missing] {
            let ident = "a <a@localhost> 0 +0000";
            let commit = format!("tree {tree}\nauthor {ident}\ncommitter {ident}\n\n");
            add(ObjectType::Commit, commit.as_bytes());
        }
        builder.write(&objects.join("pack"), 0o440).unwrap();

        let repository = Repository::open_bare(&dir).unwrap();
        let old = pack_list::list(&objects).unwrap();
        let new = write_deltified_pack(&repository, &objects, &old, |_| None).unwrap();
        assert_eq!(new.objects, old[0].objects);
    }

    #[test]
    fn corrupt_pack_is_not_merged() {
        let pack = pack_of(&[1, 2]);
        let mut indexed = index_with_libgit2(&pack).indexed();
        for at in 0..pack.len() {
            let mut corrupt = pack.clone();
            corrupt[at] ^= 1;
            indexed.pack = corrupt.into();
            assert!(merge(std::slice::from_ref(&indexed)).is_none(), "{at}");
        }
    }
}
