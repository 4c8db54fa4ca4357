//! Combines the small packs that accumulate, one per fetch. libgit2 rescans the pack list in quadratic time for every
//! fetched object, so pulls would otherwise get slower with each revision.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use ecconfigd_git::pack_format::PackIndex;
use ecconfigd_git::pack_intake::create_incoming_dir;
use git2::{Oid, Repository};

use super::incoming_pack::publish;

/// Packs of this size or larger are skipped, because combining recompresses everything.
const LARGE_PACK_BYTES: u64 = 256 << 10;
/// Minimum number of small packs that are worth combining.
const MIN_PACKS: usize = 16;
/// Maximum number of packs to combine in one run.
const MAX_PACKS: usize = 128;
/// A pack with one of these companion files is managed by git.
const GIT_MANAGED_EXTENSIONS: [&str; 5] = ["keep", "rev", "bitmap", "mtimes", "promisor"];

/// Combines a repository's small packs into one, if there are enough of them. The new pack is durable before any old
/// one is removed. The caller must hold the working copy lock, or two processes could each remove the other's new pack.
///
/// # Errors
/// If a pack cannot be read, written or removed. No objects are lost.
pub fn combine_small_packs(repository: &Repository) -> io::Result<()> {
    let objects = repository.commondir().join("objects");
    let mut indexes = small_packs(&objects.join("pack"))?;
    // A multi-pack index means that git maintains the packs, and it refers to them by name.
    if indexes.len() < MIN_PACKS || objects.join("pack/multi-pack-index").exists() {
        return Ok(());
    }
    let mut ids = BTreeSet::new();
    for index in &indexes {
        ids.extend(object_ids(index)?);
    }
    let incoming = create_incoming_dir(&objects)?;
    let name = write_pack(repository, &ids, incoming.path()).map_err(io::Error::other)?;
    publish(incoming.path(), &objects, &name)?;
    let combined = objects.join(format!("pack/pack-{name}.idx"));
    if object_ids(&combined)? != ids {
        return Err(io::Error::other("the combined pack is missing objects"));
    }
    // A process that was killed at this point may already have created the same pack.
    indexes.retain(|index| *index != combined);
    for index in indexes {
        fs::remove_file(&index)?;
        fs::remove_file(index.with_extension("pack"))?;
    }
    Ok(())
}

/// The index files of the small packs.
fn small_packs(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let files = fs::read_dir(directory)?.map(|entry| Ok(entry?.path()));
    let files: Vec<PathBuf> = files.collect::<io::Result<_>>()?;
    // Each pack has two files. Usually this spares examining any of them.
    if files.len() < 2 * MIN_PACKS {
        return Ok(Vec::new());
    }
    let is_small = |index: &PathBuf| {
        index.extension().is_some_and(|extension| extension == "idx")
            && GIT_MANAGED_EXTENSIONS
                .iter()
                .all(|extension| !index.with_extension(extension).exists())
            && fs::metadata(index.with_extension("pack"))
                .is_ok_and(|pack| pack.len() < LARGE_PACK_BYTES)
    };
    Ok(files.into_iter().filter(is_small).take(MAX_PACKS).collect())
}

fn object_ids(index: &Path) -> io::Result<BTreeSet<Oid>> {
    Ok(PackIndex::read(index)?.ids().collect())
}

/// Writes a pack and its index, and returns the hash in their names. Deltas are recomputed: each fetched pack contains
/// its delta bases in full, so copying entries would keep a full copy of every version of a file forever.
fn write_pack(
    repository: &Repository,
    ids: &BTreeSet<Oid>,
    directory: &Path,
) -> Result<String, git2::Error> {
    // These settings bound the memory used by the delta search.
    let repository = ecconfigd_git::libgit2::open_without_sync(repository.commondir())?;
    let mut builder = repository.packbuilder()?;
    ids.iter().try_for_each(|&id| builder.insert_object(id, None))?;
    builder.write(directory, 0o444)?;
    Ok(String::from_utf8_lossy(builder.name_bytes().unwrap_or_default()).into_owned())
}
