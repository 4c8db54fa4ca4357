//! Shows a drafted change and what else would go out with it, and asks for the user's consent.

use ecconfigd_api::output::CommitResult;
use ecconfigd_api::{IncludedRevision, RolloutStatus};
use ecconfigd_validation::counted;
use ecconfigd_worktree::{GLOBAL, WorkingCopy};

use super::Submitter;
use super::draft::DraftChange;
use crate::Error;
use crate::cli::args::DeployOptions;
use crate::commands::promote::FileChanges;
use crate::commands::rollout::{included_line, request_status};
use crate::output::diagnostics::print_diagnostics;
use crate::output::require_confirmation;
use crate::session::Session;
use crate::validate::Comparison;

/// How a command wants its change to be reviewed.
pub struct ReviewRequest<'a> {
    pub working_copy: &'a WorkingCopy,
    /// The question that `--yes` answers. Without one, the change is shown only in a dry run.
    pub question: Option<&'a str>,
    pub validation: DraftValidation,
}

/// What to do with validation errors in a change that is shown. The server validates every change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum DraftValidation {
    /// The command has validated the change itself, or its content is not known yet.
    Skip,
    Report,
    Enforce,
}

/// The earlier changes that have not reached all nodes.
pub struct WaitingChanges {
    is_frozen: bool,
    revisions: Vec<IncludedRevision>,
    /// The number of older ones, which the server has not listed.
    omitted: usize,
}

impl Submitter<'_> {
    /// Shows the draft for a dry run or before the command's question. Returns whether to push the draft, which is
    /// false for a dry run.
    ///
    /// # Errors
    /// If the user declines, or there is a question and no terminal.
    pub fn review(
        &mut self,
        draft: &DraftChange<'_>,
        request: &ReviewRequest<'_>,
    ) -> Result<bool, Error> {
        let Self { session, options, .. } = *self;
        let is_shown = options.dry_run || request.question.is_some();
        if draft.parts.is_empty() || !is_shown {
            return Ok(!options.dry_run);
        }

        let waiting = self.waiting_changes(draft)?;
        // `--quiet` must not hide the result of a dry run, or what a question is about.
        let obeys_quiet = options.yes && !options.dry_run;
        self.show(draft, obeys_quiet)?;
        self.validate(draft, request)?;
        if !(obeys_quiet && session.output.is_quiet) {
            waiting.print(session, &options.deploy, &mut self.submission.result);
        }
        if options.dry_run {
            session.output.info("Dry run: nothing was committed.");
            return Ok(false);
        }

        if let Some(question) = request.question
            && !options.yes
        {
            // A user who walks away must not block updates.
            self.lock = None;
            require_confirmation(session, options.yes, question)?;
        }
        Ok(true)
    }

    /// Shows the draft, and asks a question that `--yes` does not answer.
    pub fn offer(&mut self, draft: &DraftChange<'_>, question: &str) -> Result<bool, Error> {
        self.show(draft, false)?;
        self.waiting_changes(draft)?.print(
            self.session,
            &self.options.deploy,
            &mut self.submission.result,
        );
        self.lock = None;
        Ok(self.session.output.confirm(question) == Some(true))
    }

    fn show(&mut self, draft: &DraftChange<'_>, obeys_quiet: bool) -> Result<(), Error> {
        for part in &draft.parts {
            let changes =
                FileChanges { checkout: part.checkout, before: &part.before, after: &part.after };
            changes.preview(
                self.session,
                &part.checkout.subcluster,
                obeys_quiet,
                &mut self.submission.result.local,
            )?;
        }
        Ok(())
    }

    /// Prints the draft's diagnostics. Errors end the command only if they are enforced, and without `--force-invalid`.
    fn validate(
        &mut self,
        draft: &DraftChange<'_>,
        request: &ReviewRequest<'_>,
    ) -> Result<(), Error> {
        if request.validation == DraftValidation::Skip {
            return Ok(());
        }
        let mut differences = Vec::new();
        for (&checkout, &head) in draft.recipe.checkouts.iter().zip(&draft.heads) {
            let before = checkout.files(head)?;
            let after = draft.part(checkout).map_or(&before, |part| &part.after).clone();
            differences.push((checkout, before, after));
        }
        let comparison = Comparison::of_files(request.working_copy, differences)?;
        let is_enforced = request.validation == DraftValidation::Enforce
            && self.options.deploy.force_invalid.is_none();
        self.messages.shown_diagnostics +=
            &validate_and_print(self.session, &comparison, is_enforced)?;
        Ok(())
    }

    /// Requests the earlier changes that would go out with the draft, except those that it undoes.
    fn waiting_changes(&mut self, draft: &DraftChange<'_>) -> Result<WaitingChanges, Error> {
        // The status of a subcluster also lists what waits in `global`.
        let own = draft.parts.iter().find(|part| part.checkout.subcluster != GLOBAL);
        let Some(first) = own.or(draft.parts.first()) else {
            return Ok(WaitingChanges::of(RolloutStatus::default()));
        };
        let mut status = request_status(&mut self.remote, &first.checkout.subcluster)?;
        if let Some(undo) = draft.recipe.undo {
            status.includes.retain(|included| !undo.covers(included));
            // Whether an undo skips the freeze is for the server to report.
            status.freeze = false;
        }
        Ok(WaitingChanges::of(status))
    }
}

/// Prints the diagnostics of a change, and then its effective diff as a note, which keeps that out of the original's
/// output. With `is_enforced`, errors end the command with [`Error::InvalidCommit`]. Returns the diagnostics.
pub fn validate_and_print(
    session: &Session,
    comparison: &Comparison<'_>,
    is_enforced: bool,
) -> Result<String, Error> {
    let report = comparison.validate_change()?;
    let shown = print_diagnostics(session, comparison, &report);
    if is_enforced && report.has_errors() {
        return Err(Error::InvalidCommit);
    }
    if session.output.is_quiet {
        return Ok(shown);
    }
    match comparison.effective_diff(&[], None).map(|diff| diff.summary()) {
        Ok(lines) if lines.is_empty() => {}
        Ok(lines) => session
            .output
            .note(format_args!("effective changes include:\n  {}", lines.join("\n  "))),
        Err(error) => tracing::debug!("cannot compute the effective changes: {error}"),
    }
    Ok(shown)
}

impl WaitingChanges {
    pub fn of(status: RolloutStatus) -> Self {
        let status = status.without_released();
        Self {
            is_frozen: status.freeze,
            omitted: status.omitted_revisions(),
            revisions: status.includes,
        }
    }

    /// Lists the waiting changes, and records them in `result`.
    pub fn print(&self, session: &Session, options: &DeployOptions, result: &mut CommitResult) {
        if self.is_frozen && !options.now {
            session.output.note("rollouts are frozen, which holds back a change without --now");
        }
        if self.revisions.is_empty() {
            return;
        }
        result.includes.clone_from(&self.revisions);
        session.output.print("Earlier changes that would go out with this one:");
        for included in &self.revisions {
            session.output.print(format_args!("    {}", included_line(included, "")));
        }
        if self.omitted > 0 {
            session
                .output
                .print(format_args!("    and {}", counted(self.omitted, "earlier revision")));
        }
        if options.now {
            session.output.note("--now does not hurry them, so this change may have to wait");
        }
    }
}
