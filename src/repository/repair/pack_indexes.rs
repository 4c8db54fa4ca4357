//! Rebuilds corrupt pack indexes from their packs.
//!
//! libgit2 does not verify an index. With a wrong ID it reports an object as missing, and with a wrong offset it can
//! crash the process.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use ecconfigd_base::files::sync_dir;
use ecconfigd_git::pack_intake::create_incoming_dir;
use git2::Indexer;
use nix::sys::statvfs::statvfs;

use super::corruption::{entries, is_corrupt, move_aside};
use crate::Error;

/// Rebuilds each corrupt index, or moves it aside if its pack is corrupt too. Handles that are already open keep the
/// old index. Reads every index, but a pack only if its index is corrupt.
///
/// # Errors
/// [`Error::DiskFull`] if there is no space for a temporary copy of the pack.
pub(crate) fn rebuild_corrupt(name: &str, repository: &Path) -> Result<(), Error> {
    let objects = repository.join("objects");
    for pack in entries(&objects.join("pack"), |kind| !kind.is_dir())? {
        let index = pack.with_extension("idx");
        let is_pack = pack.extension().is_some_and(|extension| extension == "pack");
        if !is_pack || !is_corrupt(&index)? {
            continue;
        }
        // Each request retries an unreadable repository, and must not fill the disk again.
        let disk = statvfs(&objects).map_err(io::Error::from)?;
        if disk.blocks_available() * disk.fragment_size() < 2 * fs::metadata(&pack)?.len() {
            return Err(Error::DiskFull);
        }
        let outcome = if is_corrupt(&pack)? {
            move_aside(repository, &index)?;
            "moved aside, because its pack is corrupt too"
        } else {
            rebuild(&objects, &pack, &index)?;
            "rebuilt"
        };
        tracing::warn!(
            subcluster = name,
            "pack index {} was corrupt and has been {outcome}",
            index.display(),
        );
    }
    Ok(())
}

fn rebuild(objects: &Path, pack: &Path, index: &Path) -> Result<(), Error> {
    let dir = create_incoming_dir(objects)?;
    let verifies_connectivity = false;
    let mut indexer = Indexer::new(None, dir.path(), 0o440, verifies_connectivity)?;
    io::copy(&mut File::open(pack)?, &mut indexer)?;
    let rebuilt = dir.path().join(format!("pack-{}.idx", indexer.commit()?));
    File::open(&rebuilt)?.sync_all()?;
    fs::rename(&rebuilt, index)?;
    Ok(sync_dir(&objects.join("pack"))?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Store;
    use crate::repair::isolate_corrupt_files;

    #[test]
    fn repair_keeps_an_intact_pack_whose_index_is_corrupt() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path().to_owned(), |_| Ok(Default::default())).unwrap();
        let repository = git2::Repository::init_bare(dir.path().join("west")).unwrap();
        let packs = repository.path().join("objects/pack");
        let mut builder = repository.packbuilder().unwrap();
        builder.insert_object(repository.blob(b"content").unwrap(), None).unwrap();
        builder.write(&packs, 0o640).unwrap();
        let index = packs.join(format!("pack-{}.idx", builder.name().unwrap().unwrap()));
        let intact = fs::read(&index).unwrap();
        fs::write(&index, "garbage").unwrap();

        isolate_corrupt_files(&store, "west").unwrap();
        assert!(index.with_extension("pack").exists());
        assert_eq!(fs::read(&index).unwrap(), intact);
    }
}
