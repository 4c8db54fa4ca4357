//! Files that root owns, and that the service user can write through its group.
//!
//! With `fs.protected_regular`, root's shell and editors cannot write another user's file in a sticky directory.

use std::fs::{File, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::Path;

use ecconfigd_base::files::{opened_path, sync_dir};
use nix::fcntl::{AT_FDCWD, AtFlags};
use nix::libc::{O_NOFOLLOW, O_NONBLOCK, O_TMPFILE};
use nix::unistd::{User, linkat};
use tempfile::NamedTempFile;

/// The service user must not be able to make root fill the disk.
const MAX_COPIED: u64 = 64 << 10;

/// A file without a name, which root creates for the service user to publish. A command that fails leaves nothing.
pub struct NewSharedFile(File);

impl NewSharedFile {
    /// Requires root, and a file system that supports `O_TMPFILE`.
    pub fn create(directory: &Path, user: &User) -> io::Result<Self> {
        let file = File::options().write(true).custom_flags(O_TMPFILE).open(directory)?;
        grant_access(&file, 0o644, user)?;
        Ok(Self(file))
    }

    /// Atomically creates `path`. Fails if it exists.
    pub fn publish(&self, path: &Path, text: &str) -> io::Result<()> {
        let mut file = &self.0;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        linkat(AT_FDCWD, &opened_path(file), AT_FDCWD, path, AtFlags::AT_SYMLINK_FOLLOW)?;
        sync_dir(path.parent().unwrap_or(path))
    }
}

/// Shares an existing file of root or of the user. Links are left alone, because they could lead to any file.
pub fn share(path: &Path, user: &User) -> io::Result<()> {
    if !path.symlink_metadata()?.is_file() {
        return Ok(());
    }
    let file = File::options().read(true).custom_flags(O_NOFOLLOW | O_NONBLOCK).open(path)?;
    let metadata = file.metadata()?;
    if !metadata.is_file() || metadata.nlink() != 1 {
        return Ok(());
    }
    if metadata.uid() == 0 {
        grant_access(&file, metadata.mode(), user)?;
    } else if metadata.uid() == user.uid.as_raw() && metadata.len() <= MAX_COPIED {
        // With a chown, the user could choose the mode and the name of a file that seems to come from root.
        let mut copy = NamedTempFile::new_in(path.parent().unwrap_or(path))?;
        grant_access(copy.as_file(), metadata.mode(), user)?;
        io::copy(&mut file.take(MAX_COPIED), &mut copy)?;
        copy.as_file().sync_all()?;
        copy.persist(path)?;
    }
    Ok(())
}

/// Writes in place, because the sticky bit keeps the service user from replacing root's file.
pub fn overwrite(path: &Path, text: &str) -> io::Result<()> {
    let mut file = File::options().write(true).custom_flags(O_NOFOLLOW).open(path)?;
    // Until the truncation, readers must see empty lines instead of the rest of the old text.
    let padding = (file.metadata()?.len() as usize).saturating_sub(text.len());
    file.write_all((text.to_owned() + &"\n".repeat(padding)).as_bytes())?;
    file.set_len(text.len() as u64)?;
    file.sync_all()
}

/// Of `mode`, keeps only whether everybody can read the file.
fn grant_access(file: &File, mode: u32, user: &User) -> io::Result<()> {
    let mode = mode & 0o004 | 0o660;
    let metadata = file.metadata()?;
    if metadata.gid() == user.gid.as_raw() && metadata.mode() & 0o7777 == mode {
        return Ok(());
    }
    fchown(file, None, Some(user.gid.as_raw()))?;
    file.set_permissions(Permissions::from_mode(mode))
}
