//! Has a command judge the configuration that an update brings, before it counts.

use std::path::Path;
use std::process::Output;
use std::time::Duration;

use ecconfigd_base::time::timed;
use ecconfigd_base::tunable::Tunable;
use ecconfigd_worktree::{TreeJudge, WorkingCopy};

use super::report::is_of_node;
use super::shell::{failure_text, has_printed, has_program, run_check};
use crate::Error;
use crate::session::Session;

/// The variable with the command, in the environment or the file `environment`.
const VARIABLE: &str = "ECCFG_CHECK";
/// The variable that says whether the command can only judge the files at their place.
const LIVE_VARIABLE: &str = "ECCFG_CHECK_LIVE";
/// The variable that tells the command where the files are.
const TREE_VARIABLE: &str = "ECCFG_TREE";
/// A command that runs longer than this is killed, and has not accepted the files.
static TIME_LIMIT: Tunable = Tunable::new("CHECK_TIMEOUT", Duration::from_secs(30));

/// The mail server's own check. It takes no path and judges what is in place.
const VALIDATE_CONFIG: &str = "validate_config";
/// What that prints.
const VALID: &str = "Configuration valid";
const INVALID: &str = "Syntax error in ";

/// The command that judges new configurations on this node.
pub struct TreeCheck<'a> {
    session: &'a Session,
    command: String,
    is_live: bool,
}

impl<'a> TreeCheck<'a> {
    /// The command that somebody has set, or else that of the mail server. `None` if neither is there.
    ///
    /// # Errors
    /// [`Error::Refused`] if a setting is invalid, or another [`Error`] if it cannot be read.
    pub fn of(session: &'a Session, working_copy: &WorkingCopy) -> Result<Option<Self>, Error> {
        let command = session.variable(VARIABLE)?.filter(|command| !command.trim().is_empty());
        let default = || has_program(session, VALIDATE_CONFIG).then(|| VALIDATE_CONFIG.to_owned());
        let Some(command) = command.or_else(default) else { return Ok(None) };
        let is_live = match session.variable(LIVE_VARIABLE)?.as_deref().map(str::trim) {
            None | Some("") => command.contains(VALIDATE_CONFIG),
            Some("yes") => true,
            Some("no") => false,
            Some(other) => {
                return Err(Error::Refused(format!(
                    "{LIVE_VARIABLE} is {other:?}: write yes or no"
                )));
            }
        };
        // A working copy that a person has made elsewhere is never at the place that it judges.
        if is_live && !is_of_node(session, working_copy)? {
            return Ok(None);
        }
        Ok(Some(Self { session, command, is_live }))
    }

    /// Whether the command can judge a tree only in the place of the old one.
    pub fn is_live(&self) -> bool {
        self.is_live
    }

    fn has_accepted(&self, output: &Output) -> bool {
        // What the mail server's command prints is documented, and its exit status is not.
        let is_called_valid = self.command.trim() == VALIDATE_CONFIG && has_printed(output, VALID);
        !has_printed(output, INVALID) && (output.status.success() || is_called_valid)
    }
}

impl TreeJudge for TreeCheck<'_> {
    fn judge(&self, tree: &Path) -> Result<(), ecconfigd_worktree::Error> {
        let command = &self.command;
        let output = timed(format_args!("check: {command}"), || {
            run_check(self.session, command, (TREE_VARIABLE, tree), TIME_LIMIT.get())
        });
        match output {
            Ok(output) if self.has_accepted(&output) => Ok(()),
            Ok(output) => Err(ecconfigd_worktree::Error::Check(failure_text(&output))),
            Err(why) => Err(ecconfigd_worktree::Error::Check(format!("{command}: {why}"))),
        }
    }
}
