//! Makes eccfg run as the service's user when root calls it.
//!
//! The working copy must belong to that user, who updates it without root.

use std::fs::{self, DirEntry, Metadata, OpenOptions, Permissions};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};

use ecconfigd_accounts::SERVICE;
use ecconfigd_base::files;
use ecconfigd_base::layout::Layout;
use ecconfigd_worktree::WorkingCopyPaths;
use nix::fcntl::{AtFlags, OFlag};
use nix::unistd::{User, fchownat, geteuid};

use super::LoginAs;
use crate::Error;
use crate::session::Session;

/// Goes on as the service's user, if root has called eccfg. What tells who the caller is and what the
/// password is are read before, because only root may be able to.
pub fn drop_privileges(session: &Session) -> Result<(), Error> {
    session.caller();
    if session.options.password_file.is_some() {
        session.credentials(LoginAs::Caller)?;
    }
    become_service_user(&session.layout, || session.paths())
}

/// Becomes the service's user if root asks something about the installation of the system, and changes no file.
///
/// # Errors
/// [`Error::Refused`] if the user cannot be changed.
pub fn become_service_user_to_look(layout: &Layout) -> Result<(), Error> {
    if !geteuid().is_root() || layout.root() != Path::new("/") {
        return Ok(());
    }
    match User::from_name(SERVICE).map_err(user_error)? {
        Some(user) => files::become_user(&user).map_err(user_error),
        None => Ok(()),
    }
}

fn user_error(errno: nix::Error) -> Error {
    Error::refused(format!("cannot become the user {SERVICE}: {}", errno.desc()), [])
}

/// Gives the working copy to the service's user and becomes that user. Does nothing if this process
/// is not root's, or if the installation is not that of the system but below another root
/// directory. Must be called before a second thread is started.
///
/// # Errors
/// [`Error::File`] if the files cannot be given away, [`Error::Refused`] if the user cannot be
/// changed.
fn become_service_user(
    layout: &Layout,
    paths: impl FnOnce() -> Result<WorkingCopyPaths, Error>,
) -> Result<(), Error> {
    if !geteuid().is_root() || layout.root() != Path::new("/") {
        return Ok(());
    }
    refuse_foreign_link(&layout.working_copy())?;
    let Some(user) = User::from_name(SERVICE).map_err(user_error)? else { return Ok(()) };
    let (etc, paths) = (layout.etc(), paths()?);
    allow_exchange(&etc, &user).map_err(Error::file(&etc))?;
    // `eccfg bootstrap` replaces this file, and every pull reads it.
    let boot = layout.cluster_boot();
    for tree in [&layout.eccfg(), &boot, &paths.parent().join(".eccfg"), &paths.tree] {
        hand_over(tree, &user).map_err(Error::file(tree))?;
    }
    files::become_user(&user).map_err(user_error)
}

/// Refuses a link that another user than root has put in place of the working copy: it could lead
/// root to any files.
fn refuse_foreign_link(tree: &Path) -> Result<(), Error> {
    match fs::symlink_metadata(tree) {
        Ok(metadata) if metadata.is_symlink() && metadata.uid() != 0 => Err(Error::refused(
            format!(
                "{} is a symbolic link that is not root's, and is not followed",
                tree.display()
            ),
            [&format!("run this as {SERVICE}")],
        )),
        _ => Ok(()),
    }
}

/// Allows the user to create files in this directory and to rename their own, and no others:
/// scripts that root runs read files beside the working copy.
fn allow_exchange(directory: &Path, user: &User) -> io::Result<()> {
    const STICKY_AND_WRITABLE: u32 = 0o1070;
    fs::create_dir_all(directory)?;
    let metadata = fs::metadata(directory)?;
    if metadata.uid() == user.uid.as_raw() {
        return Ok(());
    }
    chown(directory, None, Some(user.gid.as_raw()))?;
    let mode = metadata.mode() & 0o7777 | STICKY_AND_WRITABLE;
    fs::set_permissions(directory, Permissions::from_mode(mode))
}

/// Gives a tree to the user, if it exists and nobody but root can put another one in its place.
fn hand_over(tree: &Path, user: &User) -> io::Result<()> {
    match is_fixed(tree.parent().unwrap_or(tree))? {
        true => files::if_present(give_tree(tree, user, None)).map(drop),
        false => Ok(()),
    }
}

/// Whether nobody but root can put another directory in place of this one. The directory itself may
/// belong to another user.
fn is_fixed(directory: &Path) -> io::Result<bool> {
    let parent = directory.parent().unwrap_or(directory);
    Ok(files::is_controlled_by_root(directory)?
        || !directory.is_symlink() && files::is_controlled_by_root(parent)?)
}

/// Gives everything in a tree to the user, who may change its directories meanwhile. So each entry
/// is opened first, without following links, and the opened file is given away, whatever its name
/// leads to by then. What is mounted in the tree is not part of it: `mount` is the one that the
/// directory above lies on.
fn give_tree(path: &Path, user: &User, mount: Option<u64>) -> io::Result<()> {
    let flags = (OFlag::O_PATH | OFlag::O_NOFOLLOW).bits();
    let opened = OpenOptions::new().read(true).custom_flags(flags).open(path)?;
    let own_mount = files::mount_id(&opened)?;
    if mount.is_some_and(|mount| mount != own_mount) {
        return Ok(());
    }
    let metadata = opened.metadata()?;
    if !belongs_to(&metadata, user) && may_be_given(&metadata) {
        fchownat(&opened, "", Some(user.uid), Some(user.gid), AtFlags::AT_EMPTY_PATH)?;
    }
    if metadata.is_dir() {
        let directory = PathBuf::from(format!("/proc/self/fd/{}", opened.as_raw_fd()));
        for entry in fs::read_dir(&directory)? {
            files::if_present(entry.and_then(|entry| give_entry(&entry, user, own_mount)))?;
        }
    }
    Ok(())
}

/// Gives one directory entry to the user. Most files belong to the user already, which one system
/// call shows.
fn give_entry(entry: &DirEntry, user: &User, mount: u64) -> io::Result<()> {
    let metadata = entry.metadata()?;
    match belongs_to(&metadata, user) && !metadata.is_dir() {
        true => Ok(()),
        false => give_tree(&entry.path(), user, Some(mount)),
    }
}

fn belongs_to(metadata: &Metadata, user: &User) -> bool {
    metadata.uid() == user.uid.as_raw()
}

/// Whether an entry may be given to the user. Only root or its owner can have put a directory here.
/// But a user can move a file here that they cannot read, or give it a second name here. So only
/// files of root with a single name are given away.
fn may_be_given(metadata: &Metadata) -> bool {
    metadata.is_dir() || metadata.uid() == 0 && metadata.nlink() == 1
}
