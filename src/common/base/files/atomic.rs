//! Atomic file replacement: write a temporary file in the same directory, sync it, and rename it.

use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use nix::libc::{O_NOFOLLOW, O_NONBLOCK};
use nix::unistd::geteuid;
use tempfile::{Builder, NamedTempFile};

use super::if_present;
use super::owner::Owner;
use super::sync::sync_dir;

/// A new version of a file. Readers see the old version until [`AtomicFile::commit`]. Dropping it without a commit
/// deletes the new version.
pub struct AtomicFile {
    new: NamedTempFile,
    path: PathBuf,
}

impl AtomicFile {
    /// Creates an empty new version of `path`. Concurrent writers are allowed, and the last commit wins.
    pub fn create(path: &Path, mode: u32) -> io::Result<Self> {
        let mut prefix = path.file_name().unwrap_or_default().to_owned();
        prefix.push(".new-");
        // Unlike `tempfile_in`, this keeps the temporary name out of the error.
        let new = Builder::new().prefix(&prefix).make_in(directory_of(path), |temporary| {
            File::options().write(true).create_new(true).mode(mode).open(temporary)
        })?;
        Ok(Self { new, path: path.to_owned() })
    }

    /// Replaces the old version. The new version is durable when this returns.
    pub fn commit(self) -> io::Result<()> {
        // Synced before the rename, or a power loss could leave an incomplete file under the final name.
        self.new.as_file().sync_all()?;
        self.new.persist(&self.path)?;
        sync_dir(directory_of(&self.path))
    }
}

impl Write for AtomicFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.new.as_file_mut().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.new.as_file_mut().flush()
    }
}

/// Atomically and durably replaces or creates the file `path`. Writers are serialized, even across processes.
///
/// If root passes no `owner`, an existing file keeps its owner and a new file inherits the directory's owner.
pub fn replace(
    path: &Path,
    content: &(impl AsRef<[u8]> + ?Sized),
    mode: u32,
    owner: Option<Owner>,
) -> io::Result<()> {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".new");
    let new = create_locked(directory_of(path), &name)?;
    let owner = match owner {
        None if geteuid().is_root() => Some(inherited(path)?),
        requested => requested,
    };
    if let Some(owner) = owner {
        owner.chown(new.as_file())?;
    }
    new.as_file().set_permissions(Permissions::from_mode(mode))?;
    let mut new = AtomicFile { new, path: path.to_owned() };
    new.write_all(content.as_ref())?;
    new.commit()
}

/// Like [`replace`], with mode 0600. When root calls it, the file gets the directory's owner, because the server that
/// reads it usually runs unprivileged.
pub fn replace_private(path: &Path, content: &(impl AsRef<[u8]> + ?Sized)) -> io::Result<()> {
    let owner = if geteuid().is_root() {
        Some(Owner::of(&fs::metadata(directory_of(path))?))
    } else {
        None
    };
    replace(path, content, 0o600, owner)
}

/// Creates and locks the file `name`, waiting for any other writer that holds it.
fn create_locked(directory: &Path, name: &OsStr) -> io::Result<NamedTempFile> {
    let path = directory.join(name);
    loop {
        match Builder::new().prefix(name).rand_bytes(0).tempfile_in(directory) {
            Ok(new) => {
                new.as_file().lock()?;
                if is_at(new.as_file(), &path)? {
                    return Ok(new);
                }
                // Before we locked the file, another writer mistook it for a stale file and removed it.
                let _ = new.into_temp_path().keep();
            }
            Err(error) if error.kind() == ErrorKind::AlreadyExists => wait_or_remove(&path)?,
            Err(error) => return Err(error),
        }
    }
}

/// Waits for the writer that holds the lock. An unlocked file was left by a killed writer, and is removed.
fn wait_or_remove(path: &Path) -> io::Result<()> {
    let mut options = File::options();
    match options.read(true).custom_flags(O_NOFOLLOW | O_NONBLOCK).open(path) {
        Ok(file) => {
            file.lock()?;
            // A writer that has finished has renamed its file, and the name may now belong to the next one.
            if is_at(&file, path)? {
                if_present(fs::remove_file(path))?;
            }
            Ok(())
        }
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        // It is a symbolic link or some other non-regular file.
        Err(_) => if_present(fs::remove_file(path)).map(drop),
    }
}

/// Whether `path` still refers to this open file.
fn is_at(file: &File, path: &Path) -> io::Result<bool> {
    let file = file.metadata()?;
    let current = if_present(fs::symlink_metadata(path))?;
    Ok(current.is_some_and(|current| (file.dev(), file.ino()) == (current.dev(), current.ino())))
}

/// The owner of the existing file, falling back to the owner of its directory. A key that root writes manually must
/// stay readable by the service user.
fn inherited(path: &Path) -> io::Result<Owner> {
    let metadata = fs::symlink_metadata(path).or_else(|_| fs::metadata(directory_of(path)))?;
    Ok(Owner::of(&metadata))
}

fn directory_of(path: &Path) -> &Path {
    match path.parent() {
        Some(directory) if directory != Path::new("") => directory,
        _ => Path::new("."),
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[test]
    fn concurrent_writers_all_succeed_and_never_interleave() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        thread::scope(|scope| {
            for writer in 0..8 {
                let path = &path;
                let text = format!("{writer}").repeat(10_000);
                scope.spawn(move || {
                    (0..20).for_each(|_| replace(path, &text, 0o600, None).unwrap())
                });
            }
        });
        let text = fs::read_to_string(&path).unwrap();
        assert_eq!(text, text[..1].repeat(10_000));
        assert_eq!(fs::read_dir(&dir).unwrap().count(), 1);
    }

    #[test]
    fn stale_temporary_file_does_not_block_writers() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let stale = dir.path().join("file.new");
        fs::write(&stale, "stale").unwrap();
        replace(&path, "one", 0o600, None).unwrap();
        std::os::unix::fs::symlink("/nowhere", &stale).unwrap();
        replace(&path, "two", 0o600, None).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "two");
        assert!(!stale.is_symlink());
    }

    #[test]
    fn new_version_is_visible_after_commit_and_discarded_without_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        fs::write(&path, "old").unwrap();
        for is_committed in [false, true] {
            let mut new = AtomicFile::create(&path, 0o600).unwrap();
            new.write_all(b"new").unwrap();
            assert_eq!(fs::read_to_string(&path).unwrap(), "old");
            if is_committed {
                new.commit().unwrap();
            }
        }
        assert_eq!(fs::read_to_string(&path).unwrap(), "new");
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o600);
        assert_eq!(fs::read_dir(&dir).unwrap().count(), 1);
    }
}
