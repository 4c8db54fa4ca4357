//! The path that every committing command takes: draft a change on the server's newest files, review it, push it, and
//! report what happens next.

pub mod draft;
pub mod follow_up;
mod joint;
pub mod message;
pub mod next_step;
mod push;
pub mod request;
mod retry;
pub mod review;
pub mod schedule;
pub mod submission;

use ecconfigd_api::SubclusterRevision;
use ecconfigd_api::output::CommitResult;
use ecconfigd_client::Remote;
use ecconfigd_worktree::{Checkout, GLOBAL, TreeFiles, WorkingCopyLock};
use git2::Oid;

use crate::Error;
use crate::cli::args::{CommitWaitOptions, SubmitOptions};
use crate::commands::rollout::wait_for_commit;
use crate::commit::next_step::ServerMessages;
use crate::commit::submission::CommitSubmission;
use crate::outcome::{Completion, CreatedProposal};
use crate::output::Output;
use crate::session::Session;

/// A change on its way to the server.
pub struct Submitter<'a> {
    pub session: &'a Session,
    pub options: &'a SubmitOptions,
    pub submission: &'a mut CommitSubmission,
    pub remote: Remote,
    pub messages: ServerMessages,
    /// Whether commits become proposals even if the server requires no approval.
    pub proposes: bool,
    /// The push option that names the lost commits whose files the change brings back.
    pub restores: Option<String>,
    /// The push option for the risks that the user has agreed to.
    acknowledgment: Option<String>,
    lock: Option<WorkingCopyLock>,
}

/// The last commit of a change in one repository, which the server has accepted.
pub struct PushedCommit<'a> {
    pub checkout: &'a Checkout,
    pub commit: Oid,
    /// The files that were edited.
    pub base: TreeFiles,
    /// The revision number, if the server has reported it.
    pub revision: Option<u64>,
}

/// What the server has made of a change.
pub enum PushOutcome<'a> {
    /// One commit for each repository that has changed.
    Committed(Vec<PushedCommit<'a>>),
    Proposed(CreatedProposal),
}

/// What a command has committed. The default is nothing.
#[derive(Default)]
pub struct NewRevisions {
    /// The subcluster and number of each new revision.
    pub revisions: Vec<(String, u64)>,
    pub is_held_back: bool,
}

impl<'a> Submitter<'a> {
    pub fn new(
        session: &'a Session,
        options: &'a SubmitOptions,
        remote: Remote,
        lock: impl Into<Option<WorkingCopyLock>>,
        submission: &'a mut CommitSubmission,
    ) -> Self {
        Self {
            session,
            options,
            submission,
            remote,
            messages: ServerMessages::default(),
            proposes: false,
            restores: None,
            acknowledgment: None,
            lock: lock.into(),
        }
    }

    /// The lock on the working copy. It is acquired again if a prompt has released it, so the files may have changed.
    pub fn lock(&mut self) -> Result<&WorkingCopyLock, Error> {
        let lock = match self.lock.take() {
            Some(lock) => lock,
            None => self.session.lock_working_copy()?.0,
        };
        Ok(self.lock.insert(lock))
    }

    /// Releases the lock before a prompt, so that a user who walks away does not block updates.
    pub fn unlock(&mut self) {
        self.lock = None;
    }

    /// Unlocks the working copy, and prints how the new revisions will reach the nodes.
    pub fn report(mut self, pushed: &[PushedCommit<'_>]) -> NewRevisions {
        if pushed.is_empty() {
            self.session.output.info("Nothing to commit");
        }
        self.messages.print_next_steps(self.session.output);
        NewRevisions { revisions: revisions_of(pushed), is_held_back: self.messages.is_held_back }
    }
}

impl PushedCommit<'_> {
    fn print(&self, output: Output, result: &mut CommitResult) {
        let Some(revision) = self.revision else {
            return print_commit(output, self.commit, result);
        };
        let of = if self.checkout.prefix.is_empty() { "" } else { " of global" };
        output.info(format_args!("Committed revision {revision}{of}."));
        record_revision(&self.checkout.subcluster, revision, result);
    }
}

/// The subcluster and number of each new revision.
pub fn revisions_of(pushed: &[PushedCommit<'_>]) -> Vec<(String, u64)> {
    let revision =
        |pushed: &PushedCommit<'_>| Some((pushed.checkout.subcluster.clone(), pushed.revision?));
    pushed.iter().filter_map(revision).collect()
}

/// Ends a command that has committed these revisions, and implements `--wait`. The working copy must not be locked.
pub fn finish(
    session: &Session,
    wait: &CommitWaitOptions,
    committed: &NewRevisions,
) -> Result<Completion, Error> {
    if committed.is_held_back {
        return Ok(Completion::HeldBack);
    }
    wait_for_commit(session, wait, &committed.revisions)?;
    Ok(Completion::Done)
}

/// Prints a new commit that has no revision number.
pub fn print_commit(output: Output, commit: impl std::fmt::Display, result: &mut CommitResult) {
    output.info(format_args!("Committed {commit:.12}."));
    result.local.changed.mark();
    result.commit = Some(commit.to_string());
}

/// Records a new revision for `--format json`.
pub fn record_revision(subcluster: &str, revision: u64, result: &mut CommitResult) {
    result.local.changed.mark();
    result.revisions.push(SubclusterRevision { subcluster: subcluster.to_owned(), revision });
    if subcluster == GLOBAL {
        result.global_revision = Some(revision);
    } else {
        result.revision = Some(revision);
    }
}
