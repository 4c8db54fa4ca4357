//! Shows a drafted change and what else would go out with it, and asks for the user's consent.

use ecconfigd_agent::{fetch_newest, settings_at};
use ecconfigd_api::output::CommitResult;
use ecconfigd_api::{IncludedRevision, RolloutStatus};
use ecconfigd_fleet::rollout::PlanRequest;
use ecconfigd_git::protocol::INCLUDE;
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
    /// The question that `--yes` answers. Without one, the change is shown only if another question comes up.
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
    /// The ID with which `--include` confirms them.
    newest: Option<String>,
}

impl Submitter<'_> {
    /// Shows the draft for a dry run or before a question, and asks up to two: whether the rollout options also cover
    /// the waiting changes, and the command's own. Returns whether to push the draft, which is false for a dry run.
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
        // The options of a proposal apply at another time, to other waiting changes.
        let may_ask = WaitingChanges::may_ask(session, &options.deploy) && !self.must_propose();
        if draft.parts.is_empty() || !(is_shown || may_ask) {
            return Ok(!options.dry_run);
        }

        let waiting = self.waiting_changes(draft)?;
        let asks_about_waiting = may_ask && waiting.need_consent();
        if is_shown || asks_about_waiting {
            // `--quiet` must not hide the result of a dry run, or what a question is about.
            let obeys_quiet = options.yes && !options.dry_run && !asks_about_waiting;
            self.show(draft, obeys_quiet)?;
            self.validate(draft, request)?;
            if !(obeys_quiet && session.output.is_quiet) {
                waiting.print(session, &options.deploy, &mut self.submission.result);
            }
        }
        if options.dry_run {
            self.check_waves(draft, request.working_copy)?;
            session.output.info("Dry run: nothing was committed.");
            return Ok(false);
        }

        // Release the lock before each question, so that a user who walks away does not block updates.
        if asks_about_waiting {
            self.lock = None;
            self.remote.push_options.extend(waiting.confirm(session, &options.deploy)?);
        }
        if let Some(question) = request.question
            && !options.yes
        {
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

    /// Checks `--waves` against the latest settings, as the server does for a push.
    fn check_waves(
        &mut self,
        draft: &DraftChange<'_>,
        working_copy: &WorkingCopy,
    ) -> Result<(), Error> {
        let Some(waves) = &self.options.deploy.waves else { return Ok(()) };
        let words = waves.split([',', ' ']).filter(|word| !word.is_empty());
        let plan = PlanRequest { waves: words.map(str::to_owned).collect(), bake: None };
        self.lock()?;
        let newest = fetch_newest(self.session.agent(), &mut self.remote, working_copy)?;
        let global = working_copy.checkouts.len() - 1;
        let settings = settings_at(&working_copy.checkouts[global].repository, newest[global]);
        for part in &draft.parts {
            let checked = plan.validate(&settings, &part.checkout.subcluster);
            checked.map_err(|error| Error::refused(error.to_string(), []))?;
        }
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
        let newest = status.newest_waiting.map(|id| format!("{id:.7}"));
        Self {
            is_frozen: status.freeze,
            omitted: status.omitted_revisions(),
            revisions: status.includes,
            newest,
        }
    }

    /// Whether the user has to be asked if there are waiting changes.
    pub fn may_ask(session: &Session, options: &DeployOptions) -> bool {
        options.overrides_rollout() && options.include.is_none() && session.output.can_prompt()
    }

    pub fn need_consent(&self) -> bool {
        self.newest.is_some() && !self.revisions.is_empty()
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
        result.newest_waiting = Some(self.newest.clone());
        session.output.print("Earlier changes that would go out with this one:");
        for included in &self.revisions {
            session.output.print(format_args!("    {}", included_line(included, "")));
        }
        if self.omitted > 0 {
            session
                .output
                .print(format_args!("    and {}", counted(self.omitted, "earlier revision")));
        }
        if let Some(id) = &self.newest
            && options.overrides_rollout()
            && options.include.is_none()
        {
            let text =
                format!("the option `--include {id}` applies your rollout options to them too");
            session.output.note(text);
        }
    }

    /// Asks whether the rollout options cover these changes too, and returns the push option that says so.
    ///
    /// # Errors
    /// If the user declines for `--now`, which cannot overtake them.
    pub fn confirm(
        &self,
        session: &Session,
        options: &DeployOptions,
    ) -> Result<Option<String>, Error> {
        if options.now {
            require_confirmation(session, false, "Deploy these changes to all nodes now, too?")?;
        } else if session.output.confirm("Roll out these changes by your plan, too?") != Some(true)
        {
            return Ok(None);
        }
        Ok(self.newest.as_ref().map(|id| format!("{INCLUDE}={id}")))
    }
}
