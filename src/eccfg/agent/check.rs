//! Has a command check the configuration that an update brings, before the mail server is asked to confirm it.

use std::path::Path;
use std::process::Output;
use std::time::Duration;

use ecconfigd_base::tunable::Tunable;
use ecconfigd_worktree::{Judges, RejectedBy, TreeJudge, TreeRejection, WorkingCopy};

use super::confirm::Confirmation;
use super::report::is_of_node;
use super::shell::{CommandFailureCause, ShellCommand, has_printed, has_program};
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
    /// Whether the command can judge a tree only in the place of the old one.
    pub is_live: bool,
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
                return Err(Error::refused(
                    format!("{LIVE_VARIABLE} is {other:?}"),
                    ["write yes or no"],
                ));
            }
        };
        // A working copy that a person has made elsewhere is never at the place that it judges.
        if is_live && !is_of_node(session, working_copy)? {
            return Ok(None);
        }
        Ok(Some(Self { session, command, is_live }))
    }

    fn has_accepted(&self, output: &Output) -> bool {
        // What the mail server's command prints is documented, and its exit status is not.
        let is_called_valid = self.command.trim() == VALIDATE_CONFIG && has_printed(output, VALID);
        !has_printed(output, INVALID) && (output.status.success() || is_called_valid)
    }
}

impl TreeJudge for TreeCheck<'_> {
    fn judge(&self, tree: &Path) -> Result<(), TreeRejection> {
        let command = ShellCommand {
            variable: Some((TREE_VARIABLE, tree)),
            time_limit: TIME_LIMIT.get(),
            ..ShellCommand::new(self.session, "check", &self.command)
        };
        let Err(failure) = command.run(|output| self.has_accepted(output)) else { return Ok(()) };
        let reason = match failure.cause {
            CommandFailureCause::Ended(_) => failure.cause.to_string(),
            _ => failure.to_string(),
        };
        Err(TreeRejection { by: RejectedBy::Check, reason })
    }
}

/// Who has to accept the new files of an update before they count: the check, and then the mail server.
pub struct Acceptance<'a> {
    check: Option<TreeCheck<'a>>,
    confirmation: Option<Confirmation<'a>>,
}

impl<'a> Acceptance<'a> {
    /// Finds out who can judge the next update. `has_reloaded` tells whether the mail server reloads after an update,
    /// and has done so after the last one. If not, it is not asked.
    ///
    /// # Errors
    /// If the settings of the node are invalid or cannot be read.
    pub fn prepare(
        session: &'a Session,
        working_copy: &WorkingCopy,
        has_reloaded: bool,
    ) -> Result<Self, Error> {
        let check = TreeCheck::of(session, working_copy)?;
        let confirmation = match has_reloaded {
            true => Confirmation::prepare(session, working_copy)?,
            false => None,
        };
        Ok(Self { check, confirmation })
    }

    /// Does an update with these judges.
    pub fn judging<T>(&self, update: impl FnOnce(Judges<'_>) -> T) -> T {
        let mut live: Vec<&dyn TreeJudge> = Vec::new();
        let mut hidden: Option<&dyn TreeJudge> = None;
        match &self.check {
            Some(check) if check.is_live => live.push(check),
            Some(check) => hidden = Some(check),
            None => {}
        }
        if let Some(confirmation) = &self.confirmation {
            live.push(confirmation);
        }
        update(Judges { hidden, live: &live })
    }

    /// Whether the mail server is asked about the new files.
    pub fn asks_mail_server(&self) -> bool {
        self.confirmation.is_some()
    }

    /// Whether the mail server has reloaded the new files and is healthy.
    pub fn is_confirmed(&self) -> bool {
        self.confirmation.as_ref().is_some_and(Confirmation::is_confirmed)
    }
}
