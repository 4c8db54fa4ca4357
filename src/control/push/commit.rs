//! Commits for callers that have no working copy: the commit request, and the console's edits and rollbacks.

use std::sync::Arc;

use data_encoding::HEXLOWER;
use ecconfigd_api::{CommitOutcome, CommitRequest, CommitResponse, ErrorCode, Problem};
use ecconfigd_changes::proposals::option_list;
use ecconfigd_changes::{NewFiles, PushValidation, prepare, preview_commit};
use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_policy::access::Action;
use ecconfigd_policy::approval::PROPOSALS;
use ecconfigd_repository as repository;
use ecconfigd_repository::{BOOT, Quarantine, browse};
use sha2::{Digest, Sha256};

use super::{BootMove, NewChange, PartUpdates, Push, PushOptions, RolloutNotice};
use crate::limits::{MAX_COMMIT_MESSAGE, MAX_FILE_OPERATIONS};
use crate::{App, Caller, Error};

/// A commit that the server is to create.
#[derive(Clone, Copy)]
pub struct DraftCommit<'a> {
    /// The revision that must still be the newest; 0 if there is none.
    pub parent: u64,
    /// The new files.
    pub files: NewFiles<'a>,
    /// The commit message.
    pub message: &'a str,
    /// Push options, as for `git push -o`.
    pub options: &'a [String],
    /// Whether to create a proposal even if no approval is required.
    pub propose: bool,
    /// Whether to change nothing, and return a preview.
    pub dry_run: bool,
}

impl<'a> DraftCommit<'a> {
    /// A commit without options.
    pub fn new(parent: u64, files: NewFiles<'a>, message: &'a str) -> Self {
        Self { parent, files, message, options: &[], propose: false, dry_run: false }
    }

    /// The message as it is stored.
    fn checked_message(&self) -> Result<String, Error> {
        let is_unwanted = |c: char| c.is_control() && !matches!(c, '\n' | '\t');
        match self.message.replace("\r\n", "\n").replace(is_unwanted, " ").trim() {
            "" => Err(Error::BadRequest("a commit message is required".into())),
            message if message.len() > MAX_COMMIT_MESSAGE => Err(Error::BadRequest(format!(
                "the commit message is longer than {MAX_COMMIT_MESSAGE} bytes"
            ))),
            message => Ok(format!("{message}\n")),
        }
    }

    fn checked_options(&self) -> Result<PushOptions, Error> {
        let options = PushOptions::read(self.options).map_err(Error::BadRequest)?;
        if self.propose && options.at.is_some() {
            return Err(Error::BadRequest("at cannot be combined with propose".into()));
        }
        // Unlike git, a program shows no warning, and would deploy without the option that it has misspelled.
        let is_unknown = |option: &&String| {
            PushOptions::read(std::slice::from_ref(option)).is_ok_and(|it| !it.unknown.is_empty())
        };
        match self.options.iter().find(is_unknown) {
            Some(option) => {
                let option: String = option.chars().take(40).collect();
                Err(Error::BadRequest(format!("unknown push option {option:?}")))
            }
            None => Ok(options),
        }
    }
}

impl<'a> From<&'a CommitRequest> for DraftCommit<'a> {
    fn from(request: &'a CommitRequest) -> Self {
        Self {
            parent: request.expected_revision,
            files: NewFiles::Edited(&request.changes),
            message: &request.message,
            options: &request.options,
            propose: request.propose,
            dry_run: request.dry_run,
        }
    }
}

/// The result of [`Push::commit_draft`].
pub struct AcceptedCommit {
    /// The response, without the rollout notice.
    pub response: CommitResponse,
    notice: RolloutNotice,
    moved: Option<BootMove>,
}

impl AcceptedCommit {
    /// The complete response. After a new revision, this waits briefly to find out how it will reach the nodes.
    pub async fn with_notice(self, app: &Arc<App>, caller: &Caller) -> CommitResponse {
        let rollout = self.notice.text(app, caller, Vec::from_iter(self.moved)).await;
        CommitResponse { rollout, ..self.response }
    }
}

