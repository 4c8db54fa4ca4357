//! `eccfg subcluster copy`: creates a subcluster with another's history, or commits another's files over its own.

use ecconfigd_api::output::{CommitResult, FilesResult};
use ecconfigd_api::{
    CommitOutcome, CommitRequest, CommitResponse, CopyRequest, ErrorCode, SubclusterRevision,
};
use ecconfigd_base::message::Message;
use ecconfigd_client::{Remote, SubclusterHead, percent_encode, sanitize};
use ecconfigd_git::merge::revision::{copy_message, secret_name};
use ecconfigd_worktree::{TreeFiles, blocking_file};
use hyper::Method;

use super::{FileChanges, ScratchRepository, common_secrets, same_secrets, warn_if_stopped};
use crate::Error;
use crate::cli::args::SubmitOptions;
use crate::commands::rollout::request_status;
use crate::commit::next_step::ServerMessages;
use crate::commit::review::WaitingChanges;
use crate::commit::submission::CommitSubmission;
use crate::commit::{NewRevisions, finish, record_revision, schedule};
use crate::outcome::{Completion, CreatedProposal};
use crate::output::diagnostics::print_server_messages;
use crate::output::require_confirmation;
use crate::session::Session;

/// How many times a copy that nobody has reviewed is attempted when it races with commits to the destination.
const MAX_ATTEMPTS: usize = 5;

/// The arguments of the command.
pub struct SubclusterCopy<'a> {
    pub session: &'a Session,
    pub submit: &'a SubmitOptions,
    pub source: &'a str,
    pub destination: &'a str,
}

