//! Reloads the mail server and then runs `ECCFG_HOOK`. Both stay pending in the [`AgentState`] until they succeed.

use ecconfigd_api::{FailureStage, NodeFailure};
use ecconfigd_momentum::ClusterBoot;
use ecconfigd_worktree::WorkingCopyPaths;

use super::rejection::quote_details;
use super::shell::{ShellCommand, has_succeeded, mail_server_command};
use super::state::AgentState;
use crate::Error;
use crate::output::logging::log_to_journal;
use crate::session::Session;

/// The console command that reloads the mail server by default.
const REQUEST: &str = "config reload";
/// Overrides the reload command. Set in the process environment or the `environment` file.
const VARIABLE: &str = "ECCFG_RELOAD";
/// The variable that holds the hook command.
pub const HOOK: &str = "ECCFG_HOOK";

/// The files are up to date, but the mail server may not be using them.
#[derive(Debug, thiserror::Error)]
pub enum ReloadError {
    #[error(
        "the mail server failed to reload{}\n\
         note: the files are up to date, and the next pull retries the reload",
        quote_details(.0)
    )]
    Reload(Box<NodeFailure>),
    #[error(
        "{HOOK} failed{}\nnote: the files are up to date, and the next pull retries the hook",
        quote_details(.0)
    )]
    Hook(Box<NodeFailure>),
    /// The reload or the health check failed for revisions that were already checked out.
    #[error(
        "the mail server failed with this node's current revision{}\n\
         note: the files were not reverted, and the next pull retries the reload",
        quote_details(.0)
    )]
    Unconfirmed(Box<NodeFailure>),
}

impl ReloadError {
    pub fn failure(&self) -> &NodeFailure {
        let (Self::Reload(failure) | Self::Hook(failure) | Self::Unconfirmed(failure)) = self;
        failure
    }
}

/// Records whether the mail server has to reload.
pub fn set_pending(paths: &WorkingCopyPaths, is_pending: bool) -> Result<(), Error> {
    AgentState::update(&paths.state, |record| record.reload_pending = is_pending)
}

/// `None` if no command is configured and the mail server's console is not installed.
///
/// # Errors
/// If the node's settings cannot be read.
pub fn reload_command(session: &Session) -> Result<Option<String>, Error> {
    mail_server_command(session, VARIABLE, REQUEST)
}

/// Whether updates reload the mail server, which requires a reload command and that cluster.boot allows it.
///
/// # Errors
/// If the node's settings cannot be read.
pub fn is_enabled(session: &Session) -> Result<bool, Error> {
    let is_disabled = |boot: ClusterBoot| !boot.reload_config_on_update;
    Ok(!session.cluster_boot()?.is_some_and(is_disabled) && reload_command(session)?.is_some())
}

/// Reloads the mail server. If no reload command is available, warns once and leaves the reload pending.
///
/// # Errors
/// [`Error::Reload`] if the command fails or is not found. The reload stays pending.
pub fn reload(session: &Session, paths: &WorkingCopyPaths) -> Result<(), Error> {
    let Some(command) = reload_command(session)? else {
        if !AgentState::load(&paths.state).warned_of_no_reload {
            session.output.warn(format_args!(
                "the mail server was not reloaded because ec_console is not installed\n\
                 hint: to use another command, set {VARIABLE} in {}",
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

/// Reports that an interrupted update was reverted. The mail server may have read the new files, so it is reloaded.
/// If that fails, the next pull retries.
///
/// # Errors
/// If the node's settings cannot be read.
pub fn recover_from_interrupted_trial(
    session: &Session,
    paths: &WorkingCopyPaths,
) -> Result<(), Error> {
    let message = "reverted an update that was interrupted before it passed its checks";
    session.output.warn(message);
    log_to_journal(message);
    match AgentState::load(&paths.state).reload_pending && is_enabled(session)? {
        true => reload_previous_files(session, paths),
        false => Ok(()),
    }
}

/// Reloads the mail server after a revert. A failure is only a warning, and the next pull retries.
///
/// # Errors
/// If the node's settings cannot be read.
pub fn reload_previous_files(session: &Session, paths: &WorkingCopyPaths) -> Result<(), Error> {
    match reload(session, paths) {
        Err(Error::Reload(ReloadError::Reload(failure))) => {
            session.output.warn(format_args!(
                "the mail server also failed to reload the previous files{}\n\
                 note: the next pull retries the reload",
                quote_details(&failure)
            ));
            Ok(())
        }
        reloaded => reloaded,
    }
}

pub fn run_reload(session: &Session, command: &str) -> Result<(), Box<NodeFailure>> {
    let result = ShellCommand::new(session, "reload", command).run(has_succeeded);
    result.map(drop).map_err(|failure| failure.at_stage(FailureStage::Reload))
}

/// Runs the hook if it has pending changes, passing one path per line on standard input. The working copy must be
/// locked, so that no paths are added meanwhile.
///
/// # Errors
/// [`Error::Reload`] if the command fails. The hook stays pending.
pub fn run_hook(session: &Session, paths: &WorkingCopyPaths) -> Result<(), Error> {
    let changed = AgentState::load(&paths.state).hook_paths;
    if !changed.is_empty()
        && let Some(line) = session.variable(HOOK)?
    {
        let input = changed.join("\n") + "\n";
        let command =
            ShellCommand { input: input.as_bytes(), ..ShellCommand::new(session, "hook", &line) };
        let result = command.run(|output| output.status.success());
        result.map_err(|failure| ReloadError::Hook(failure.at_stage(FailureStage::Hook)))?;
    }
    AgentState::update(&paths.state, |record| record.hook_paths.clear())
}
