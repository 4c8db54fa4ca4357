//! Runs the configuration check on the new files before the mail server reloads them.

use std::cell::Cell;
use std::path::Path;
use std::process::Output;
use std::time::Duration;

use ecconfigd_api::{FailureStage, NodeFailure};
use ecconfigd_base::tunable::Tunable;
use ecconfigd_momentum::answers::{Product, confirms_check, reports_failure, reports_syntax_error};
use ecconfigd_momentum::assumptions::{CHECK_PASSED, CHECK_PROGRAM, DUMP_PROGRAM};
use ecconfigd_services::Step;
use ecconfigd_worktree::{TreeRejection, TreeValidator, WorkingCopy};

use super::console::known_product;
use super::services;
use super::shell::{NodeCommand, ShellCommand, answer_of, configured_command, has_program};
use crate::report::is_node_working_copy;
use crate::{Context, Error};

/// Overrides the check command. Set in the process environment or the `environment` file.
pub const VARIABLE: &str = "ECCFG_CHECK";
/// Whether the command can only check files that are already installed.
const LIVE_VARIABLE: &str = "ECCFG_CHECK_LIVE";
/// Passes the path of the new files to the command.
pub const TREE_VARIABLE: &str = "ECCFG_TREE";
/// A check that runs longer is killed and counts as failed.
pub static TIME_LIMIT: Tunable = Tunable::new("CHECK_TIMEOUT", Duration::from_secs(30));
/// The rejected files stay live for this long at most while the mail server explains them.
const DUMP_TIMEOUT: Duration = Duration::from_secs(10);

/// The commands that check new configurations on this node.
pub struct TreeCheck<'a> {
    context: Context<'a>,
    commands: Vec<NodeCommand>,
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
        let commands = check_commands(context)?;
        let Some(command) = commands.last() else { return Ok(None) };
        let is_live = match context.variable(LIVE_VARIABLE)?.as_deref().map(str::trim) {
            None | Some("") => command.line.contains(CHECK_PROGRAM),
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
        Ok(Some(Self { context, commands, is_live, failed_on_full_disk: Cell::default() }))
    }

    /// Whether the last run has failed while the working copy's disk was full.
    pub(crate) fn has_failed_on_full_disk(&self) -> bool {
        self.failed_on_full_disk.get()
    }

    /// Fills in the output of `failure` if the vendor's check has rejected the files without printing a reason. The
    /// vendor's dump program prints one, and has to run now, before the files are reverted.
    fn explain_silence(&self, failure: &mut NodeFailure) {
        if !failure.output.is_empty() || failure.exit_status.is_none() {
            return;
        }
        // Any other output is the whole configuration, with its passwords.
        let has_no_explanation = |output: &Output| {
            let answer = answer_of(output);
            answer.contains("<?xml") || !(reports_syntax_error(&answer) || reports_failure(&answer))
        };
        let dump = ShellCommand {
            time_limit: DUMP_TIMEOUT,
            ..ShellCommand::new(self.context, DUMP_PROGRAM, DUMP_PROGRAM)
        };

        // An explanation counts as a failure of the command, because only the output of a failure is redacted.
        if has_program(self.context, DUMP_PROGRAM)
            && let Err(explanation) = dump.run(has_no_explanation)
        {
            failure.output = explanation.at_stage(FailureStage::Check).output;
        }
        if failure.output.is_empty() {
            failure.output.push(format!("{CHECK_PROGRAM} did not print \"{CHECK_PASSED}\""));
        }
    }
}

/// The check of the services, and then the configured one, or else the mail server's own if that is installed.
pub fn check_commands(context: Context<'_>) -> Result<Vec<NodeCommand>, Error> {
    let vendor = NodeCommand { name: VARIABLE, line: CHECK_PROGRAM.to_owned() };
    let default = || has_program(context, CHECK_PROGRAM).then_some(vendor);
    let own = configured_command(context, VARIABLE)?.or_else(default);
    Ok(services::for_all(context, Step::Check)?.into_iter().chain(own).collect())
}

/// Whether the result of a command line is that of the vendor's check.
pub fn is_vendor_check(command: &str) -> bool {
    command.trim_end().rsplit([' ', '/']).next() == Some(CHECK_PROGRAM)
}

/// Whether the check `command` has accepted the files. The vendor documents the output of its own, but no exit status.
pub fn has_accepted(command: &str, product: Product, output: &Output) -> bool {
    let answer = answer_of(output);
    if is_vendor_check(command) {
        confirms_check(&answer, product)
    } else {
        output.status.success() && !reports_syntax_error(&answer)
    }
}

impl TreeValidator for TreeCheck<'_> {
    fn validate(&self, tree: &Path) -> Result<(), TreeRejection> {
        self.failed_on_full_disk.set(false);
        let product = known_product(self.context).unwrap_or(Product::MailServer);
        for command in &self.commands {
            let variable = Some((TREE_VARIABLE, tree));
            let shell = ShellCommand { variable, ..command.shell(self.context, TIME_LIMIT.get()) };
            let Err(failure) = shell.run(|output| has_accepted(&command.line, product, output))
            else {
                continue;
            };
            // Tested now, because deleting the rejected files frees some space.
            let paths = self.context.host.working_copy_paths();
            self.failed_on_full_disk.set(paths.is_ok_and(|paths| paths.is_disk_full()));
            let mut failure = failure.at_stage(FailureStage::Check);
            if is_vendor_check(&command.line) {
                self.explain_silence(&mut failure);
            }
            return Err(TreeRejection(failure));
        }
        Ok(())
    }
}
