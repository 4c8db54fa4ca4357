//! Combines the small packs that fetches leave, one each. For every object that is fetched, libgit2 lists all packs
//! again and compares each name with all others, so that pulls would get slower with every revision.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use git2::Repository;

use super::arrival::publish;
use crate::node::working_copy::WorkingCopyLock;
use crate::pack_format::{IndexedPack, merge};
use crate::pack_intake::create_incoming_dir;

/// A pack of so many bytes is left as it is: all that is combined is in memory twice.
const LARGE: u64 = 1 << 20;
/// Minimum number of small packs that are worth combining.
const MIN_PACKS: usize = 8;
/// No more are combined at once. Earlier versions may have left thousands.
const MAX_PACKS: usize = 64;
/// A pack with such a file beside it is git's to look after.
const OF_GIT: [&str; 5] = ["keep", "rev", "bitmap", "mtimes", "promisor"];

/// Replaces the small packs of a repository by one with all their objects, if there are many. That one is durable
/// before any other goes. Without the lock, two processes could each remove the pack that the other has made.
///
/// # Errors
/// If a pack cannot be read, written or removed. No object is lost then.
pub fn combine_small_packs(_lock: &WorkingCopyLock, repository: &Repository) -> io::Result<()> {
    let objects = repository.commondir().join("objects");
    let mut indexes = small_packs(&objects.join("pack"))?;
    // With that file, somebody has git look after the packs, and it names them.
    if indexes.len() < MIN_PACKS || objects.join("pack/multi-pack-index").exists() {
        return Ok(());
    }
    let packs: Vec<_> = indexes.iter().map(|index| read(index)).collect::<io::Result<_>>()?;
    let merged = merge(&packs).ok_or(io::ErrorKind::InvalidData)?;
    let (incoming, name) = (create_incoming_dir(&objects)?, merged.name());
    for (extension, content) in [("pack", &merged.pack), ("idx", &merged.index)] {
        fs::write(incoming.path().join(format!("pack-{name}.{extension}")), content)?;
    }
    publish(incoming.path(), &objects, &name)?;
    let combined = objects.join(format!("pack/pack-{name}.idx"));
    if read(&combined)? != merged {
        return Err(io::Error::other("the new pack is not as it was written"));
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

/// Reads a pack by the path of its index.
fn read(index: &Path) -> io::Result<IndexedPack> {
    let pack = fs::read(index.with_extension("pack"))?.into();
    Ok(IndexedPack { pack, index: fs::read(index)?.into() })
}