impl SubclusterCopy<'_> {
    /// `heads` has all subclusters, including the source.
    pub fn run(
        &self,
        remote: &mut Remote,
        heads: Vec<SubclusterHead>,
        with_history: bool,
        submission: &mut CommitSubmission,
    ) -> Result<Completion, Error> {
        let Self { source, destination, .. } = *self;
        warn_if_stopped(remote, source, revision_of(&heads, source))?;
        if heads.iter().all(|head| head.name != destination) {
            return self.create(remote, &heads, with_history, &mut submission.result);
        }
        if with_history {
            return Err(Error::refused(
                format!("subcluster {destination:?} already exists"),
                [&format!("to copy the latest files of {source} over it, omit `--with-history`")],
            ));
        }
        self.overwrite(remote, heads, submission)
    }

    /// Creates the destination with the history of the source. Without `--with-history`, the user has to confirm
    /// that, because the name may be a typo.
    fn create(
        &self,
        remote: &mut Remote,
        heads: &[SubclusterHead],
        with_history: bool,
        result: &mut CommitResult,
    ) -> Result<Completion, Error> {
        let Self { session, submit, source, destination } = *self;
        if submit.dry_run {
            preview_copy(session, remote, heads, source, destination, &mut result.local)?;
            session.output.info(format_args!("Dry run: subcluster {destination} was not created."));
            return Ok(Completion::Done);
        }
        if submit.needs_revision() || submit.message.is_some() {
            return Err(Error::usage(
                format!(
                    "subcluster {destination:?} does not exist, and creating it commits nothing"
                ),
                ["to create it, add `--with-history` and omit the options of a commit"],
            ));
        }
        if !with_history {
            if !submit.yes && !session.output.can_prompt() {
                return Err(Error::refused(
                    format!("subcluster {destination:?} does not exist"),
                    ["to create it, add `--with-history`"],
                ));
            }
            let question = format_args!(
                "Subcluster {destination} does not exist. Create it with the history of {source}?"
            );
            require_confirmation(session, submit.yes, question)?;
        }

        let path = format!("/subclusters/{}/copy", percent_encode(source));
        let request = CopyRequest { to: destination.to_owned(), history: true };
        let created: SubclusterHead = remote.send(Method::POST, &path, &request)?;
        if let Some(revision) = created.revision {
            record_revision(destination, revision, result);
        }
        result.local.changed.mark();
        session
            .output
            .info(format_args!("Created subcluster {destination} with the history of {source}."));
        Ok(Completion::Done)
    }

    /// Commits the files of the source to the existing destination. After a race with another commit, it tries again
    /// only if there was no review, because the change may no longer be the one that the user saw.
    fn overwrite(
        &self,
        remote: &mut Remote,
        mut heads: Vec<SubclusterHead>,
        submission: &mut CommitSubmission,
    ) -> Result<Completion, Error> {
        let Self { session, submit, source, destination } = *self;
        remote.push_options = submit.deploy.push_options();
        let is_reviewed = submit.dry_run || (!submit.yes && session.output.can_prompt());
        if is_reviewed && !self.review(remote, &heads, &mut submission.result)? {
            return Ok(Completion::Done);
        }

        schedule::prepare(remote, submission.scheduled_at);
        let mut attempts = 1;
        let response = loop {
            match self.commit(remote, &heads) {
                Err(Error::Remote(error))
                    if error.code() == ErrorCode::Stale
                        && !is_reviewed
                        && attempts < MAX_ATTEMPTS =>
                {
                    attempts += 1;
                    heads = remote.subclusters(&[source, destination])?;
                }
                response => break response?,
            }
        };
        self.report(remote, response, submission)
    }

    /// Shows the change and what else would go out. Returns whether to commit it.
    fn review(
        &self,
        remote: &mut Remote,
        heads: &[SubclusterHead],
        result: &mut CommitResult,
    ) -> Result<bool, Error> {
        let Self { session, submit, source, destination } = *self;
        if !preview_copy(session, remote, heads, source, destination, &mut result.local)? {
            self.report_unchanged();
            return Ok(false);
        }
        let waiting = WaitingChanges::of(request_status(remote, destination)?);
        waiting.print(session, &submit.deploy, result);
        if submit.dry_run {
            session.output.info("Dry run: nothing was copied.");
            return Ok(false);
        }
        let question = format_args!(
            "Subcluster {destination} already exists, at revision {}. Copy the files of {source} over it?",
            revision_of(heads, destination)
        );
        require_confirmation(session, submit.yes, question)?;
        ensure_unchanged(remote, heads, [source, destination])?;
        Ok(true)
    }

    /// Asks the server to copy the revision in `heads`, provided that the destination has not changed since.
    fn commit(
        &self,
        remote: &mut Remote,
        heads: &[SubclusterHead],
    ) -> Result<CommitResponse, Error> {
        let Self { submit, source, destination, .. } = *self;
        let revision = revision_of(heads, source);
        let commit = heads.iter().find(|head| head.name == source).and_then(|head| head.commit);
        let Some(commit) = commit else {
            return Err(Error::refused(
                format!("cannot copy {source}: it has no revisions yet"),
                [],
            ));
        };
        let default_message = copy_message(source, revision, commit.into(), destination);
        let request = CommitRequest {
            expected_revision: revision_of(heads, destination),
            message: submit.message.clone().unwrap_or(default_message),
            copy: Some(SubclusterRevision { subcluster: source.to_owned(), revision }),
            options: remote.push_options.clone(),
            ..CommitRequest::default()
        };
        let path = format!("/subclusters/{}/commits", percent_encode(destination));
        Ok(remote.send(Method::POST, &path, &request)?)
    }

    /// Prints whether the server has committed anything and waits if requested, or returns the proposal it created.
    fn report(
        &self,
        remote: &mut Remote,
        response: CommitResponse,
        submission: &mut CommitSubmission,
    ) -> Result<Completion, Error> {
        let Self { session, submit, source, destination } = *self;
        let mut messages = ServerMessages::default();
        print_server_messages(session, &response.messages, &Ok(()), &mut messages);
        if let Some(name) = response.proposal {
            let name = sanitize(name.as_bytes());
            let approvals =
                schedule::approvals(session, remote, destination, &name, submission.scheduled_at)?;
            let proposal = CreatedProposal {
                subcluster: destination.to_owned(),
                name,
                approvals,
                is_restorable: false,
                force_invalid: submit.deploy.force_invalid.clone(),
            };
            return Ok(Completion::Proposed(proposal));
        }
        let Some(revision) =
            response.revision.filter(|_| response.outcome == CommitOutcome::Committed)
        else {
            self.report_unchanged();
            return finish(session, &submit.wait, &NewRevisions::default());
        };
        record_revision(destination, revision, &mut submission.result);
        session.output.info(format_args!(
            "Copied the files of {source} to {destination} as revision {revision}.\n\
             To undo this, run `eccfg revert-revision --subcluster {destination} {revision}`."
        ));
        messages.add_notice(response.rollout.as_deref().unwrap_or_default());
        messages.print_next_steps(session.output);
        let revisions = vec![(destination.to_owned(), revision)];
        let committed = NewRevisions { revisions, is_held_back: messages.is_held_back };
        finish(session, &submit.wait, &committed)
    }

    fn report_unchanged(&self) {
        let Self { session, source, destination, .. } = *self;
        session
            .output
            .info(format_args!("Subcluster {destination} already has the files of {source}."));
    }
}

