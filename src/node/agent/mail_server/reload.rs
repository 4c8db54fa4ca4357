//! The commands that reload the mail server and run `ECCFG_HOOK`.

use std::collections::BTreeSet;

use ecconfigd_api::{FailureStage, NodeFailure};
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_momentum::ClusterBoot;
use ecconfigd_momentum::assumptions::RELOAD_REQUEST;
use ecconfigd_services::Step;

use super::console::installed_console_command;
use super::services::{self, HELPER};
use super::shell::{NodeCommand, ShellCommand, configured_command};
use crate::{AgentEvent, Context, Error};

/// Overrides the reload command. Set in the process environment or the `environment` file.
pub const VARIABLE: &str = "ECCFG_RELOAD";
/// The variable that holds the hook command.
pub const HOOK: &str = "ECCFG_HOOK";

/// The mail server or the hook has failed, and no release is known to be at fault.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message describes each variant")]
#[error("{}", self.to_cause().text())]
pub enum ReloadError {
    /// `awaits_start` is set if the mail server is down, and the node cannot restart it.
    Load {
        failure: Box<NodeFailure>,
        awaits_start: bool,
    },
    Install(Box<NodeFailure>),
    Hook(Box<NodeFailure>),
}

impl ToMessage for ReloadError {
    fn to_message(&self) -> Message {
        let daemon = if self.failure().command == HELPER { "a service" } else { "the mail server" };
        match self {
            Self::Load { failure, awaits_start: true } => Message::new(format!("{daemon} is down"))
                .quote(failure.details())
                .note("the files are in place, and this node tests them once it has been started"),
            Self::Load { failure, awaits_start: false } => {
                let summary = match failure.stage {
                    FailureStage::Reload => format!("{daemon} failed to reload"),
                    _ => format!("{daemon} is unhealthy after the reload"),
                };
                Message::new(summary)
                    .quote(failure.details())
                    .note("this node keeps trying, also with any earlier revisions that have worked on it")
            }
            Self::Install(failure) => Message::new("cannot install the files of a service")
                .quote(failure.details())
                .note("this node keeps trying"),
            Self::Hook(failure) => Message::new(format!("{HOOK} failed"))
                .quote(failure.details())
                .note("the files are up to date, and the next pull retries the hook"),
        }
    }
}

impl ReloadError {
    pub(crate) fn failure(&self) -> &NodeFailure {
        let (Self::Load { failure, .. } | Self::Install(failure) | Self::Hook(failure)) = self;
        failure
    }
}

/// The command line with which a person reloads all daemons. `None` if the node has none.
pub fn reload_command(context: Context<'_>) -> Result<Option<String>, Error> {
    let commands = [services::for_all(context, Step::Reload)?, own_reload_command(context)?];
    let lines = commands.into_iter().flatten().map(|command| command.line);
    Ok(lines.reduce(|first, second| format!("{first}; {second}")))
}

/// The command for a mail server that reads the working copy itself.
pub fn own_reload_command(context: Context<'_>) -> Result<Option<NodeCommand>, Error> {
    match configured_command(context, VARIABLE)? {
        Some(command) => Ok(Some(command)),
        None => Ok(installed_console_command(context, RELOAD_REQUEST)?
            .map(|line| NodeCommand { name: VARIABLE, line })),
    }
}

/// Whether updates reload the mail server, which requires a reload command and that cluster.boot allows it.
pub fn is_enabled(context: Context<'_>) -> Result<bool, Error> {
    let is_disabled = |boot: ClusterBoot| !boot.reload_config_on_update;
    Ok(!context.cluster_boot()?.is_some_and(is_disabled) && reload_command(context)?.is_some())
}

pub fn warn_of_missing_command(context: Context<'_>) {
    context.emit(AgentEvent::NoReloadCommand { variable: VARIABLE });
}

/// Runs the hook, passing one changed path per line on standard input.
pub fn run_hook(
    context: Context<'_>,
    line: &str,
    changed: &BTreeSet<String>,
) -> Result<(), Box<NodeFailure>> {
    let input = String::from_iter(changed.iter().flat_map(|path| [path, "\n"]));
    let command =
        ShellCommand { input: input.as_bytes(), ..ShellCommand::new(context, HOOK, line) };
    let result = command.run(|output| output.status.success());
    result.map(drop).map_err(|failure| failure.at_stage(FailureStage::Hook))
}
