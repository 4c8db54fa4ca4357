//! Incremental backups. Packs never change, so the previous backup already contains most repository files. The
//! manifest lists their checksums, and any backup with an identical file can supply it.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::path::Path;

use tar::Archive;

use super::Error;
use super::checksum::Checksum;
use super::reader::{Reader, create_dir_with_parents};

/// The files that a backup contains or inherits, which the next one can omit. Verifies the entire backup against its
/// manifest, because corruption would make every later backup useless.
pub(super) fn files_of(backup: impl Read) -> Result<BTreeMap<String, Checksum>, Error> {
    let manifest = Reader::new(&mut Archive::new(backup))?.read(None)?;
    let files = manifest.files.into_iter().chain(manifest.inherited);
    Ok(files.filter(|(path, _)| path.contains("/objects/")).collect())
}

/// Extracts the `missing` files from the base backups into `dir`.
pub(super) fn supply(
    dir: &Path,
    mut missing: BTreeMap<String, Checksum>,
    bases: Vec<Box<dyn Read>>,
) -> Result<(), Error> {
    for base in bases {
        let staging = tempfile::tempdir_in(dir).map_err(Error::file(dir))?;
        let files = Reader::new(&mut Archive::new(base))?.read(Some(staging.path()))?.files;
        for (path, _) in missing.extract_if(.., |path, sum| files.get(path) == Some(sum)) {
            let to = dir.join(&path);
            create_dir_with_parents(to.parent().unwrap_or(dir))?;
            fs::rename(staging.path().join(&path), &to).map_err(Error::file(&to))?;
        }
    }
    match missing.len() {
        0 => Ok(()),
        count => Err(Error::Rejected(format!(
            "this backup is incremental and needs {count} files from earlier backups\n\
             hint: pass each earlier backup, back to the last full one, with `--base FILE`"
        ))),
    }
}