fn revision_of(heads: &[SubclusterHead], name: &str) -> u64 {
    heads.iter().find(|head| head.name == name).and_then(|head| head.revision).unwrap_or(0)
}

/// Prints the changes that copying the files of `source` over those of `destination` makes, at the revisions in
/// `heads`. Returns whether there are any.
fn preview_copy(
    session: &Session,
    remote: &mut Remote,
    heads: &[SubclusterHead],
    source: &str,
    destination: &str,
    result: &mut FilesResult,
) -> Result<bool, Error> {
    let mut scratch = ScratchRepository::new()?;
    let from = scratch.fetch(session, remote, heads, source, "HEAD")?;
    let mut copied = scratch.files(from)?;
    let mut before = TreeFiles::new();
    let mut replaced = Vec::new();
    if heads.iter().any(|head| head.name == destination && head.commit.is_some()) {
        let onto = scratch.fetch(session, remote, heads, destination, "HEAD")?;
        before = scratch.files(onto)?;
        if !common_secrets(&copied, &before).is_empty() {
            let same = same_secrets(remote, [(source, from.commit), (destination, onto.commit)])?;
            copied.retain(|path, _| secret_name(path).is_none_or(|name| !same.contains(name)));
            replaced.extend(copied.keys().filter(|path| secret_name(path).is_some()).cloned());
        }
    }
    // An identical ciphertext changes too if the destination cannot decrypt it.
    for path in replaced {
        if let Some(version) = copied.get_mut(&path) {
            version.id = scratch.repository().blob(b"")?;
        }
    }

    let mut after = before.clone();
    after.retain(|path, _| blocking_file(&copied, path).is_none());
    after.extend(copied);
    if after != before {
        let changes = FileChanges { checkout: &scratch.checkout, before: &before, after: &after };
        changes.preview(session, destination, false, result)?;
    }
    Ok(after != before)
}

/// Fails if one of these subclusters has changed since `heads`, while the user was reading the preview.
fn ensure_unchanged(
    remote: &mut Remote,
    heads: &[SubclusterHead],
    names: [&str; 2],
) -> Result<(), Error> {
    let has_moved = |now: &SubclusterHead| {
        heads.iter().any(|shown| shown.name == now.name && shown.commit != now.commit)
    };
    match remote.subclusters(&names)?.into_iter().find(has_moved) {
        None => Ok(()),
        Some(SubclusterHead { name, .. }) => Err(Error::refused(
            Message::new(format!("cannot copy: {name} has just received a new revision"))
                .note("nothing was changed"),
            ["run the command again to see what it would change now"],
        )),
    }
}
