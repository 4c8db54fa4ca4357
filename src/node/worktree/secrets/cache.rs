//! Keeps plaintexts outside the tree, in directories that only their owner can read.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder};
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use ecconfigd_base::files::{self, if_present};
use ecconfigd_base::message::{Message, log_warning};
use ecconfigd_base::print::printable;
use git2::Oid;

use super::PLAINTEXT_MODE;
use crate::paths::remove_file;
use crate::tree_files::split_name;
use crate::{Error, WorkingCopyPaths, disk};

/// Leaves room for a suffix within the file system's limit.
const MAX_NAME_BYTES: usize = 200;

/// The plaintexts that a working copy knows, by the blob ID of their ciphertext. A revert needs no other source.
pub struct SecretCache {
    directory: PathBuf,
    displaced: PathBuf,
}

impl SecretCache {
    /// The cache of the working copy at `paths`. Nothing exists on disk until there is a secret.
    pub fn of(paths: &WorkingCopyPaths) -> Self {
        Self { directory: paths.state.join("secrets"), displaced: paths.state.join("displaced") }
    }

    /// Whether anything has ever been cached.
    pub fn exists(&self) -> bool {
        self.directory.exists()
    }

    /// The directory for files that were found where a plaintext belongs.
    pub fn displaced(&self) -> &Path {
        &self.displaced
    }

    /// Stores the plaintext of a ciphertext durably.
    pub fn insert(&self, blob: Oid, plaintext: &[u8]) -> Result<(), Error> {
        write_private(&self.directory, &self.file(blob), plaintext)
    }

    /// Records that a `*.age` file is not a secret, because its subcluster has no key.
    pub fn mark_ordinary(&self, subcluster: &str, blob: Oid) -> Result<(), Error> {
        write_private(&self.directory, &self.marker(subcluster, blob), b"")
    }

    /// Records which recipient a cached plaintext was encrypted to. The ciphertext does not show that.
    pub fn mark_recipient(&self, blob: Oid, recipient: &str) -> Result<(), Error> {
        if !self.has(blob) {
            return Ok(());
        }
        write_private(&self.directory, &self.recipient_marker(blob, recipient), b"")
    }

    /// Whether [`Self::mark_recipient`] has recorded this recipient.
    pub fn has_recipient(&self, blob: Oid, recipient: &str) -> bool {
        self.recipient_marker(blob, recipient).exists()
    }

    /// Every cached plaintext.
    pub fn plaintexts(&self) -> Result<Vec<Vec<u8>>, Error> {
        self.plaintexts_except(&BTreeSet::new())
    }

    pub(crate) fn plaintexts_except(&self, blobs: &BTreeSet<Oid>) -> Result<Vec<Vec<u8>>, Error> {
        let files = self.files()?.into_iter();
        let files = files.filter(|file| file.extension().is_none() && !belongs_to(file, blobs));
        files.filter_map(|file| read(&file).transpose()).collect()
    }

    pub(crate) fn get(&self, blob: Oid) -> Result<Option<Vec<u8>>, Error> {
        read(&self.file(blob))
    }

    /// Like [`Self::get`], for a plaintext that must exist.
    pub(crate) fn read(&self, blob: Oid) -> Result<Vec<u8>, Error> {
        let file = self.file(blob);
        fs::read(&file).map_err(Error::file(&file))
    }

    pub(crate) fn has(&self, blob: Oid) -> bool {
        self.file(blob).exists()
    }

    pub(crate) fn is_ordinary(&self, subcluster: &str, blob: Oid) -> bool {
        self.marker(subcluster, blob).exists()
    }

    /// Deletes everything that does not belong to these blobs, including files left by a killed command.
    pub(crate) fn retain(&self, blobs: &BTreeSet<Oid>) -> Result<(), Error> {
        let files = self.files()?;
        files.iter().filter(|file| !belongs_to(file, blobs)).try_for_each(|file| remove_file(file))
    }

