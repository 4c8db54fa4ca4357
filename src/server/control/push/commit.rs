//! Creates a commit on the server, and submits or previews it like a push.

use std::sync::Arc;

use data_encoding::HEXLOWER;
use ecconfigd_api::{
    ChangeSelector, CommitOutcome, CommitResponse, ErrorCode, Problem, is_held_back,
};
use ecconfigd_base::message::{Label, Message};
use ecconfigd_changes::prepare::ChangeSelection;
use ecconfigd_changes::{NewFiles, PushValidation, prepare, preview_commit};
use ecconfigd_git::protocol::{ALLOW, Id, RefCommand};
use ecconfigd_momentum::config::Code;
use ecconfigd_policy::access::Action;
use ecconfigd_policy::approval::PROPOSALS;
use ecconfigd_repository as repository;
use ecconfigd_repository::{Quarantine, Subcluster, browse};
use sha2::{Digest, Sha256};

use super::submit::{AcceptedChange, warning_lines};
use super::undo::record_undo;
use super::{ChangeOrigin, NewChange, PartUpdates, Push, PushOptions};
use crate::Error;
use crate::limits::{MAX_COMMIT_MESSAGE, MAX_FILE_OPERATIONS};

/// A commit that the server is to create.
#[derive(Clone, Copy)]
pub(super) struct DraftCommit<'a> {
    /// The revision that must still be the newest; 0 if there is none.
    pub parent: u64,
    /// What changes.
    pub content: DraftContent<'a>,
    /// The commit message.
    pub message: &'a str,
    /// Push options, as for `git push -o`.
    pub options: &'a [String],
    /// Whether to create a proposal even if no approval is required.
    pub propose: bool,
    /// Whether to change nothing, and return a preview.
    pub dry_run: bool,
}

/// What a [`DraftCommit`] changes.
#[derive(Clone, Copy)]
pub(super) enum DraftContent<'a> {
    /// Files of the subcluster.
    Files(NewFiles<'a>),
    /// Undoes these changes of the subcluster, together with their other halves.
    Undo(&'a ChangeSelector, &'a ChangeSelection),
}

impl DraftCommit<'_> {
    /// The message as it is stored.
    fn checked_message(&self) -> Result<String, Error> {
        let is_unwanted =
            |character: char| character.is_control() && !matches!(character, '\n' | '\t');
        match self.message.replace("\r\n", "\n").replace(is_unwanted, " ").trim() {
            "" => Err(Error::BadRequest("a commit message is required".into())),
            message if message.len() > MAX_COMMIT_MESSAGE => Err(Error::BadRequest(
                format!("the commit message is longer than {MAX_COMMIT_MESSAGE} bytes").into(),
            )),
            message => Ok(format!("{message}\n")),
        }
    }

    fn checked_options(&self) -> Result<PushOptions, Error> {
        let mut options = PushOptions::read_strictly(self.options).map_err(Error::BadRequest)?;
        // A preview is how the author learns what there is to acknowledge.
        if self.dry_run {
            options.recorded.allowed_risks.extend(Code::risks().map(|code| code.to_string()));
        }
        if self.propose && options.at.is_some() {
            return Err(Error::BadRequest("at cannot be combined with propose".into()));
        }
        Ok(options)
    }
}

/// A change that has been created but not yet stored.
struct PendingCommit<'a> {
    /// The push to the subcluster that the draft names.
    push: &'a Push<'a>,
    draft: &'a DraftCommit<'a>,
    options: PushOptions,
    /// One half, or that of a subcluster followed by that of `global`.
    halves: Vec<PendingHalf>,
}

/// The commit for one repository.
pub(super) struct PendingHalf {
    pub(super) subcluster: Arc<Subcluster>,
    /// The revision that it is based on.
    pub(super) parent: u64,
    pub(super) boot: RefCommand,
    pub(super) quarantine: Quarantine,
    /// See [`prepare::change_id`].
    pub(super) change_id: Id,
}

