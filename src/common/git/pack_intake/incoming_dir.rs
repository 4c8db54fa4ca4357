//! Creates the directories that packs are received into, and cleans them up after a crash.

use std::fs::{self, DirEntry};
use std::io;
use std::path::Path;
use std::time::Duration;

use ecconfigd_base::files::if_present;
use tempfile::TempDir;

/// The name prefix of incoming directories, as in git's quarantine.
pub const INCOMING_PREFIX: &str = "incoming-";

/// Creates a directory in `objects` to receive a pack. It is deleted on drop.
pub fn create_incoming_dir(objects: &Path) -> io::Result<TempDir> {
    tempfile::Builder::new().prefix(INCOMING_PREFIX).tempdir_in(objects)
}

/// Removes the entries of `dir` that start with `prefix` and are older than `min_age`. The caller must ensure that they
/// are no longer in use. If a crash left an index here after its pack was published, the pack is removed too.
pub fn remove_abandoned(
    dir: &Path,
    prefix: &str,
    objects: &Path,
    min_age: Duration,
) -> io::Result<()> {
    let packs = objects.join("pack");
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if !entry.file_name().to_string_lossy().starts_with(prefix) || !is_older(&entry, min_age) {
            continue;
        }
        // The leftover index is the only sign of a half-published pack, so it is removed after that pack.
        if entry.file_type()?.is_dir() {
            remove_half_published(&entry.path(), &packs)?;
            remove_half_published(&entry.path().join("pack"), &packs)?;
            fs::remove_dir_all(entry.path())?;
        } else {
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.ends_with(".idx")
                && let Some(start) = name.rfind("pack-")
            {
                remove_pack_without(&packs.join(&name[start..]))?;
            }
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

fn is_older(entry: &DirEntry, min_age: Duration) -> bool {
    let age = || entry.metadata().ok()?.modified().ok()?.elapsed().ok();
    min_age.is_zero() || age().is_some_and(|age| age > min_age)
}

/// A pack is published before its index, so it is unused if the index is still in `incoming`.
fn remove_half_published(incoming: &Path, packs: &Path) -> io::Result<()> {
    let Some(entries) = if_present(fs::read_dir(incoming))? else { return Ok(()) };
    for entry in entries {
        let index = entry?.path();
        let is_index = index.extension().is_some_and(|extension| extension == "idx");
        if is_index
            && let Some(name) = index.file_name()
            && !index.with_extension("pack").exists()
        {
            remove_pack_without(&packs.join(name))?;
        }
    }
    Ok(())
}

/// Removes the pack that belongs to this index, unless the index exists.
fn remove_pack_without(index: &Path) -> io::Result<()> {
    if index.exists() {
        return Ok(());
    }
    if_present(fs::remove_file(index.with_extension("pack"))).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn in_memory_pack_without_a_published_index_is_removed() {
        let dir = tempfile::tempdir().unwrap();
        let objects = dir.path();
        fs::create_dir(objects.join("pack")).unwrap();
        let removed = ["incoming-xpack-1.idx", "pack/pack-1.pack", "incoming-xpack-2.idx"];
        let kept = ["pack/pack-2.pack", "pack/pack-2.idx"];
        removed.iter().chain(&kept).for_each(|name| fs::write(objects.join(name), "").unwrap());
        remove_abandoned(objects, INCOMING_PREFIX, objects, Duration::ZERO).unwrap();
        assert!(removed.iter().all(|name| !objects.join(name).exists()));
        assert!(kept.iter().all(|name| objects.join(name).exists()));
    }

    #[test]
    fn only_half_published_packs_are_removed() {
        let dir = tempfile::tempdir().unwrap();
        let packs = dir.path().join("pack");
        let incoming = dir.path().join("incoming-1/pack");
        fs::create_dir_all(&packs).unwrap();
        fs::create_dir_all(&incoming).unwrap();
        let touch = |path: &Path, name: &str| fs::write(path.join(name), "").unwrap();
        touch(&packs, "half.pack");
        touch(&incoming, "half.idx");
        for extension in ["pack", "idx"] {
            touch(&packs, &format!("again.{extension}"));
            touch(&incoming, &format!("not.{extension}"));
        }
        touch(&incoming, "again.idx");
        touch(&packs, "unrelated.pack");
        let remove =
            |min_age| remove_abandoned(dir.path(), INCOMING_PREFIX, dir.path(), min_age).unwrap();
        remove(Duration::from_secs(60));
        assert!(incoming.exists(), "the directory may still be in use");
        remove(Duration::ZERO);
        let left = fs::read_dir(&packs).unwrap().map(|entry| entry.unwrap().file_name());
        let mut left: Vec<_> = left.map(|name| name.into_string().unwrap()).collect();
        left.sort();
        assert_eq!(left, ["again.idx", "again.pack", "unrelated.pack"]);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
