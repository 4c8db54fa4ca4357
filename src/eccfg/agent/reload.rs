//! Makes the mail server read its configuration again.
//!
//! Before files change, a file records that this has to be done. So if a reload fails or eccfg is
//! killed, the next pull does it.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::Path;

use ecconfigd_base::time::timed;
use ecconfigd_momentum::ClusterBoot;
use ecconfigd_worktree::WorkingCopyPaths;

use super::shell::{console_command, failure_text, has_console, has_succeeded, run_command};
use crate::Error;
use crate::output::logging::tell_journal;
use crate::session::Session;

/// What the mail server's console is asked.
const REQUEST: &str = "config reload";
/// The variable that replaces the command, in the environment or the file `environment`.
const VARIABLE: &str = "ECCFG_RELOAD";

/// Records that the mail server has to reload.
pub fn set_pending(paths: &WorkingCopyPaths) -> Result<(), Error> {
    let file = paths.pending_reload();
    File::create(&file).map(drop).map_err(Error::file(&file))
}

/// Whether the mail server has to reload.
pub fn is_pending(paths: &WorkingCopyPaths) -> bool {
    paths.pending_reload().exists()
}

/// Records that the mail server need not reload.
pub fn clear_pending(paths: &WorkingCopyPaths) -> Result<(), Error> {
    remove_file(&paths.pending_reload())
}

fn remove_file(file: &Path) -> Result<(), Error> {
    match fs::remove_file(file) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(Error::file(file)(error)),
        _ => Ok(()),
    }
}

/// The command that makes the mail server reload. `None` if nobody has set one and the console of the mail
/// server is not installed.
///
/// # Errors
/// If the settings of the node cannot be read.
pub fn reload_command(session: &Session) -> Result<Option<String>, Error> {
    match session.variable(VARIABLE)?.filter(|command| !command.trim().is_empty()) {
        Some(command) => Ok(Some(command)),
        None if has_console(session) => console_command(session, REQUEST).map(Some),
        None => Ok(None),
    }
}

/// Whether an update makes the mail server reload: not if nobody is there to tell, and not if
/// cluster.boot leaves that to the administrator.
///
/// # Errors
/// If the settings of the node cannot be read.
pub fn is_done_here(session: &Session) -> Result<bool, Error> {
    let is_left_out = |boot: ClusterBoot| !boot.reload_config_on_update;
    Ok(!session.cluster_boot()?.is_some_and(is_left_out) && reload_command(session)?.is_some())
}

/// Makes the mail server reload. If there is no command for that, a warning says so once, and not after
/// each update, and the reload stays pending until there is one.
///
/// # Errors
/// [`Error::Reload`] if the command fails or is not there: the reload is then still pending.
pub fn reload(session: &Session, paths: &WorkingCopyPaths) -> Result<(), Error> {
    let failure = "the files are up to date, but the running process was not told to reload";
    reload_or_tell(session, paths, failure)
}

/// Does the same, with this sentence for a failure.
fn reload_or_tell(session: &Session, paths: &WorkingCopyPaths, failure: &str) -> Result<(), Error> {
    let told = paths.told_of_no_reload();
    let Some(command) = reload_command(session)? else {
        if !told.exists() {
            session.output.warn(format_args!(
                "no mail server was told to reload, because ec_console is not installed: {VARIABLE} in {} \
                 can name another command",
                session.layout.environment().display()
            ));
            File::create(&told).map_err(Error::file(&told))?;
        }
        return Ok(());
    };
    remove_file(&told)?;
    run_reload(session, &command).map_err(|why| {
        Error::Reload(format!("{failure}, which the next pull tries again: {why}"))
    })?;
    clear_pending(paths)
}

/// Tells that an update was cut short before its files were accepted, and that the earlier ones are back. The mail
/// server may have read the new ones, so it reloads. If that fails, it is tried again by the next pull.
///
/// # Errors
/// If the settings of the node cannot be read.
pub fn after_interrupted_trial(session: &Session, paths: &WorkingCopyPaths) -> Result<(), Error> {
    let message = "an update was cut short before its files were accepted: this node has gone back to the earlier \
                   ones";
    session.output.warn(message);
    tell_journal(message);
    match is_pending(paths) && is_done_here(session)? {
        true => reload_earlier_files(session, paths),
        false => Ok(()),
    }
}

/// Makes the mail server read the files again that it had before an update. If it does not, a warning says so, and
/// the next pull tries it again.
///
/// # Errors
/// If the settings of the node cannot be read.
pub fn reload_earlier_files(session: &Session, paths: &WorkingCopyPaths) -> Result<(), Error> {
    let failure = "the mail server does not reload the earlier files either";
    match reload_or_tell(session, paths, failure) {
        Err(error @ Error::Reload(_)) => {
            session.output.warn(error);
            Ok(())
        }
        reloaded => reloaded,
    }
}

/// Runs the command that makes the mail server reload. The error has the command, and why it has failed.
pub fn run_reload(session: &Session, command: &str) -> Result<(), String> {
    let output = timed(format_args!("reload: {command}"), || run_command(session, command, b""));
    match output {
        Ok(output) if has_succeeded(&output) => Ok(()),
        Ok(output) => Err(format!("{command}: {}", failure_text(&output))),
        Err(why) => Err(format!("{command}: {why}")),
    }
}