/// A commit that has been created but not yet stored.
struct PendingCommit<'a> {
    push: &'a Push<'a>,
    draft: &'a DraftCommit<'a>,
    options: PushOptions,
    boot: RefCommand,
    quarantine: Quarantine,
    /// See [`prepare::change_id`].
    change_id: Id,
}

impl Push<'_> {
    /// Creates a commit and treats it like a push to `boot`. If it needs approval, it becomes a proposal. Repeating a
    /// draft returns the earlier result. The caller must be authorized for [`Action::Commit`]. Blocks.
    ///
    /// # Errors
    /// A problem with the code `stale` if the draft's parent is not the newest revision, or the reason for which a push
    /// would fail. A dry run reports validation errors in its response instead.
    pub fn commit_draft(&self, draft: &DraftCommit<'_>) -> Result<AcceptedCommit, Error> {
        let (message, options) = (draft.checked_message()?, draft.checked_options()?);
        if matches!(draft.files, NewFiles::Edited(all) if all.len() > MAX_FILE_OPERATIONS) {
            return Err(Error::BadRequest(format!(
                "too many changes in one request (the limit is {MAX_FILE_OPERATIONS})"
            )));
        }
        let Self { app, subcluster, caller } = *self;
        subcluster.check_not_in_conflict()?;
        let notice = RolloutNotice::new(app, subcluster.name().as_str());
        let author = (&caller.author(), message.as_str());
        let prepared =
            prepare::commit(subcluster, draft.parent, draft.files, author, &app.spool_dir);
        let (response, moved) = match prepared {
            Ok(Some((boot, quarantine))) => {
                let change_id = prepare::change_id(subcluster, Some(&quarantine), boot.new)?;
                PendingCommit { push: self, draft, options, boot, quarantine, change_id }.run()?
            }
            _ if self.newest() != draft.parent => return Err(self.outdated(draft)),
            Ok(None) => {
                let (revision, commit) =
                    subcluster.snapshot().head.map(|head| (head.revision, head.commit)).unzip();
                let outcome = CommitOutcome::Unchanged;
                (CommitResponse { outcome, revision, commit, ..CommitResponse::default() }, None)
            }
            Err(error) => return Err(error.into()),
        };
        Ok(AcceptedCommit { response, notice, moved })
    }

    fn newest(&self) -> u64 {
        self.subcluster.snapshot().head.map_or(0, |head| head.revision)
    }

    fn outdated(&self, draft: &DraftCommit<'_>) -> Error {
        let (name, newest) = (self.subcluster.name(), self.newest());
        let text = format!(
            "subcluster {name} is at revision {newest}, not at the expected revision {}\n\
             note: nothing was changed\n\
             hint: review revision {newest}, then base the change on it",
            draft.parent,
        );
        Problem::new(ErrorCode::Stale, text).into()
    }
}