    /// Like [`Self::save`], unless the file has the content of a cached plaintext.
    pub(crate) fn save_if_edited(&self, file: &Path, tree_path: &[u8]) -> Result<(), Error> {
        if let Ok(Some(content)) = content_of(file) {
            for cached in self.files()? {
                let has_size =
                    cached.metadata().is_ok_and(|metadata| metadata.len() == content.len() as u64);
                if has_size && read(&cached)?.as_ref() == Some(&content) {
                    return Ok(());
                }
            }
        }
        self.save(file, tree_path)
    }

    /// Copies a file that is about to be replaced or removed. A backup in the tree could be committed.
    ///
    /// An unreadable file, such as a key that root has created, is moved instead. An error would block every update.
    pub(crate) fn save(&self, file: &Path, tree_path: &[u8]) -> Result<(), Error> {
        let content = match content_of(file) {
            Ok(None) => return Ok(()),
            Err(Error::File { source, .. }) if source.kind() == ErrorKind::PermissionDenied => None,
            content => content?,
        };
        let name = split_name(tree_path).1;
        let name = &name[..name.len().min(MAX_NAME_BYTES)];
        for number in 1_u64.. {
            let copy = [name, format!(".{number}").as_bytes()].concat();
            let copy = disk::join(&self.displaced, &copy);
            match (disk::metadata(&copy)?, &content) {
                (Some(_), Some(content))
                    if fs::read(&copy).is_ok_and(|saved| saved == *content) => {}
                (Some(_), _) => continue,
                (None, Some(content)) => write_private(&self.displaced, &copy, content)?,
                (None, None) => {
                    create_private(&self.displaced)?;
                    let moved = fs::rename(file, &copy);
                    let synced = moved.and_then(|()| files::sync_dir(&self.displaced));
                    synced.map_err(Error::file(file))?;
                }
            }
            log_warning(
                Message::new(format!(
                    "{} had content that is not in a committed secret",
                    printable(tree_path)
                ))
                .note(format!("it was saved as {}", copy.display())),
            );
            break;
        }
        Ok(())
    }

    fn file(&self, blob: Oid) -> PathBuf {
        self.directory.join(blob.to_string())
    }

    fn marker(&self, subcluster: &str, blob: Oid) -> PathBuf {
        self.directory.join(format!("{blob}.{subcluster}.ordinary"))
    }

    fn recipient_marker(&self, blob: Oid, recipient: &str) -> PathBuf {
        self.directory.join(format!("{blob}.{recipient}"))
    }

    fn files(&self) -> Result<Vec<PathBuf>, Error> {
        let list = || fs::read_dir(&self.directory)?.map(|entry| Ok(entry?.path())).collect();
        Ok(if_present(list()).map_err(Error::file(&self.directory))?.unwrap_or_default())
    }
}

fn belongs_to(file: &Path, blobs: &BTreeSet<Oid>) -> bool {
    let blob = file.file_name().and_then(|name| name.to_str()?.split('.').next());
    blob.and_then(|blob| Oid::from_str(blob).ok()).is_some_and(|id| blobs.contains(&id))
}

fn read(file: &Path) -> Result<Option<Vec<u8>>, Error> {
    if_present(fs::read(file)).map_err(Error::file(file))
}

/// A file's content, or a link's target.
pub(super) fn content_of(file: &Path) -> Result<Option<Vec<u8>>, Error> {
    let mode = disk::metadata(file)?.and_then(|metadata| disk::git_mode(&metadata));
    mode.map(|mode| disk::content(file, mode)).transpose()
}

fn create_private(directory: &Path) -> Result<(), Error> {
    if directory.is_dir() {
        return Ok(());
    }
    let created = DirBuilder::new().mode(0o700).create(directory);
    let synced = created.and_then(|()| directory.parent().map_or(Ok(()), files::sync_dir));
    synced.map_err(Error::file(directory))
}

fn write_private(directory: &Path, file: &Path, content: &[u8]) -> Result<(), Error> {
    create_private(directory)?;
    files::replace(file, content, PLAINTEXT_MODE, None).map_err(Error::file(file))
}
