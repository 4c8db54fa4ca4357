//! Swaps two files or directories atomically, so that every reader sees either the old or the new one.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::{env, io};

use ecconfigd_base::files::{mount_id, mount_points_below};
use nix::sys::statfs::{NFS_SUPER_MAGIC, OVERLAYFS_SUPER_MAGIC, statfs};
use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;
use tempfile::tempdir_in;

use crate::paths::WorkingCopyPaths;
use crate::{Error, disk};

pub fn exchange_files(one: &Path, other: &Path) -> io::Result<()> {
    renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE).map_err(io::Error::from)
}

/// Swaps the new tree with the old one, or moves it into place if there is no old tree. On failure,
/// nothing has been swapped.
pub fn exchange_trees(paths: &WorkingCopyPaths) -> Result<(), Error> {
    let new = &paths.other_tree;
    let tree = &paths.tree;
    match renameat_with(CWD, new, CWD, tree, RenameFlags::EXCHANGE) {
        Ok(()) => Ok(()),
        Err(Errno::NOENT) => fs::rename(new, tree).map_err(Error::file(tree)),
        Err(errno) => Err(exchange_error(tree, errno)),
    }
}

pub fn exchange_error(tree: &Path, errno: Errno) -> Error {
    match errno {
        Errno::BUSY => Error::TreeIsMounted(tree.to_owned()),
        Errno::XDEV => Error::LowerLayer(tree.to_owned()),
        Errno::INVAL | Errno::NOSYS => {
            let errno = nix::errno::Errno::from_raw(errno.raw_os_error());
            Error::NoExchange { tree: tree.to_owned(), errno }
        }
        _ => Error::file(tree)(errno.into()),
    }
}

/// Whether an update could swap a tree.
pub enum ExchangeSupport {
    /// It could.
    Supported,
    /// It would fail with this error.
    Unsupported(Error),
    /// Only a change in the tree's own directory would show it.
    Untested,
}

/// Finds out whether the tree can be swapped, without writing anywhere near it. The swap is tried in a temporary
/// directory on the same type of file system.
pub fn test_exchange(paths: &WorkingCopyPaths) -> Result<ExchangeSupport, Error> {
    let tree = &paths.tree;
    let mount_of =
        |path: &Path| File::open(path).and_then(|file| mount_id(&file)).map_err(Error::file(path));
    if mount_of(tree)? != mount_of(paths.parent())? {
        return Ok(ExchangeSupport::Unsupported(Error::TreeIsMounted(tree.clone())));
    }
    match ensure_no_mount_points(tree) {
        Err(error @ Error::MountInTree { .. }) => return Ok(ExchangeSupport::Unsupported(error)),
        other => other?,
    }

    let kind = statfs(tree).map_err(|errno| Error::file(tree)(errno.into()))?.filesystem_type();
    if kind == NFS_SUPER_MAGIC {
        return Ok(ExchangeSupport::Unsupported(exchange_error(tree, Errno::INVAL)));
    }

    // An overlay can swap new directories even if it cannot swap those of its image.
    let is_alike = |directory: &PathBuf| {
        kind != OVERLAYFS_SUPER_MAGIC
            && statfs(directory).is_ok_and(|other| other.filesystem_type() == kind)
    };
    let create =
        |directory: PathBuf| Some([tempdir_in(&directory).ok()?, tempdir_in(&directory).ok()?]);
    let directories = [env::temp_dir(), "/var/tmp".into(), "/dev/shm".into()];
    let Some([one, other]) = directories.into_iter().filter(is_alike).find_map(create) else {
        return Ok(ExchangeSupport::Untested);
    };
    Ok(match renameat_with(CWD, one.path(), CWD, other.path(), RenameFlags::EXCHANGE) {
        Ok(()) => ExchangeSupport::Supported,
        Err(errno) => ExchangeSupport::Unsupported(exchange_error(tree, errno)),
    })
}

/// Fails if anything is mounted inside the tree. A mount stays attached to its directory, so it would be swapped out
/// with the old tree, and its contents would be deleted along with that tree.
pub fn ensure_no_mount_points(tree: &Path) -> Result<(), Error> {
    let table = Path::new("/proc/self/mountinfo");
    let mount_points = mount_points_below(tree).map_err(Error::file(table))?;
    match mount_points.first() {
        None => Ok(()),
        Some(path) => Err(Error::MountInTree { path: path.clone(), tree: tree.to_owned() }),
    }
}

/// Makes the swap durable. Without that, a power failure could bring back the old tree after its files were deleted.
pub fn sync_exchange(paths: &WorkingCopyPaths) -> Result<(), Error> {
    disk::sync(paths.parent())
}