impl Push<'_> {
    /// Creates a commit and treats it like a push to `boot`. If it needs approval, it becomes a proposal. Repeating a
    /// draft returns the earlier result. The caller must be authorized for [`Action::Commit`]. Blocks.
    ///
    /// # Errors
    /// A problem with the code `stale` if the draft's parent is not the newest revision, or the reason for which a push
    /// would fail. A dry run reports validation errors in its response instead.
    pub(super) fn commit_draft(&self, draft: &DraftCommit<'_>) -> Result<CommitResponse, Error> {
        let message = draft.checked_message()?;
        let mut options = draft.checked_options()?;
        let Self { app, subcluster, .. } = *self;
        subcluster.check_not_in_conflict()?;
        let name = subcluster.name().as_str();
        let prepared = match draft.content {
            DraftContent::Files(NewFiles::Edited(all)) if all.len() > MAX_FILE_OPERATIONS => {
                return Err(Error::BadRequest(
                    format!("too many changes in one request (the limit is {MAX_FILE_OPERATIONS})")
                        .into(),
                ));
            }
            DraftContent::Files(files) => {
                self.prepare_half(name, draft.parent, files, &message).map(Vec::from_iter)
            }
            DraftContent::Undo(selector, selection) => {
                record_undo(app, selector, selection, &mut options)?;
                let mut halves = Vec::new();
                for part in &selection.parts {
                    let parent = part.newest.revision;
                    halves.extend(self.prepare_half(
                        &part.subcluster,
                        parent,
                        NewFiles::Undone(part),
                        &message,
                    )?);
                }
                Ok(halves)
            }
        };
        match prepared {
            Ok(halves) if !halves.is_empty() => {
                PendingCommit { push: self, draft, options, halves }.run()
            }
            // On an old parent, an error or "unchanged" says nothing about the current files.
            _ if self.newest() != draft.parent => Err(self.outdated(draft)),
            Ok(_) => Ok(self.unchanged()),
            Err(error) => Err(error),
        }
    }

    /// Fails early if [`Self::commit_draft`] would reject the draft's options or its parent.
    pub(super) fn check_draft(&self, draft: &DraftCommit<'_>) -> Result<(), Error> {
        draft.checked_options()?;
        if self.newest() == draft.parent { Ok(()) } else { Err(self.outdated(draft)) }
    }

    /// The dry run of commits that the caller has sent. They need not be based on the newest revision. Blocks.
    pub(super) fn preview_halves(
        &self,
        halves: Vec<PendingHalf>,
        options: &[String],
    ) -> Result<CommitResponse, Error> {
        let content = DraftContent::Files(NewFiles::Edited(&[]));
        let draft = &DraftCommit {
            parent: 0,
            content,
            message: "",
            options,
            propose: false,
            dry_run: true,
        };
        PendingCommit { push: self, draft, options: draft.checked_options()?, halves }
            .validate_and_finish()
    }

    pub(super) fn unchanged(&self) -> CommitResponse {
        let head = self.subcluster.snapshot().head;
        CommitResponse {
            outcome: CommitOutcome::Unchanged,
            subcluster: self.subcluster.name().to_string(),
            revision: head.map(|head| head.revision),
            commit: head.map(|head| head.commit),
            ..CommitResponse::default()
        }
    }

    /// `None` if the files of the subcluster `name` would not change.
    fn prepare_half(
        &self,
        name: &str,
        parent: u64,
        files: NewFiles<'_>,
        message: &str,
    ) -> Result<Option<PendingHalf>, Error> {
        let subcluster = self.app.store.get(name)?;
        let author = self.caller.author();
        let prepared =
            prepare::commit(&subcluster, parent, files, &author, message, &self.app.spool_dir)?;
        let Some((boot, quarantine)) = prepared else { return Ok(None) };
        let change_id = prepare::change_id(&subcluster, Some(&quarantine), boot.new)?;
        Ok(Some(PendingHalf { subcluster, parent, boot, quarantine, change_id }))
    }

    fn newest(&self) -> u64 {
        self.subcluster.snapshot().head.map_or(0, |head| head.revision)
    }

    fn outdated(&self, draft: &DraftCommit<'_>) -> Error {
        let name = self.subcluster.name();
        let newest = self.newest();
        let message = Message::new(format!(
            "subcluster {name} is at revision {newest}, not at the expected revision {}",
            draft.parent
        ))
        .note("nothing was changed")
        .hint(format!("review revision {newest}, then base the change on it"));
        Problem::new(ErrorCode::Stale, message).into()
    }
}

