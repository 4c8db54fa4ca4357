//! `ecconfigd restore`

use std::path::{Path, PathBuf};

use ecconfigd_backup::{self as backup, RestoreMode};
use ecconfigd_base::files;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::print;
use ecconfigd_git::libgit2;
use nix::unistd::geteuid;

use super::cluster_name::cluster_name;
use super::failure::Failure;
use super::{audit, backup_file, lock, system_limits, user, verify};

/// Restores a backup into the directory of this layout.
///
/// # Errors
/// If the backup is damaged, the server is running, or the directory is not empty or cannot be
/// written.
pub(super) fn restore(
    layout: &Layout,
    file: &Path,
    bases: &[PathBuf],
    member: bool,
    force_new_cluster: bool,
) -> Result<(), Failure> {
    system_limits::set_umask();
    libgit2::configure().map_err(Failure::system)?;
    let form = match (member, force_new_cluster) {
        (true, _) => RestoreMode::Member,
        (_, true) => RestoreMode::NewCluster,
        _ => RestoreMode::Alone,
    };
    let (archive, bases) = (backup_file::open(file)?, backup_file::open_all(bases)?);
    // After root has opened the archive, the owner of the directory restores it, and owns the files
    // so.
    user::make_state(layout)?;
    let state = layout.state();
    let no_rights = |e| Failure::config(format!("cannot use {}: {e}", state.display()));
    let _owner = files::act_as_owner_of(&state).map_err(no_rights)?;
    let _lock = lock::take(layout)?;
    let host = cluster_name(layout);
    let stands = backup::restore(layout, archive, bases, form, &host)?;
    audit::note(layout, format!("restored this server from {}", file.display()));
    if form == RestoreMode::Member {
        print::line(
            "Key, certificate and accounts are back. Start the server (systemctl start ecconfigd): it becomes a member with another number and gets everything from the others. If they do not know its key any more, let it in: eccfg join HOST.",
        );
        return Ok(());
    }
    stands.iter().for_each(|(name, stand)| print::line(verify::line(name, stand)));
    print::line("All is back. Start the server: systemctl start ecconfigd.");
    if form == RestoreMode::NewCluster {
        print::line(
            "It stands alone. Let the others in again: eccfg join HOST on each, and restart it.",
        );
    }
    if geteuid().is_root() && layout.root() == Path::new("/") {
        print::line("What is restored belongs to root, because there is no user ecuser.");
    }
    Ok(())
}
