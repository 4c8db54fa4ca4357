//! Runs the configuration check on the new files before the mail server reloads them.

use std::cell::Cell;
use std::path::Path;
use std::process::Output;
use std::time::Duration;

use ecconfigd_api::FailureStage;
use ecconfigd_base::tunable::Tunable;
use ecconfigd_worktree::{TreeRejection, TreeValidator, WorkingCopy};

use super::shell::{ShellCommand, has_printed, has_program};
use crate::rejection::reject;
use crate::report::is_node_working_copy;
use crate::{Context, Error};

/// Overrides the check command. Set in the process environment or the `environment` file.
pub const VARIABLE: &str = "ECCFG_CHECK";
/// Whether the command can only check files that are already installed.
const LIVE_VARIABLE: &str = "ECCFG_CHECK_LIVE";
/// Passes the path of the new files to the command.
const TREE_VARIABLE: &str = "ECCFG_TREE";
/// A check that runs longer is killed and counts as failed.
static TIME_LIMIT: Tunable = Tunable::new("CHECK_TIMEOUT", Duration::from_secs(30));

/// The mail server's own check. It takes no path and checks the installed files.
const VALIDATE_CONFIG: &str = "validate_config";
// The verdicts that it prints.
const VALID: &str = "Configuration valid";
const INVALID: &str = "Syntax error in ";

/// The command that checks new configurations on this node.
pub struct TreeCheck<'a> {
    context: Context<'a>,
    command: String,
    /// Whether the new tree has to be installed before the command can check it.
    pub is_live: bool,
    failed_on_full_disk: Cell<bool>,
}

impl<'a> TreeCheck<'a> {
    /// Returns the configured check, falling back to the mail server's own. `None` if neither exists.
    ///
    /// # Errors
    /// [`Error::Refused`] if a setting is invalid, or another [`Error`] if it cannot be read.
    pub fn of(context: Context<'a>, working_copy: &WorkingCopy) -> Result<Option<Self>, Error> {
        let command = context.variable(VARIABLE)?.filter(|command| !command.trim().is_empty());
        let default = || has_program(context, VALIDATE_CONFIG).then(|| VALIDATE_CONFIG.to_owned());
        let Some(command) = command.or_else(default) else { return Ok(None) };
        let is_live = match context.variable(LIVE_VARIABLE)?.as_deref().map(str::trim) {
            None | Some("") => command.contains(VALIDATE_CONFIG),
            Some("yes") => true,
            Some("no") => false,
            Some(other) => {
                return Err(Error::refused(
                    format!("invalid value {other:?} for {LIVE_VARIABLE}: expected yes or no"),
                    [],
                ));
            }
        };
        // A live check can only see the node's own working copy.
        if is_live && !is_node_working_copy(context, working_copy)? {
            return Ok(None);
        }
        Ok(Some(Self { context, command, is_live, failed_on_full_disk: Cell::default() }))
    }

    /// Whether the last run has failed while the working copy's disk was full.
    pub(crate) fn has_failed_on_full_disk(&self) -> bool {
        self.failed_on_full_disk.get()
    }

    fn has_accepted(&self, output: &Output) -> bool {
        // The output of the mail server's command is documented, but its exit status is not.
        let reports_valid = self.command.trim() == VALIDATE_CONFIG && has_printed(output, VALID);
        !has_printed(output, INVALID) && (output.status.success() || reports_valid)
    }
}

impl TreeValidator for TreeCheck<'_> {
    fn validate(&self, tree: &Path) -> Result<(), TreeRejection> {
        let command = ShellCommand {
            variable: Some((TREE_VARIABLE, tree)),
            time_limit: TIME_LIMIT.get(),
            ..ShellCommand::new(self.context, "check", &self.command)
        };
        self.failed_on_full_disk.set(false);
        let Err(failure) = command.run(|output| self.has_accepted(output)) else { return Ok(()) };
        // Tested now, because deleting the rejected files frees some space.
        let paths = self.context.host.working_copy_paths();
        self.failed_on_full_disk.set(paths.is_ok_and(|paths| paths.is_disk_full()));
        Err(reject(*failure.at_stage(FailureStage::Check)))
    }
}
