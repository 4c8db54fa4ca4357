//! Writes files that the old tree does not have, or has in another version.

use std::ffi::OsStr;
use std::fs::{self, Metadata, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, lchown, symlink};
use std::path::{Path, PathBuf};

use super::extended_attributes;
use super::file_stat::FileStat;
use super::scan::ScannedFile;
use super::tree_files::{EXECUTABLE, FileVersion, LINK};
use crate::Error;

/// A file to be written.
pub struct NewFile {
    /// Its path on disk. Its directory exists.
    pub file: PathBuf,
    /// The version that it is.
    pub version: FileVersion,
    /// The content of that version.
    pub content: Vec<u8>,
    /// The file that it replaces, from which it takes owner, permissions and extended attributes.
    pub replaces: Option<(PathBuf, Metadata)>,
}

impl NewFile {
    /// Writes the file.
    pub fn write(&self) -> Result<ScannedFile, Error> {
        let metadata = self.write_with_metadata().map_err(Error::file(&self.file))?;
        Ok(ScannedFile { version: self.version, stat: Some(FileStat::of(&metadata)) })
    }

    fn write_with_metadata(&self) -> io::Result<Metadata> {
        create_file(&self.file, &self.content, self.version.mode)?;
        if let Some((old, before)) = &self.replaces {
            let mode = with_execute_bits(before.mode(), self.version.mode);
            copy_metadata(&self.file, old, before, mode)?;
        }
        fs::symlink_metadata(&self.file)
    }
}

/// Creates a file or link of this git mode; fails if there is one.
pub fn create_file(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    if mode == LINK {
        return symlink(OsStr::from_bytes(content), path);
    }
    let permissions = if mode == EXECUTABLE { 0o777 } else { 0o666 };
    let mut file = OpenOptions::new().write(true).create_new(true).mode(permissions).open(path)?;
    file.write_all(content)
}

/// `permissions` with the execute bits that belong to a git mode: for everybody who may read an
/// executable file, and for nobody on any other file.
pub fn with_execute_bits(permissions: u32, mode: u32) -> u32 {
    let readers = (permissions & 0o444) >> 2;
    match mode == EXECUTABLE {
        true if permissions & 0o100 == 0 => permissions | readers,
        true => permissions,
        false => permissions & !0o111,
    }
}

/// Gives a file or directory the owner and the extended attributes of `old`, whose metadata is
/// `before`, and the permissions `mode`. Links have no permissions, and what they lead to is left
/// alone.
pub fn copy_metadata(path: &Path, old: &Path, before: &Metadata, mode: u32) -> io::Result<()> {
    let current = fs::symlink_metadata(path)?;
    if (current.uid(), current.gid()) != (before.uid(), before.gid()) {
        // Only root may give files away. Anybody else keeps them.
        match lchown(path, Some(before.uid()), Some(before.gid())) {
            Err(error) if error.kind() != io::ErrorKind::PermissionDenied => return Err(error),
            _ => {}
        }
    }
    extended_attributes::copy(old, path);
    match current.is_symlink() || current.mode() & 0o7777 == mode & 0o7777 {
        true => Ok(()),
        false => fs::set_permissions(path, Permissions::from_mode(mode & 0o7777)),
    }
}
