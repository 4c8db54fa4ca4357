//! Backups that build on earlier ones. Packs never change, so most files of the repositories are in the backup
//! before. The manifest has their checksums, and any backup with the same file can supply it.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::path::Path;

use tar::Archive;

use super::Error;
use super::checksum::Checksum;
use super::reader::{Reader, make_dir};

/// The files that a backup has or builds on, and that the next one can leave out. All of it is read and compared
/// with its manifest, since a damaged backup would make the later ones worthless.
pub(super) fn files_of(backup: impl Read) -> Result<BTreeMap<String, Checksum>, Error> {
    let manifest = Reader::new(&mut Archive::new(backup))?.read(None)?;
    let files = manifest.files.into_iter().chain(manifest.inherited);
    Ok(files.filter(|(path, _)| path.contains("/objects/")).collect())
}

/// Adds these files to what has been extracted below `dir`.
pub(super) fn supply(
    dir: &Path,
    mut missing: BTreeMap<String, Checksum>,
    bases: Vec<Box<dyn Read>>,
) -> Result<(), Error> {
    for base in bases {
        let apart = tempfile::tempdir_in(dir).map_err(Error::file(dir))?;
        let files = Reader::new(&mut Archive::new(base))?.read(Some(apart.path()))?.files;
        for (path, _) in missing.extract_if(.., |path, sum| files.get(path) == Some(sum)) {
            let to = dir.join(&path);
            make_dir(to.parent().unwrap_or(dir))?;
            fs::rename(apart.path().join(&path), &to).map_err(Error::file(&to))?;
        }
    }
    match missing.len() {
        0 => Ok(()),
        count => Err(Error::Refused(format!(
            "this backup is incremental, and {count} of its files are in earlier ones: name each backup back to the last full one with --base FILE"
        ))),
    }
}
