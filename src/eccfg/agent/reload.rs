//! Makes the mail server read its configuration again, and then calls `ECCFG_HOOK`. Both stay pending in the
//! [`AgentState`] until they have succeeded.

use ecconfigd_momentum::ClusterBoot;
use ecconfigd_worktree::WorkingCopyPaths;

use super::shell::{CommandFailure, ShellCommand, has_succeeded, mail_server_command};
use super::state::AgentState;
use crate::Error;
use crate::output::logging::tell_journal;
use crate::session::Session;

/// What the mail server's console is asked.
const REQUEST: &str = "config reload";
/// The variable that replaces the command, in the environment or the file `environment`.
const VARIABLE: &str = "ECCFG_RELOAD";
/// The variable with the hook.
pub const HOOK: &str = "ECCFG_HOOK";

/// The files are those of the newest revision, but they are not known to be in use.
#[derive(Debug, thiserror::Error)]
pub enum ReloadError {
    #[error(
        "the files are up to date, but the running process was not told to reload, which the next pull tries again: {0}"
    )]
    Reload(CommandFailure),
    #[error(
        "the files are up to date, but {HOOK} has failed, which the next pull calls again: {0}"
    )]
    Hook(CommandFailure),
    /// With the reason from [`super::revert::Probation`].
    #[error("the mail server does not confirm the revision that this node has: {0}")]
    Unconfirmed(String),
}

/// Records whether the mail server has to reload.
pub fn set_pending(paths: &WorkingCopyPaths, is_pending: bool) -> Result<(), Error> {
    AgentState::update(&paths.state, |record| record.reload_pending = is_pending)
}

/// The command that makes the mail server reload. `None` if nobody has set one and the console of the mail
/// server is not installed.
///
/// # Errors
/// If the settings of the node cannot be read.
pub fn reload_command(session: &Session) -> Result<Option<String>, Error> {
    mail_server_command(session, VARIABLE, REQUEST)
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
    let Some(command) = reload_command(session)? else {
        if !AgentState::load(&paths.state).warned_of_no_reload {
            session.output.warn(format_args!(
                "no mail server was told to reload, because ec_console is not installed: {VARIABLE} in {} \
                 can name another command",
                session.layout.environment().display()
            ));
            AgentState::update(&paths.state, |record| record.warned_of_no_reload = true)?;
        }
        return Ok(());
    };
    AgentState::update_if_possible(&paths.state, |record| record.warned_of_no_reload = false);
    run_reload(session, &command).map_err(ReloadError::Reload)?;
    set_pending(paths, false)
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
    match AgentState::load(&paths.state).reload_pending && is_done_here(session)? {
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
    match reload(session, paths) {
        Err(Error::Reload(ReloadError::Reload(why))) => {
            session.output.warn(format_args!(
                "the mail server does not reload the earlier files either, which the next pull tries again: {why}"
            ));
            Ok(())
        }
        reloaded => reloaded,
    }
}

pub fn run_reload(session: &Session, command: &str) -> Result<(), CommandFailure> {
    ShellCommand::new(session, "reload", command).run(has_succeeded).map(drop)
}

/// Calls the hook if changes are pending for it. Its standard input has the changed paths, one on each line. The
/// working copy must be locked, so that none are added meanwhile.
///
/// # Errors
/// [`Error::Reload`] if the command fails: it is then still pending.
pub fn run_hook(session: &Session, paths: &WorkingCopyPaths) -> Result<(), Error> {
    let changed = AgentState::load(&paths.state).hook_paths;
    if !changed.is_empty()
        && let Some(line) = session.variable(HOOK)?
    {
        let input = changed.join("\n") + "\n";
        let command =
            ShellCommand { input: input.as_bytes(), ..ShellCommand::new(session, "hook", &line) };
        command.run(|output| output.status.success()).map_err(ReloadError::Hook)?;
    }
    AgentState::update(&paths.state, |record| record.hook_paths.clear())
}
