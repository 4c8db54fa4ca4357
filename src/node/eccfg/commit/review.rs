//! Shows the server's preview of a change, and asks for the user's consent.

use ecconfigd_api::output::AffectedFile;
use ecconfigd_api::{CommitDiagnostic, CommitOutcome, CommitPreview, CommitResponse};
use ecconfigd_base::print::for_terminal;
use ecconfigd_client::sanitize;
use ecconfigd_momentum::config::Code;
use ecconfigd_worktree::FileStatus;

use super::Submitter;
use super::draft::DraftChange;
use super::joint::boot_update;
use super::next_step::ServerMessages;
use crate::Error;
use crate::output::patch::remote_patch;
use crate::output::{Output, require_confirmation};

impl Submitter<'_> {
    /// Has the server preview a draft, and then does what [`Self::review`] does.
    pub fn review_draft(
        &mut self,
        draft: &DraftChange<'_>,
        question: Option<&str>,
    ) -> Result<bool, Error> {
        let Self { session, options, .. } = *self;
        // Otherwise the push itself reports why it fails. With `--yes`, the preview names the risks to acknowledge.
        let is_needed = options.dry_run || !options.yes && session.output.can_prompt();
        if draft.parts.is_empty() || !is_needed && !options.yes && session.output.is_quiet {
            return Ok(!options.dry_run);
        }
        let commits = self.create_commits(draft, "Preview")?;
        let global = commits.get(1).copied().map(boot_update);
        match self.remote.preview_push(boot_update(commits[0]), global, &self.push_options()) {
            Ok(response) if !is_needed && session.output.is_quiet => {
                self.acknowledgment = response.acknowledgment().filter(|_| options.yes);
                Ok(true)
            }
            Ok(response) if is_needed || response.outcome != CommitOutcome::Invalid => {
                self.review(&response, question)
            }
            Err(error) if is_needed => Err(error.into()),
            _ => Ok(true),
        }
    }

    /// Shows a preview, and asks the command's `question`, which `--yes` answers. Without one, the files are shown only in
    /// a dry run, and only a risk needs consent. Without a terminal or `--yes` there is none, and the server decides.
    /// Returns whether to commit the change.
    ///
    /// # Errors
    /// If the change is invalid, the user declines, or there is a question and no terminal.
    pub(super) fn review(
        &mut self,
        response: &CommitResponse,
        question: Option<&str>,
    ) -> Result<bool, Error> {
        let Self { session, options, .. } = *self;
        let has_risks =
            !response.risks.is_empty() || response.diagnostics.iter().any(needs_consent);
        let is_risky = has_risks && session.output.can_prompt();
        let is_shown = options.dry_run || question.is_some();
        let question = question.or(is_risky.then_some("Commit despite these warnings?"));
        let is_decisive = options.dry_run || question.is_some() && !options.yes;
        // `--quiet` must not hide the result of a dry run, or what a question is about.
        let mut output = session.output;
        output.is_quiet &= !is_decisive;

        self.submission.result.includes.clone_from(&response.includes);
        if let Some(preview) = response.preview.as_ref().filter(|_| is_shown) {
            self.show_files(output, preview)?;
        }
        output.error_text(&for_terminal(response.messages.as_bytes()));
        self.messages.shown_diagnostics += &response.messages;
        if response.outcome == CommitOutcome::Invalid {
            return Err(Error::InvalidCommit);
        }
        response.preview.iter().for_each(|preview| show_effect(output, preview));
        if !is_decisive {
            self.acknowledgment = response.acknowledgment().filter(|_| options.yes);
            return Ok(true);
        }

        let mut forecast = ServerMessages::default();
        forecast.add_notice(response.rollout.as_deref().unwrap_or_default());
        forecast.print_next_steps(output);
        if response.needs_approval {
            output.info("The change needs approval, so it becomes a proposal first.");
        }
        if options.dry_run {
            session.output.info("Dry run: nothing was committed.");
            return Ok(false);
        }
        self.unlock();
        require_confirmation(session, false, question.unwrap_or_default())?;
        self.acknowledgment = response.acknowledgment();
        Ok(true)
    }

    /// Prints the revisions that are undone or applied, the patch, and then the list of files, which stays in sight.
    fn show_files(&mut self, output: Output, preview: &CommitPreview) -> Result<(), Error> {
        if !output.is_quiet {
            if !preview.revisions.is_empty() {
                output.print("Revisions:");
            }
            for revision in &preview.revisions {
                output.print(format_args!("    {}", sanitize(revision.to_string().as_bytes())));
            }
            output.print_painted(&remote_patch(&preview.patch))?;
            output.print("Files to change (A added, D deleted, M modified):");
        }
        let files = &mut self.submission.result.local.files;
        files.clear();
        for file in &preview.files {
            let status = [FileStatus::Added, FileStatus::Deleted]
                .into_iter()
                .find(|status| status.word() == file.status);
            let status = status.unwrap_or(FileStatus::Modified);
            files.push(AffectedFile::new(status.word(), file.path.as_bytes()));
            output.info(format_args!("    {status}    {}", sanitize(file.path.as_bytes())));
        }
        Ok(())
    }
}

fn needs_consent(found: &CommitDiagnostic) -> bool {
    found.severity != "note"
        && Code::ALL.iter().any(|code| code.name() == found.code && code.needs_consent())
}

/// Prints the effective diff as a note, which keeps it out of the original's output.
fn show_effect(output: Output, preview: &CommitPreview) {
    for effect in &preview.effective {
        let lines = effect.diff.as_ref().map(|diff| diff.summary()).unwrap_or_default();
        if lines.is_empty() {
            continue;
        }
        let name = &effect.subcluster;
        let place = if preview.effective.len() > 1 { format!(" in {name}") } else { String::new() };
        let base = effect.stable.map(|release| format!(" since the stable release, {release},"));
        let text = format!(
            "effective changes{place}{} include:\n  {}",
            base.unwrap_or_default(),
            lines.join("\n  ")
        );
        output.note(for_terminal(text.as_bytes()));
    }
}
