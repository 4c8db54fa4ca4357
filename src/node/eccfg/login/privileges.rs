//! Switches from root to the service user.
//!
//! That user must own the working copy, because it updates the files without root privileges.

use std::fs::{self, DirBuilder, DirEntry, Metadata, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, chown};
use std::path::Path;

use ecconfigd_accounts::SERVICE;
use ecconfigd_base::files;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::{Message, log_warning};
use ecconfigd_client::trust::RootTrust;
use ecconfigd_worktree::WorkingCopyPaths;
use nix::fcntl::{AtFlags, OFlag};
use nix::unistd::{User, fchownat, geteuid};

use super::LoginAs;
use super::shared_file::{self, NewSharedFile};
use crate::Error;
use crate::cli::args::EccfgCommand;
use crate::session::Session;

/// Switches to the service user if running as root. First reads the caller's identity and password file, and opens
/// root's list of servers, because that may need root. `join` can still switch to the owner of the server's files.
pub fn drop_privileges(session: &mut Session, command: &EccfgCommand) -> Result<(), Error> {
    // A checkout belongs to the caller, and `UserContext::select` has verified that.
    if session.user.is_some() {
        return Ok(());
    }
    // The session caches both results.
    session.caller();
    if session.options.password_file.is_some() {
        session.credentials(LoginAs::Caller)?;
    }
    let adds_server = command.verification().is_some();
    let opened = RootTrust::open(&session.layout, adds_server);
    session.root_trust = if adds_server { Some(opened?) } else { opened.ok() };
    become_service_user(session, matches!(command, EccfgCommand::Join(_)))
}

/// Switches from root to the service user for a read-only command, without changing any file's owner.
pub fn drop_privileges_read_only(layout: &Layout) -> Result<(), Error> {
    if !geteuid().is_root() || !layout.is_system() {
        return Ok(());
    }
    match User::from_name(SERVICE).map_err(user_error)? {
        Some(user) => files::become_user(&user).map_err(user_error),
        None => Ok(()),
    }
}

fn user_error(errno: nix::Error) -> Error {
    Error::refused(format!("cannot switch to user {SERVICE}: {}", errno.desc()), [])
}

/// Chowns the working copy to the service user and switches to that user. Does nothing unless running as root without
/// `--root`. Must be called before any thread is spawned.
///
/// # Errors
/// [`Error::File`] if the files cannot be chowned, [`Error::Refused`] if the switch fails.
fn become_service_user(session: &mut Session, writes_server_files: bool) -> Result<(), Error> {
    let layout = &session.layout;
    if !geteuid().is_root() || !layout.is_system() {
        return Ok(());
    }
    reject_foreign_link(&layout.working_copy())?;
    let Some(user) = User::from_name(SERVICE).map_err(user_error)? else { return Ok(()) };
    let etc = layout.etc();
    let paths = session.paths()?;
    let environment = layout.environment();
    fs::create_dir_all(&etc).map_err(Error::file(&etc))?;
    reserve_for_root(&environment).map_err(Error::file(&environment))?;
    grant_directory_access(&etc, &user).map_err(Error::file(&etc))?;
    if only_root_can_replace(&etc).map_err(Error::file(&etc))? {
        session.new_cluster_boot = share_cluster_boot(layout, &user);
    }
    let mut trees = vec![layout.eccfg(), layout.working_copy()];
    // The service user can point a link anywhere, and `--wc` can name any directory, so neither justifies a chown.
    if !trees.contains(&paths.tree) && is_working_copy_of(&paths, &user) {
        trees.push(paths.tree);
    }
    for tree in &trees {
        // The service user must never own a file that root's scripts run.
        if !environment.starts_with(tree) {
            chown_if_safe(tree, &user).map_err(Error::file(tree))?;
        }
    }
    session.temporary_files = layout.fetched();
    // Few commands need the directory, and those report its absence.
    let _ = create_unlistable(&session.temporary_files, &user);
    let second = if writes_server_files { layout.server_user() } else { SERVICE.to_owned() };
    let second = User::from_name(&second).map_err(user_error)?;
    files::become_user_with_second(&user, second.as_ref().unwrap_or(&user)).map_err(user_error)
}

/// Creates a directory in which the user can create files, but can neither list nor watch them.
fn create_unlistable(directory: &Path, user: &User) -> io::Result<()> {
    const WRITE_AND_SEARCH_FOR_GROUP: u32 = 0o730;
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    chown(directory, None, Some(user.gid.as_raw()))?;
    fs::set_permissions(directory, Permissions::from_mode(WRITE_AND_SEARCH_FOR_GROUP))
}

/// Runs `work` as the owner of the server's files, who may not be the owner of the node's.
pub fn as_server_user<T>(work: impl FnOnce() -> T) -> Result<T, Error> {
    files::swap_users().map_err(user_error)?;
    let result = work();
    files::swap_users().map_err(user_error)?;
    Ok(result)
}

/// Lets both root and the user edit cluster.boot. If it is missing, returns the file that can become it.
fn share_cluster_boot(layout: &Layout, user: &User) -> Option<NewSharedFile> {
    let boot = layout.cluster_boot();
    match files::if_present(shared_file::share(&boot, user)) {
        Ok(Some(())) => None,
        // If this fails, the user creates the file, and root's next command shares it.
        Ok(None) => NewSharedFile::create(&layout.etc(), user).ok(),
        Err(error) => {
            let message = Message::new(format!("cannot set the owner of {}", boot.display()));
            log_warning(message.because(&error));
            None
        }
    }
}