impl PendingCommit<'_> {
    fn run(&self) -> Result<(CommitResponse, Option<BootMove>), Error> {
        let Self { push, draft, .. } = *self;
        if let Some(earlier) = self.earlier_result()? {
            return Ok((earlier, None));
        }
        if push.newest() != draft.parent {
            return Err(push.outdated(draft));
        }
        let (mut command, mut validation) = (self.boot.clone(), self.validate(&self.boot)?);
        let needs_approval =
            validation.rejection().is_some_and(|it| it.code == ErrorCode::ApprovalRequired);
        if needs_approval || self.wants_proposal() {
            let name = format!("{PROPOSALS}{}", self.proposal_name());
            command = RefCommand { name, old: Id::ZERO, new: self.boot.new };
            validation = self.validate(&command)?;
        }
        let is_proposal = command.name != BOOT;
        let mut response = CommitResponse {
            outcome: if is_proposal { self.proposal_outcome() } else { CommitOutcome::Committed },
            needs_approval,
            diagnostics: validation.findings.diagnostics.clone(),
            messages: validation.findings.text.clone(),
            ..CommitResponse::default()
        };
        if draft.dry_run {
            return Ok((self.preview(command, &validation, response)?, None));
        }
        if let Some(problem) = validation.rejection() {
            push.log(&command, &validation.verdicts[0], &Err(problem.clone()));
        }
        let accepted = match self.change(&command).commit_validated(&[validation]) {
            // Another request was faster. It may have been the first attempt at this change.
            Err(error @ Error::Repository(repository::Error::Stale { .. })) => {
                return match self.earlier_result()? {
                    Some(earlier) => Ok((earlier, None)),
                    None if push.newest() != draft.parent => Err(push.outdated(draft)),
                    None => Err(error),
                };
            }
            accepted => accepted?,
        };
        response.messages += &accepted.warnings();
        let applied = accepted.applied[0];
        let response = CommitResponse {
            changed: true,
            revision: applied.head.filter(|_| !is_proposal).map(|head| head.revision),
            commit: Some(command.new),
            proposal: is_proposal.then(|| self.proposal_name()),
            ..response
        };
        Ok((response, BootMove::new(push.subcluster, &command, &applied)))
    }

    /// A scheduled change is a proposal with a time.
    fn wants_proposal(&self) -> bool {
        self.draft.propose || self.options.at.is_some()
    }

    fn proposal_outcome(&self) -> CommitOutcome {
        self.options.at.map_or(CommitOutcome::Proposed, |_| CommitOutcome::Scheduled)
    }

    /// The same for each attempt at this change, so that concurrent attempts cannot create two proposals.
    fn proposal_name(&self) -> String {
        let PushOptions { at, .. } = self.options;
        let options = option_list(&self.options.requested());
        let hash = Sha256::digest(format!("{} {at:?} {options:?}", self.change_id));
        format!("{:.7}", HEXLOWER.encode(&hash))
    }

    /// The command as a push, so that a password alone is not enough where signatures are required.
    fn change<'a>(&'a self, command: &'a RefCommand) -> NewChange<'a> {
        let part = PartUpdates {
            subcluster: self.push.subcluster,
            quarantine: Some(&self.quarantine),
            commands: std::slice::from_ref(command),
        };
        NewChange::pushed(self.push, vec![part], &self.options)
    }

    fn validate(&self, command: &RefCommand) -> Result<PushValidation, Error> {
        Ok(self.change(command).validate(&|| true)?.remove(0))
    }

    /// The revision or proposal that an earlier attempt at this change has created.
    fn earlier_result(&self) -> Result<Option<CommitResponse>, Error> {
        let subcluster = self.push.subcluster;
        let is_same =
            |commit| prepare::change_id(subcluster, None, commit).map(|id| id == self.change_id);
        if self.push.newest() > self.draft.parent {
            let next = browse::revision_info(subcluster, self.draft.parent + 1)?;
            if is_same(next.commit)? {
                return Ok(Some(CommitResponse {
                    outcome: CommitOutcome::Committed,
                    revision: Some(next.number),
                    commit: Some(next.commit),
                    ..CommitResponse::default()
                }));
            }
        }
        let name = self.proposal_name();
        match subcluster.snapshot().get(&format!("{PROPOSALS}{name}")) {
            Some(branch) if is_same(branch.target)? => {
                let code = self.validate(&self.boot)?.rejection().map(|problem| problem.code);
                let needs_approval = code == Some(ErrorCode::ApprovalRequired);
                Ok((needs_approval || self.wants_proposal()).then(|| CommitResponse {
                    outcome: self.proposal_outcome(),
                    commit: Some(branch.target),
                    proposal: Some(name),
                    needs_approval,
                    ..CommitResponse::default()
                }))
            }
            _ => Ok(None),
        }
    }

    /// Completes the response to a dry run, after the checks that a real run makes on its way to the log.
    fn preview(
        &self,
        command: RefCommand,
        validation: &PushValidation,
        mut response: CommitResponse,
    ) -> Result<CommitResponse, Error> {
        let Push { app, subcluster, caller } = *self.push;
        match validation.rejection() {
            Some(problem) if problem.code == ErrorCode::InvalidConfiguration => {
                response.outcome = CommitOutcome::Invalid;
            }
            Some(problem) => return Err(problem.clone().into()),
            None => {
                response.messages +=
                    &self.change(&command).dry_run(std::slice::from_ref(validation))?;
            }
        }
        let is_visible = |name: &str| caller.may(app, Action::ReadFiles(name));
        let commit = (&self.boot, &self.quarantine);
        response.preview = Some(preview_commit(&app.store, subcluster, commit, &is_visible)?);
        Ok(response)
    }
}