impl PendingCommit<'_> {
    fn run(&self) -> Result<CommitResponse, Error> {
        let Self { push, draft, .. } = *self;
        // First, because a successful attempt makes the parent of its own retry outdated.
        if let Some(earlier) = self.earlier_result()? {
            return Ok(earlier);
        }
        if push.newest() != draft.parent {
            return Err(push.outdated(draft));
        }
        self.validate_and_finish()
    }

    fn validate_and_finish(&self) -> Result<CommitResponse, Error> {
        // Only a push to `boot` reveals whether approval is needed. A proposal has other rules, so it
        // is validated again.
        let mut commands = self.boot_commands();
        let mut validations = self.validate(&commands)?;
        let needs_approval = needs_approval(&validations);
        let is_proposal = needs_approval || self.wants_proposal();
        if is_proposal {
            for command in &mut commands {
                command.name = format!("{PROPOSALS}{}", self.proposal_name());
                command.old = Id::ZERO;
            }
            validations = self.validate(&commands)?;
        }

        let findings = validations.iter().map(|validation| &validation.findings);
        let response = CommitResponse {
            outcome: if is_proposal { self.proposal_outcome() } else { CommitOutcome::Committed },
            subcluster: self.halves[0].subcluster.name().to_string(),
            needs_approval,
            diagnostics: findings.clone().flat_map(|found| found.diagnostics.clone()).collect(),
            risks: findings.clone().flat_map(|found| &found.risks).map(Code::to_string).collect(),
            remarks: findings.clone().flat_map(|found| found.remarks.clone()).collect(),
            messages: findings.map(|found| found.text.as_str()).collect(),
            ..CommitResponse::default()
        };
        if self.draft.dry_run {
            return self.preview(&commands, &validations, response);
        }
        self.submit(&commands, &validations, response)
    }

    /// Submits the change, and completes the response.
    fn submit(
        &self,
        commands: &[RefCommand],
        validations: &[PushValidation],
        mut response: CommitResponse,
    ) -> Result<CommitResponse, Error> {
        let Self { push, draft, .. } = *self;
        let change = self.change(commands);
        // `commit_validated` logs only what it has committed.
        for (part, validation) in change.parts.iter().zip(validations) {
            if let Some(problem) = validation.rejection() {
                let outcome = Err(problem.clone());
                change.push_to(part).log(&part.commands[0], &validation.verdicts[0], &outcome);
            }
        }
        let accepted = match change.commit_validated(validations) {
            // Another request was faster. It may have been the first attempt at this change.
            Err(error @ Error::Repository(repository::Error::Stale { .. })) => {
                return match self.earlier_result()? {
                    Some(earlier) => Ok(earlier),
                    None if push.newest() != draft.parent => Err(push.outdated(draft)),
                    None => Err(error),
                };
            }
            accepted => accepted?,
        };

        let is_proposal = response.outcome != CommitOutcome::Committed;
        add_consequences(&mut response, &accepted);
        let applied = accepted.applied;
        let revision = |half: usize| {
            applied.get(half)?.head.filter(|_| !is_proposal).map(|head| head.revision)
        };
        Ok(CommitResponse {
            changed: true,
            revision: revision(0),
            global_revision: revision(1),
            commit: Some(commands[0].new),
            proposal: is_proposal.then(|| self.proposal_name()),
            ..response
        })
    }

    fn boot_commands(&self) -> Vec<RefCommand> {
        self.halves.iter().map(|half| half.boot.clone()).collect()
    }

    /// A scheduled change is a proposal with a time.
    fn wants_proposal(&self) -> bool {
        self.draft.propose || self.options.at.is_some()
    }

    fn proposal_outcome(&self) -> CommitOutcome {
        if self.options.at.is_some() { CommitOutcome::Scheduled } else { CommitOutcome::Proposed }
    }

    /// The same for each attempt at this change, so that concurrent attempts cannot create two proposals.
    fn proposal_name(&self) -> String {
        let mut options = self.draft.options.to_vec();
        // Its preview has no acknowledgment yet, and has to find the proposal too.
        options.retain(|option| option.split('=').next() != Some(ALLOW));
        options.sort();
        let ids: String = self.halves.iter().map(|half| half.change_id.to_string()).collect();
        let hash = Sha256::digest(format!("{ids} {options:?}"));
        format!("{:.7}", HEXLOWER.encode(&hash))
    }

    /// One command for each half.
    fn change<'a>(&'a self, commands: &'a [RefCommand]) -> NewChange<'a> {
        let parts = self.halves.iter().zip(commands).map(|(half, command)| PartUpdates {
            subcluster: &half.subcluster,
            quarantine: Some(&half.quarantine),
            commands: std::slice::from_ref(command),
        });
        let mut change = NewChange::pushed(self.push, parts.collect(), &self.options);
        if matches!(self.draft.content, DraftContent::Files(NewFiles::Overlaid(_))) {
            change.origin = ChangeOrigin::Server;
        }
        change
    }

    fn validate(&self, commands: &[RefCommand]) -> Result<Vec<PushValidation>, Error> {
        Ok(self.change(commands).validate(&|| true)?)
    }

    /// The revision or proposal that an earlier attempt at this change has created.
    fn earlier_result(&self) -> Result<Option<CommitResponse>, Error> {
        let PendingHalf { subcluster, parent, change_id, .. } = &self.halves[0];
        let is_same =
            |commit| prepare::change_id(subcluster, None, commit).map(|id| id == *change_id);
        let response = CommitResponse {
            subcluster: subcluster.name().to_string(),
            ..CommitResponse::default()
        };
        if subcluster.snapshot().head.is_some_and(|head| head.revision > *parent) {
            let next = browse::revision_info(subcluster, parent + 1)?;
            if is_same(next.commit)? {
                return Ok(Some(CommitResponse {
                    outcome: CommitOutcome::Committed,
                    revision: Some(next.number),
                    commit: Some(next.commit),
                    ..response
                }));
            }
        }

        let name = self.proposal_name();
        match subcluster.snapshot().get(&format!("{PROPOSALS}{name}")) {
            Some(branch) if is_same(branch.target)? => {
                // If this request may commit directly, an equal proposal is not its result.
                let needs_approval = needs_approval(&self.validate(&self.boot_commands())?);
                Ok((needs_approval || self.wants_proposal()).then(|| CommitResponse {
                    outcome: self.proposal_outcome(),
                    commit: Some(branch.target),
                    proposal: Some(name),
                    needs_approval,
                    ..response
                }))
            }
            _ => Ok(None),
        }
    }

    /// Completes the response to a dry run, after the checks that a real run makes on its way to the log.
    fn preview(
        &self,
        commands: &[RefCommand],
        validations: &[PushValidation],
        mut response: CommitResponse,
    ) -> Result<CommitResponse, Error> {
        let Push { app, caller, .. } = *self.push;
        match validations.iter().find_map(PushValidation::rejection) {
            Some(problem) if problem.code == ErrorCode::InvalidConfiguration => {
                response.outcome = CommitOutcome::Invalid;
            }
            Some(problem) => return Err(problem.clone().into()),
            None => {
                let is_copy = matches!(
                    self.draft.content,
                    DraftContent::Files(NewFiles::Merged(_) | NewFiles::Overlaid(_))
                );
                add_consequences(
                    &mut response,
                    &self.change(commands).dry_run(validations, is_copy)?,
                );
            }
        }
        let is_visible = |name: &str| caller.may(app, Action::ReadFiles(name));
        let halves =
            self.halves.iter().map(|half| (&*half.subcluster, &half.boot, &half.quarantine));
        response.preview =
            Some(preview_commit(&app.store, app, &Vec::from_iter(halves), &is_visible)?);
        Ok(response)
    }
}

fn add_consequences(response: &mut CommitResponse, accepted: &AcceptedChange) {
    add_warnings(response, &accepted.blocked);
    response.rollout = accepted.notice.text();
    response.held_back = response.rollout.as_deref().is_some_and(is_held_back);
    response.includes.clone_from(&accepted.notice.includes);
}

pub(super) fn add_warnings(response: &mut CommitResponse, warnings: &[Message]) {
    response.messages += &warning_lines(warnings);
    response.remarks.extend(warnings.iter().map(|warning| Label::Warning.line(warning.summary())));
}

fn needs_approval(validations: &[PushValidation]) -> bool {
    let mut rejections = validations.iter().filter_map(PushValidation::rejection);
    rejections.any(|problem| problem.code == ErrorCode::ApprovalRequired)
}
