//! Removes the files that a crash left in a repository.

use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use ecconfigd_git::pack_intake::{INCOMING_PREFIX, remove_abandoned};

use super::corruption::remove_if_exists;
use crate::segments;
use crate::updates::{intent_record, overrides};

/// Removes quarantines, lock files and temporary files. Only the server that owns the repository may call this, and
/// only before serving it, when none of them can be in use.
pub(crate) fn clean_up(repository: &Path) -> io::Result<()> {
    let objects = repository.join("objects");
    remove_abandoned(&objects, INCOMING_PREFIX, &objects, Duration::ZERO)?;
    let cache = repository.join(segments::DIR);
    if cache.exists() {
        remove_abandoned(&cache, segments::TEMP_PREFIX, &objects, Duration::ZERO)?;
    }
    remove_orphaned_indexes(&objects.join("pack"))?;
    for file in ["HEAD", "packed-refs", "config"] {
        remove_if_exists(&repository.join(format!("{file}.lock")))?;
    }
    for file in [intent_record::FILE, overrides::FILE] {
        remove_if_exists(&repository.join(format!("{file}.new")))?;
    }
    remove_locks(&repository.join("refs"))
}

/// A repack removes each pack before its index, so a crash can orphan the index.
fn remove_orphaned_indexes(packs: &Path) -> io::Result<()> {
    for entry in fs::read_dir(packs)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "idx")
            && !path.with_extension("pack").exists()
        {
            remove_if_exists(&path)?;
        }
    }
    Ok(())
}

fn remove_locks(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let path = entry.path();
        if entry.file_type()?.is_dir() {
            remove_locks(&path)?;
        } else if path.extension().is_some_and(|extension| extension == "lock") {
            // Ref names cannot end in `.lock`.
            remove_if_exists(&path)?;
        }
    }
    Ok(())
}
