//! Makes sure that `/var/ecconfigd` is the directory that holds the site. A server that starts on an empty
//! one creates a new site, and would serve the sample configuration to the nodes.

use std::{fs, process};

use ecconfigd_base::files::{self, Unavailable};
use ecconfigd_base::layout::Layout;

use crate::daemon::failure::Failure;
use crate::daemon::logging;

/// Checks that the file systems with the server's files are mounted and visible.
///
/// # Errors
/// A missing mount is temporary, so that systemd and the init script retry.
pub(crate) fn check_available(layout: &Layout) -> Result<(), Failure> {
    let [key, certificate] = ["server.key", "server.crt"].map(|it| layout.certificates().join(it));
    let paths = [layout.repositories(), layout.cluster(), key, certificate, layout.etc()];
    paths.iter().try_for_each(|path| files::check_available(path)).map_err(|error| match error {
        Unavailable::NotMounted(..) => Failure::temporary(error),
        Unavailable::ProtectHome(..) => Failure::config(error),
    })
}

/// Exits the process as soon as the directory is replaced.
///
/// # Errors
/// If that has happened to the previous process and the directory now holds no site.
pub(crate) fn guard(layout: &Layout) -> Result<(), Failure> {
    let (state, marker) = (layout.state(), layout.runtime().join("state-replaced"));
    if marker.exists() && !layout.accounts().exists() {
        return Err(Failure::temporary(format!(
            "{} was replaced under the running server and now holds no site. Mount or restore it. To create a new, empty site, run `rm {}`.",
            state.display(),
            marker.display(),
        )));
    }
    let _ = fs::remove_file(&marker);
    let failure = Failure::temporary(format!(
        "{0} was moved, unmounted or covered by a mount while the server was running. Exiting without writing to it. Check it with `findmnt --target {0}`.",
        state.display(),
    ));
    // An orderly stop would save this site's state into the other directory.
    let exit = move || {
        // Without that directory, there is no systemd to restart the server.
        let _ = fs::write(marker, "");
        failure.report();
        logging::flush();
        process::exit(failure.code().into());
    };
    files::on_replacement(state.clone(), exit)
        .map_err(|error| Failure::system(format!("cannot watch {}: {error}", state.display())))
}
