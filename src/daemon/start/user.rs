//! Drops root privileges. If root starts the server manually, for example to watch its log, it must not leave files
//! that the service cannot write later. Nor may the service user be able to trick root into writing other files.

use std::os::unix::fs::{MetadataExt, chown};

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
    let switches_later = args.command.as_ref().is_some_and(HostCommand::opens_callers_file);
    if !geteuid().is_root() || !layout.is_system() || switches_later {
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
        create_state(&layout)?;
    }
    files::become_user(&user)
        .map_err(|error| Failure::system(format!("cannot switch to user {}: {error}", user.name)))
}

fn server_user(layout: &Layout) -> Result<Option<User>, Failure> {
    let name = layout.server_user();
    User::from_name(&name)
        .map_err(|error| Failure::system(format!("cannot look up user {name}: {error}")))
}

/// Creates the state directory if it is missing. If it belongs to root, gives it to the server's user.
pub(crate) fn create_state(layout: &Layout) -> Result<(), Failure> {
    let Some(user) = server_user(layout)?.filter(|_| geteuid().is_root() && layout.is_system())
    else {
        return first_start::create_state(layout);
    };
    state_format::check(layout)?;
    first_start::create_state(layout)?;
    let state = layout.state();
    let failed = |error| Failure::cannot_create(format!("cannot use {}: {error}", state.display()));
    if state.metadata().map_err(failed)?.uid() != 0 {
        return Ok(());
    }
    chown(&state, Some(user.uid.as_raw()), Some(user.gid.as_raw())).map_err(failed)
}
