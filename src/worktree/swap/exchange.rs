//! Exchanges two files or directories in one system call, so that every reader sees the old or the
//! new one.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use ecconfigd_base::files::mount_points_below;
use nix::unistd::syncfs;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;

use crate::Error;
use crate::paths::WorkingCopyPaths;

/// Exchanges two files.
pub fn exchange_files(one: &Path, other: &Path) -> io::Result<()> {
    renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE).map_err(io::Error::from)
}

/// Makes the new tree durable and exchanges it with the old one, or moves it into place if there is
/// no old tree. If this fails, nothing was exchanged.
pub fn exchange_trees(paths: &WorkingCopyPaths) -> Result<(), Error> {
    let (new, tree) = (&paths.other_tree, &paths.tree);
    sync_file_system(new)?;
    match renameat_with(CWD, new, CWD, tree, RenameFlags::EXCHANGE) {
        Ok(()) => Ok(()),
        Err(Errno::NOENT) => fs::rename(new, tree).map_err(Error::file(tree)),
        Err(Errno::BUSY) => Err(mount_point(tree)),
        Err(Errno::XDEV) => Err(of_lower_layer(tree)),
        Err(errno @ (Errno::INVAL | Errno::NOSYS)) => Err(cannot_exchange(tree, errno)),
        Err(errno) => Err(Error::file(tree)(errno.into())),
    }
}

/// Refuses a tree in which something is mounted. A mount stays with its directory: it would leave
/// the working copy with the old tree, and what is on it would be deleted with that.
pub fn refuse_mount_points(tree: &Path) -> Result<(), Error> {
    let table = Path::new("/proc/self/mountinfo");
    let mount_points = mount_points_below(tree).map_err(Error::file(table))?;
    match mount_points.first() {
        None => Ok(()),
        Some(path) => Err(Error::Refused(format!(
            "nothing was changed, for {} is a mount point, which an update would take out of the working \
             copy: mount it outside of {}, and put a symbolic link to it in its place",
            path.display(),
            tree.display()
        ))),
    }
}

/// Makes the exchange of the trees durable.
pub fn sync_exchange(paths: &WorkingCopyPaths) -> Result<(), Error> {
    let parent = paths.parent();
    File::open(parent).and_then(|parent| parent.sync_all()).map_err(Error::file(parent))
}

fn sync_file_system(tree: &Path) -> Result<(), Error> {
    let directory = File::open(tree).map_err(Error::file(tree))?;
    syncfs(directory).map_err(|errno| Error::file(tree)(errno.into()))
}

fn mount_point(tree: &Path) -> Error {
    Error::Refused(format!(
        "{} is a mount point, which cannot be exchanged: mount the directory above it instead",
        tree.display()
    ))
}

/// An overlay file system does not rename directories of its lower layers (overlayfs, `redirect_dir`).
fn of_lower_layer(tree: &Path) -> Error {
    let tree = tree.display();
    Error::Refused(format!(
        "{tree} is part of an image (a lower layer of an overlay file system), which cannot be exchanged: \
         put it on a volume, or make a copy of it once: cp -a {tree} {tree}.copy && rm -r {tree} && mv \
         {tree}.copy {tree}"
    ))
}

fn cannot_exchange(tree: &Path, errno: Errno) -> Error {
    Error::Refused(format!(
        "the file system of {} cannot exchange two directories ({}): put the working copy on another \
         one, such as ext4 or xfs",
        tree.display(),
        nix::errno::Errno::from_raw(errno.raw_os_error()).desc()
    ))
}
