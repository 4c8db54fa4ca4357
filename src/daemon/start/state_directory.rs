//! Ensures that `/var/ecconfigd` really holds the server's data. A server started on an empty directory would create a
//! new installation and serve the sample configuration to the nodes.

use std::{fs, process};

use ecconfigd_base::files::{self, Unavailable};
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::Message;
use ecconfigd_replication::is_new_installation;

use crate::daemon::failure::Failure;
use crate::daemon::logging;

/// Checks that the file systems with the server's files are mounted and visible.
///
/// # Errors
/// A missing mount is reported as a temporary failure, so that systemd and the init script retry.
pub(crate) fn check_available(layout: &Layout) -> Result<(), Failure> {
    let [key, certificate] =
        ["server.key", "server.crt"].map(|name| layout.certificates().join(name));
    let paths = [layout.repositories(), layout.cluster(), key, certificate, layout.etc()];
    paths.iter().try_for_each(|path| files::check_available(path)).map_err(|error| match error {
        Unavailable::NotMounted(..) => Failure::temporary(error),
        Unavailable::ProtectHome(..) => Failure::config(error),
    })
}

/// Fails if this host has had a site, and a start would create another.
///
/// # Errors
/// A temporary failure, so that the server starts by itself once a disk is mounted.
pub(crate) fn check_not_lost(layout: &Layout) -> Result<(), Failure> {
    let marker = layout.site_marker();
    let has_repositories =
        fs::read_dir(layout.repositories()).is_ok_and(|mut entries| entries.next().is_some());
    // An interrupted restore has recorded the format, and the start completes it.
    let has_data =
        !is_new_installation(layout) || has_repositories || layout.state_format().exists();
    if !marker.exists() || has_data {
        return Ok(());
    }
    Err(Failure::temporary(
        Message::new(format!(
            "{} has no data, but this host has had a site",
            layout.state().display()
        ))
        .note("if its disk is not mounted, mount it")
        .hint(format!(
            "to restore a backup, stop ecconfigd and run `ecconfigd restore {}/FILE`",
            layout.backups().display()
        ))
        .hint(format!("to start anew, or before `eccfg join HOST`, run `rm {}`", marker.display())),
    ))
}

/// Records that this host has a site, for [`check_not_lost`].
pub(crate) fn mark_host(layout: &Layout) {
    let marker = layout.site_marker();
    let create = || marker.parent().map_or(Ok(()), fs::create_dir_all).and(fs::write(&marker, ""));
    if !marker.exists()
        && let Err(error) = create()
    {
        tracing::warn!(
            "cannot create {}, so an unmounted disk would be taken for a new installation: {error}",
            marker.display()
        );
    }
}

/// Starts watching the state directory, and exits the process as soon as it is replaced.
pub(crate) fn guard(layout: &Layout) -> Result<(), Failure> {
    let state = layout.state();
    let failure = Failure::temporary(
        Message::new(format!(
            "{} was moved, unmounted or covered by a mount while the server was running",
            state.display()
        ))
        .note("exiting without writing to it")
        .hint(format!("to check it, run `findmnt --target {}`", state.display())),
    );
    // A graceful shutdown would save this server's state into the other directory.
    let exit = move || {
        let _ = failure.report();
        logging::flush();
        process::exit(failure.code().into());
    };
    files::on_replacement(state.clone(), exit)
        .map_err(|error| Failure::system(format!("cannot watch {}: {error}", state.display())))
}
