//! Rebuilds corrupt pack indexes from their packs.
//!
//! libgit2 does not verify an index. With a wrong ID it reports an object as missing, and with a wrong offset it can
//! crash the process.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use ecconfigd_base::files::sync_dir;
use ecconfigd_git::pack_intake::create_incoming_dir;
use git2::{ErrorClass, Indexer};
use nix::sys::statvfs::statvfs;

use super::corruption::{entries, is_corrupt, move_aside};
use crate::Error;
use crate::objects::pack_list;

/// Rebuilds each corrupt index, or moves it aside if its pack cannot be indexed. Returns their paths relative to the
/// repository. Handles that are already open keep the old index. Reads a pack only if its index is corrupt.
///
/// # Errors
/// [`Error::DiskFull`] if there is no space for a temporary copy of the pack. The index then stays for the next attempt.
pub(crate) fn rebuild_corrupt(name: &str, repository: &Path) -> Result<Vec<String>, Error> {
    let objects = repository.join("objects");
    let mut corrupt = Vec::new();
    for pack in entries(&objects.join("pack"), |kind| !kind.is_dir())? {
        let index = pack.with_extension("idx");
        let is_pack = pack.extension().is_some_and(|extension| extension == "pack");
        if !is_pack || !is_corrupt(&index)? {
            continue;
        }
        let disk = statvfs(&objects).map_err(io::Error::from)?;
        let outcome = match rebuild(&objects, &pack, disk.blocks_available() * disk.fragment_size())
        {
            Ok(()) => "rebuilt".to_owned(),
            Err(Error::Corrupt(cause)) => {
                move_aside(repository, &index)?;
                format!("moved aside, because its pack is corrupt too ({cause})")
            }
            Err(error) => return Err(error),
        };
        tracing::warn!(
            subcluster = name,
            "pack index {} was corrupt and has been {outcome}",
            index.display(),
        );
        corrupt.push(index.strip_prefix(repository).unwrap_or(&index).display().to_string());
    }
    Ok(corrupt)
}

/// Replaces the index of a pack. Fails with [`Error::Corrupt`] if another attempt would fail too.
fn rebuild(objects: &Path, pack: &Path, free_bytes: u64) -> Result<(), Error> {
    // Each request retries an unreadable repository, and must neither fill the disk again nor read the entire pack.
    let has_space = free_bytes >= 2 * fs::metadata(pack)?.len();
    if (has_space || !pack_list::is_named_after_checksum(pack)) && is_corrupt(pack)? {
        return Err(Error::Corrupt("wrong checksum".into()));
    }
    if !has_space {
        return Err(Error::DiskFull);
    }
    let dir = create_incoming_dir(objects)?;
    let verifies_connectivity = false;
    let mut indexer = Indexer::new(None, dir.path(), 0o440, verifies_connectivity)?;
    io::copy(&mut File::open(pack)?, &mut indexer)
        .map_err(|error| error.downcast().map_or_else(Error::from, classify))?;
    let rebuilt = dir.path().join(format!("pack-{}.idx", indexer.commit().map_err(classify)?));
    File::open(&rebuilt)?.sync_all()?;
    fs::rename(&rebuilt, pack.with_extension("idx"))?;
    Ok(sync_dir(&objects.join("pack"))?)
}

/// Distinguishes a pack that the indexer rejects from a failure of the host.
fn classify(error: git2::Error) -> Error {
    match error.class() {
        ErrorClass::Indexer | ErrorClass::Odb | ErrorClass::Zlib => {
            Error::Corrupt(error.message().to_owned())
        }
        _ => error.into(),
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use sha1::{Digest, Sha1};

    use super::*;
    use crate::Store;
    use crate::repair::isolate_corrupt_files;

    /// Creates a repository with one pack, and returns the path of that pack.
    fn create_pack(repository: &Path) -> PathBuf {
        let packs = repository.join("objects/pack");
        let repository = git2::Repository::init_bare(repository).unwrap();
        let mut builder = repository.packbuilder().unwrap();
        builder.insert_object(repository.blob(b"content").unwrap(), None).unwrap();
        builder.write(&packs, 0o640).unwrap();
        packs.join(format!("pack-{}.pack", builder.name().unwrap().unwrap()))
    }

    #[test]
    fn repair_keeps_an_intact_pack_whose_index_is_corrupt() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path().to_owned()).unwrap();
        let pack = create_pack(&dir.path().join("west"));
        let index = pack.with_extension("idx");
        let intact = fs::read(&index).unwrap();
        fs::write(&index, "garbage").unwrap();

        let reported = isolate_corrupt_files(&store, "west", |_| true).unwrap();
        assert!(reported.iter().any(|name| index.ends_with(name)), "{reported:?}");
        assert!(pack.exists());
        assert_eq!(fs::read(&index).unwrap(), intact);
    }

    #[test]
    fn copy_of_a_corrupt_pack_is_read_although_a_handle_had_the_corrupt_one_open() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("west");
        let pack = create_pack(&path);
        let index = pack.with_extension("idx");
        let copies = [&pack, &index].map(|file| (file, fs::read(file).unwrap()));
        let mut content = fs::read(&pack).unwrap();
        content[16] ^= 1;
        fs::write(&pack, content).unwrap();
        let blob = git2::Oid::hash_object(git2::ObjectType::Blob, b"content").unwrap();
        fs::remove_dir_all(path.join("objects").join(&blob.to_string()[..2])).unwrap();
        let store = Store::open(dir.path().to_owned()).unwrap();
        let west = store.get("west").unwrap();
        assert!(west.read(|repository| Ok(repository.find_blob(blob).is_err())).unwrap());

        isolate_corrupt_files(&store, "west", |_| true).unwrap();
        for (file, content) in copies {
            fs::write(file, content).unwrap();
        }
        git2::Repository::open_bare(&path).unwrap().find_blob(blob).unwrap();
    }

    #[test]
    fn full_disk_delays_only_a_rebuild_that_can_succeed() {
        let dir = tempfile::tempdir().unwrap();
        let pack = create_pack(dir.path());
        let objects = dir.path().join("objects");
        assert!(matches!(rebuild(&objects, &pack, 0), Err(Error::DiskFull)));
        fs::write(&pack, "garbage").unwrap();
        assert!(matches!(rebuild(&objects, &pack, 0), Err(Error::Corrupt(_))));
    }

    #[test]
    fn complete_pack_is_not_verified_while_the_disk_is_full() {
        let dir = tempfile::tempdir().unwrap();
        let pack = create_pack(dir.path());
        let objects = dir.path().join("objects");
        let mut content = fs::read(&pack).unwrap();
        content[16] ^= 1;
        fs::write(&pack, content).unwrap();
        assert!(matches!(rebuild(&objects, &pack, 0), Err(Error::DiskFull)));
        assert!(matches!(rebuild(&objects, &pack, u64::MAX), Err(Error::Corrupt(_))));
    }

    #[test]
    fn invalid_pack_with_a_correct_checksum_does_not_block_the_repair() {
        let dir = tempfile::tempdir().unwrap();
        let pack = create_pack(dir.path());
        let index = pack.with_extension("idx");
        let content = b"this is not a pack";
        fs::write(&pack, [content, &Sha1::digest(content)[..]].concat()).unwrap();
        fs::write(&index, "garbage").unwrap();

        rebuild_corrupt("west", dir.path()).unwrap();
        assert!(pack.exists());
        assert!(!index.exists());
    }
}
