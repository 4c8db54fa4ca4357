//! Calls the command `ECCFG_HOOK` when an update is done and the mail server has reloaded.
//!
//! The changed paths are kept in a file until the command has succeeded, so that the next pull can call
//! it again, or call it when a reload works that has failed.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};

use ecconfigd_base::time::timed;
use ecconfigd_worktree::{UpdatedFiles, WorkingCopyPaths};

use super::shell::{failure_text, run_command};
use crate::Error;
use crate::session::Session;

/// The variable with the command, in the environment or the file `environment`.
const VARIABLE: &str = "ECCFG_HOOK";

/// Records what the command has to be told, if there is one.
pub fn add_changes(
    session: &Session,
    paths: &WorkingCopyPaths,
    updated: &UpdatedFiles,
) -> Result<(), Error> {
    if updated.files.is_empty() || session.variable(VARIABLE)?.is_none() {
        return Ok(());
    }
    let lines: Vec<u8> =
        updated.files.iter().flat_map(|(_, path)| [path, &b"\n"[..]].concat()).collect();
    let file = paths.untold_changes();
    let append = || -> io::Result<()> {
        File::options().create(true).append(true).open(&file)?.write_all(&lines)
    };
    append().map_err(Error::file(&file))
}

/// Whether the command has to be called.
pub fn is_pending(paths: &WorkingCopyPaths) -> bool {
    paths.untold_changes().exists()
}

/// Calls the command, if it has to be. Its standard input has the changed paths, one on each line.
///
/// # Errors
/// [`Error::Reload`] if the command fails: it is then still pending.
pub fn run(session: &Session, paths: &WorkingCopyPaths) -> Result<(), Error> {
    let file = paths.untold_changes();
    let changes = match fs::read(&file) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        changes => changes.map_err(Error::file(&file))?,
    };
    if let Some(command) = session.variable(VARIABLE)? {
        let output =
            timed(format_args!("hook: {command}"), || run_command(session, &command, &changes));
        let failure = match output {
            Ok(output) if output.status.success() => None,
            Ok(output) => Some(failure_text(&output)),
            Err(why) => Some(why),
        };
        if let Some(why) = failure {
            return Err(Error::Reload(format!(
                "the files are up to date, but {VARIABLE} has failed, which the next pull calls again: \
                 {command}: {why}"
            )));
        }
    }
    fs::remove_file(&file).map_err(Error::file(&file))
}
