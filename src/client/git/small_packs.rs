//! Combines the small packs that fetches leave, one each. For every object that is fetched, libgit2 lists all packs
//! again and compares each name with all others, so that pulls would get slower with every revision.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use ecconfigd_git::pack_format::PackIndex;
use ecconfigd_git::pack_intake::create_incoming_dir;
use git2::{Oid, Repository};

use super::arrival::publish;

/// A pack of so many bytes is left as it is: all that is combined has to be compressed anew.
const LARGE: u64 = 256 << 10;
/// Minimum number of small packs that are worth combining.
const MIN_PACKS: usize = 16;
/// No more are combined at once.
const MAX_PACKS: usize = 128;
/// A pack with such a file beside it is git's to look after.
const OF_GIT: [&str; 5] = ["keep", "rev", "bitmap", "mtimes", "promisor"];

/// Replaces the small packs of a repository by one with all their objects, if there are many. That one is durable
/// before any other goes. The caller must hold the working copy's lock, or two processes could each remove the pack that
/// the other has made.
///
/// # Errors
/// If a pack cannot be read, written or removed. No object is lost then.
pub fn combine_small_packs(repository: &Repository) -> io::Result<()> {
    let objects = repository.commondir().join("objects");
    let mut indexes = small_packs(&objects.join("pack"))?;
    // With that file, somebody has git look after the packs, and it names them.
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
        return Err(io::Error::other("the new pack does not have all objects"));
    }
    // A process that was killed here has made the same pack before.
    indexes.retain(|index| *index != combined);
    for index in indexes {
        fs::remove_file(&index)?;
        fs::remove_file(index.with_extension("pack"))?;
    }
    Ok(())
}

/// The indexes of the small packs.
fn small_packs(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let files = fs::read_dir(directory)?.map(|entry| Ok(entry?.path()));
    let files: Vec<PathBuf> = files.collect::<io::Result<_>>()?;
    let is_small = |index: &PathBuf| {
        index.extension().is_some_and(|extension| extension == "idx")
            && OF_GIT.iter().all(|extension| !index.with_extension(extension).exists())
            && fs::metadata(index.with_extension("pack")).is_ok_and(|pack| pack.len() < LARGE)
    };
    Ok(files.into_iter().filter(is_small).take(MAX_PACKS).collect())
}

fn object_ids(index: &Path) -> io::Result<BTreeSet<Oid>> {
    Ok(PackIndex::read(index)?.0.into_iter().map(|(id, _)| id).collect())
}

/// Writes a pack and its index, and returns the hash in their names. Deltas are searched anew: each fetched pack has the
/// bases of its deltas whole, and copying its entries would keep every version of a file whole for ever.
fn write_pack(
    repository: &Repository,
    ids: &BTreeSet<Oid>,
    directory: &Path,
) -> Result<String, git2::Error> {
    // With its settings, the search for deltas takes bounded memory.
    let repository = ecconfigd_git::libgit2::open_without_sync(repository.commondir())?;
    let mut builder = repository.packbuilder()?;
    ids.iter().try_for_each(|&id| builder.insert_object(id, None))?;
    builder.write(directory, 0o444)?;
    Ok(String::from_utf8_lossy(builder.name_bytes().unwrap_or_default()).into_owned())
}
