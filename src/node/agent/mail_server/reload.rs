//! Reloads the mail server and then runs `ECCFG_HOOK`. Both stay pending in the [`AgentState`] until they succeed.

use std::time::Duration;

use ecconfigd_api::{FailureStage, NodeFailure};
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_momentum::ClusterBoot;
use ecconfigd_momentum::assumptions::RELOAD_REQUEST;
use ecconfigd_worktree::{TreeValidator, WorkingCopy, WorkingCopyPaths};

use super::check::TreeCheck;
use super::confirm::{LoadMethod, MailServer};
use super::restart;
use super::shell::{ShellCommand, mail_server_command};
use crate::assignment::checked_out;
use crate::node::settings::node_settings;
use crate::state::AgentState;
use crate::{AgentEvent, Context, Error};

/// Overrides the reload command. Set in the process environment or the `environment` file.
pub const VARIABLE: &str = "ECCFG_RELOAD";
/// The variable that holds the hook command.
pub const HOOK: &str = "ECCFG_HOOK";

/// The files are up to date, but the mail server may not be using them.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message describes each variant")]
#[error("{}", self.to_cause().text())]
pub enum ReloadError {
    Reload(Box<NodeFailure>),
    Hook(Box<NodeFailure>),
}

impl ToMessage for ReloadError {
    fn to_message(&self) -> Message {
        match self {
            Self::Reload(failure) => Message::new("the mail server failed to reload")
                .quote(failure.details())
                .note("the files are up to date, and the next pull retries the reload"),
            Self::Hook(failure) => Message::new(format!("{HOOK} failed"))
                .quote(failure.details())
                .note("the files are up to date, and the next pull retries the hook"),
        }
    }
}

impl ReloadError {
    pub(crate) fn failure(&self) -> &NodeFailure {
        let (Self::Reload(failure) | Self::Hook(failure)) = self;
        failure
    }
}

/// Records that the mail server has to reload.
pub fn schedule_reload(paths: &WorkingCopyPaths) -> Result<(), Error> {
    AgentState::update(&paths.state, |record| record.memory.reload_pending = true)
}

pub fn clear_pending_reload(paths: &WorkingCopyPaths) -> Result<(), Error> {
    AgentState::update(&paths.state, |record| record.memory.reload_pending = false)
}

/// `None` if no command is configured and the mail server's console is not installed.
pub fn reload_command(context: Context<'_>) -> Result<Option<String>, Error> {
    mail_server_command(context, VARIABLE, RELOAD_REQUEST)
}

/// Whether updates reload the mail server, which requires a reload command and that cluster.boot allows it.
pub fn is_enabled(context: Context<'_>) -> Result<bool, Error> {
    let is_disabled = |boot: ClusterBoot| !boot.reload_config_on_update;
    Ok(!context.cluster_boot()?.is_some_and(is_disabled) && reload_command(context)?.is_some())
}

pub fn warn_of_missing_command(context: Context<'_>) {
    context.emit(AgentEvent::NoReloadCommand { variable: VARIABLE });
}

/// Reports that an interrupted update was reverted. The mail server may have read the new files, so it is reloaded
/// without waiting for a server. If that fails, the next pull retries.
pub fn recover_from_interrupted_trial(context: Context<'_>, working_copy: &WorkingCopy) {
    context.emit(AgentEvent::InterruptedUpdateReverted);
    if let Err(error) = reload_previous_files(context, working_copy) {
        context.emit(AgentEvent::RecoveryReloadFailed(&error));
    }
}

/// Carries out the pending reload after an interrupted trial was reverted. Restarts the mail server instead if the
/// trial may have restarted it with other options.
fn reload_previous_files(context: Context<'_>, working_copy: &WorkingCopy) -> Result<(), Error> {
    let paths = &working_copy.paths;
    let state = AgentState::load(&working_copy.paths.state);
    if !state.memory.reload_pending || !is_enabled(context)? {
        return Ok(());
    }
    if state.memory.may_have_restarted {
        // A restart during the trial has loaded the new files, so it must not settle the pending one.
        restart::renew(paths)?;
    }
    let Some(mail_server) = MailServer::of(context)? else { return Ok(()) };
    if !may_load_node_files(context)? {
        return Ok(());
    }

    let restarts = state.memory.may_have_restarted && restart::is_pending(paths);
    let time_limit = Duration::from_secs(node_settings(working_copy).confirm.into());
    if let Err(failure) = mail_server.load(LoadMethod::restart_if(restarts), time_limit) {
        context.emit(AgentEvent::RevertReloadFailed(&failure));
        return Ok(());
    }
    if restarts && mail_server.can_restart() {
        restart::clear(paths)?;
    }
    clear_pending_reload(paths)
}

/// Whether the mail server may load the node's own working copy at a time when its assignment is unknown. The files
/// must have passed the check, and must not be a local commit that waits for its wave.
pub fn may_load_node_files(context: Context<'_>) -> Result<bool, Error> {
    let paths = WorkingCopyPaths::of(&context.layout.working_copy())?;
    let Some(working_copy) = WorkingCopy::open(&paths)? else { return Ok(true) };
    let state = AgentState::load(&paths.state);
    let current = Some(checked_out(&working_copy)?);
    if state.memory.installed == current {
        return Ok(true);
    }
    let check = TreeCheck::of(context, &working_copy)?;
    Ok(state.memory.last_stable == current
        && check.is_none_or(|check| check.validate(&paths.tree).is_ok()))
}

/// Runs the hook, passing one changed path per line on standard input.
///
/// # Errors
/// [`Error::Reload`] if the command fails.
pub fn run_hook(context: Context<'_>, line: &str, changed: &[String]) -> Result<(), Error> {
    let input = changed.join("\n") + "\n";
    let command =
        ShellCommand { input: input.as_bytes(), ..ShellCommand::new(context, "hook", line) };
    let result = command.run(|output| output.status.success());
    result.map_err(|failure| ReloadError::Hook(failure.at_stage(FailureStage::Hook)))?;
    Ok(())
}
