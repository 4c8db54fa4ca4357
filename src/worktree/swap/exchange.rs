//! Swaps two files or directories atomically, so that every reader sees either the old or the new one.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use ecconfigd_base::files::mount_points_below;
use nix::unistd::syncfs;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;

use crate::Error;
use crate::paths::WorkingCopyPaths;

pub fn exchange_files(one: &Path, other: &Path) -> io::Result<()> {
    renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE).map_err(io::Error::from)
}

/// Syncs the new tree and swaps it with the old one, or moves it into place if there is no old tree. On failure,
/// nothing has been swapped.
pub fn exchange_trees(paths: &WorkingCopyPaths) -> Result<(), Error> {
    let (new, tree) = (&paths.other_tree, &paths.tree);
    sync_file_system(new)?;
    match renameat_with(CWD, new, CWD, tree, RenameFlags::EXCHANGE) {
        Ok(()) => Ok(()),
        Err(Errno::NOENT) => fs::rename(new, tree).map_err(Error::file(tree)),
        Err(Errno::BUSY) => Err(Error::TreeIsMounted(tree.clone())),
        Err(Errno::XDEV) => Err(Error::LowerLayer(tree.clone())),
        Err(errno @ (Errno::INVAL | Errno::NOSYS)) => {
            let errno = nix::errno::Errno::from_raw(errno.raw_os_error());
            Err(Error::NoExchange { tree: tree.clone(), errno })
        }
        Err(errno) => Err(Error::file(tree)(errno.into())),
    }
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

/// Makes the swap durable.
pub fn sync_exchange(paths: &WorkingCopyPaths) -> Result<(), Error> {
    let parent = paths.parent();
    File::open(parent).and_then(|parent| parent.sync_all()).map_err(Error::file(parent))
}

pub fn sync_file_system(tree: &Path) -> Result<(), Error> {
    let directory = File::open(tree).map_err(Error::file(tree))?;
    syncfs(directory).map_err(|errno| Error::file(tree)(errno.into()))
}
