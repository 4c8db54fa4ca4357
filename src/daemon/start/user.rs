//! Drops root privileges. If root starts the server manually, for example to watch its log, it must not leave files
//! that the service cannot write later. Nor may the service user be able to trick root into writing other files.

use std::fs;
use std::os::unix::fs::{MetadataExt, chown};
use std::path::Path;

use ecconfigd_accounts::SERVICE;
use ecconfigd_base::files;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::state_format;
use nix::unistd::{User, geteuid};

use super::first_start;
use crate::daemon::args::{Args, HostCommand};
use crate::daemon::failure::Failure;

/// Switches to the owner of the state directory when running as root on the system installation. Must be called before
/// any thread is spawned.
pub(crate) fn become_service(args: &mut Args) -> Result<(), Failure> {
    let layout = args.layout();
    if !is_root_on_system_installation(&layout)
        || args.command.as_ref().is_some_and(HostCommand::opens_callers_file)
    {
        return Ok(());
    }
    let is_server = args.command.is_none();
    let Some(user) = server_user(&layout)? else {
        if is_server {
            args.warnings.push(format!(
                "running as root, because the user {SERVICE} does not exist; create it, or use --root"
            ));
        }
        return Ok(());
    };
    if is_server || !layout.state().exists() {
        create_state_owned_by(&layout, &user)?;
    }
    files::become_user(&user)
        .map_err(|error| Failure::system(format!("cannot switch to user {}: {error}", user.name)))
}

fn server_user(layout: &Layout) -> Result<Option<User>, Failure> {
    files::server_user(layout, SERVICE)
        .map_err(|error| Failure::system(format!("cannot look up the server's user: {error}")))
}

fn is_root_on_system_installation(layout: &Layout) -> bool {
    geteuid().is_root() && layout.root() == Path::new("/")
}

/// Creates the state directory if it is missing, owned by the service user.
pub(crate) fn create_state(layout: &Layout) -> Result<(), Failure> {
    match server_user(layout)? {
        Some(user) if is_root_on_system_installation(layout) => {
            create_state_owned_by(layout, &user)
        }
        _ => first_start::create_state(layout),
    }
}

/// Creates the directory as root, and makes `user` its owner unless it already belongs to someone other than root.
fn create_state_owned_by(layout: &Layout, user: &User) -> Result<(), Failure> {
    state_format::check(layout)?;
    first_start::create_state(layout)?;
    let state = layout.state();
    let failed = |error| Failure::cannot_create(format!("cannot use {}: {error}", state.display()));
    if fs::metadata(&state).map_err(failed)?.uid() != 0 {
        return Ok(());
    }
    let owner = user.uid.as_raw();
    let group = user.gid.as_raw();
    chown(&state, Some(owner), Some(group)).map_err(failed)
}
