//! Ensures that `/var/ecconfigd` really holds the server's data. A server started on an empty directory would create a
//! new installation and serve the sample configuration to the nodes.

use std::{fs, process};

use ecconfigd_base::files::{self, Unavailable};
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::Message;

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

/// Starts watching the state directory, and exits the process as soon as it is replaced.
///
/// # Errors
/// If the directory was replaced during the previous run and now holds no data.
pub(crate) fn guard(layout: &Layout) -> Result<(), Failure> {
    let state = layout.state();
    // The exiting server leaves this file for the next start, outside the directory that was replaced.
    let marker = layout.runtime().join("state-replaced");
    if marker.exists() && !layout.accounts().exists() {
        return Err(Failure::temporary(
            Message::new(format!(
                "{} was replaced while the server was running, and now contains no data",
                state.display()
            ))
            .hint("mount or restore it")
            .hint(format!(
                "to start with a new, empty installation, run `rm {}`",
                marker.display()
            )),
        ));
    }
    let _ = fs::remove_file(&marker);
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
        // If the runtime directory is missing, systemd is not in use and will not restart the server.
        let _ = fs::write(marker, "");
        let _ = failure.report();
        logging::flush();
        process::exit(failure.code().into());
    };
    files::on_replacement(state.clone(), exit)
        .map_err(|error| Failure::system(format!("cannot watch {}: {error}", state.display())))
}