/// Whether eccfg has created this working copy as `user`.
fn is_working_copy_of(paths: &WorkingCopyPaths, user: &User) -> bool {
    let is_owned =
        |path: &Path| fs::symlink_metadata(path).is_ok_and(|metadata| belongs_to(&metadata, user));
    is_owned(&paths.tree) && is_owned(&paths.state) && paths.is_eccfg_checkout()
}

/// Rejects a working copy that is a symbolic link not owned by root, which could redirect root to any file.
fn reject_foreign_link(tree: &Path) -> Result<(), Error> {
    match fs::symlink_metadata(tree) {
        Ok(metadata) if metadata.is_symlink() && metadata.uid() != 0 => Err(Error::refused(
            format!("refusing to follow symbolic link {}: it is not owned by root", tree.display()),
            [&format!("if you have created it, run `chown -h root {}`", tree.display())],
        )),
        _ => Ok(()),
    }
}

/// Creates a file that root's scripts run as shell code, because the sticky bit protects only the names that exist. An
/// existing file is never adopted: that would hide who wrote its content.
fn reserve_for_root(file: &Path) -> io::Result<()> {
    const MODE: u32 = 0o644;
    const WRITABLE_BY_OTHERS: u32 = 0o022;
    match OpenOptions::new().write(true).create_new(true).mode(MODE).open(file) {
        // The service user must be able to read it, whatever the umask is.
        Ok(created) => return created.set_permissions(Permissions::from_mode(MODE)),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
        Err(error) => return Err(error),
    }
    let metadata = fs::symlink_metadata(file)?;
    if metadata.uid() != 0 || metadata.is_file() && metadata.mode() & WRITABLE_BY_OTHERS != 0 {
        let file = file.display();
        log_warning(
            Message::new(format!("users other than root can change {file}"))
                .note("the mail server's start script runs this file as root")
                .hint(format!(
                    "check its content, then run `cp {file} /root/environment && install -m 644 \
                     /root/environment {file}`"
                )),
        );
    }
    Ok(())
}

/// Lets the user create files in this directory, but rename only their own. The restriction is needed because root's
/// scripts read files next to the working copy.
fn grant_directory_access(directory: &Path, user: &User) -> io::Result<()> {
    const STICKY_AND_WRITABLE: u32 = 0o1070;
    let metadata = fs::metadata(directory)?;
    if metadata.uid() == user.uid.as_raw() {
        return Ok(());
    }
    chown(directory, None, Some(user.gid.as_raw()))?;
    let mode = metadata.mode() & 0o7777 | STICKY_AND_WRITABLE;
    fs::set_permissions(directory, Permissions::from_mode(mode))
}

/// Chowns a tree to the user, if it exists and only root can replace it.
fn chown_if_safe(tree: &Path, user: &User) -> io::Result<()> {
    if only_root_can_replace(tree.parent().unwrap_or(tree))? {
        files::if_present(chown_tree(tree, user, None)).map(drop)
    } else {
        Ok(())
    }
}

/// Whether only root can replace this directory. The directory itself may belong to another user.
fn only_root_can_replace(directory: &Path) -> io::Result<bool> {
    let parent = directory.parent().unwrap_or(directory);
    Ok(files::is_controlled_by_root(directory)?
        || !directory.is_symlink() && files::is_controlled_by_root(parent)?)
}

/// Recursively chowns a tree to the user, who may be modifying it concurrently. To avoid races, each entry is opened
/// without following links and chowned through its descriptor. Mounts inside the tree are skipped: `mount` is the
/// parent directory's mount ID.
fn chown_tree(path: &Path, user: &User, mount: Option<u64>) -> io::Result<()> {
    let flags = (OFlag::O_PATH | OFlag::O_NOFOLLOW).bits();
    let opened = OpenOptions::new().read(true).custom_flags(flags).open(path)?;
    let own_mount = files::mount_id(&opened)?;
    if mount.is_some_and(|mount| mount != own_mount) {
        return Ok(());
    }
    let metadata = opened.metadata()?;
    // Only a link that root owns is followed to a working copy.
    if mount.is_none() && metadata.is_symlink() {
        return Ok(());
    }
    if !belongs_to(&metadata, user) && is_safe_to_chown(&metadata) {
        fchownat(&opened, "", Some(user.uid), Some(user.gid), AtFlags::AT_EMPTY_PATH)?;
    }
    if metadata.is_dir() {
        for entry in fs::read_dir(files::opened_path(&opened))? {
            files::if_present(entry.and_then(|entry| chown_entry(&entry, user, own_mount)))?;
        }
    }
    Ok(())
}

/// Has a fast path for files that already belong to the user, as most do.
fn chown_entry(entry: &DirEntry, user: &User, mount: u64) -> io::Result<()> {
    let metadata = entry.metadata()?;
    if belongs_to(&metadata, user) && !metadata.is_dir() {
        Ok(())
    } else {
        chown_tree(&entry.path(), user, Some(mount))
    }
}

fn belongs_to(metadata: &Metadata, user: &User) -> bool {
    metadata.uid() == user.uid.as_raw()
}

/// Whether an entry is safe to chown. Only root or its owner can have put a directory here. But a user can move or
/// hard-link a file here that they cannot read, so only root's files with a single link qualify.
fn is_safe_to_chown(metadata: &Metadata) -> bool {
    metadata.is_dir() || metadata.uid() == 0 && metadata.nlink() == 1
}
