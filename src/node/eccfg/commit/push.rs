//! Turns a draft into commits, and pushes them: to the branch, or as a proposal.

use ecconfigd_base::time::{format_utc, timed};
use ecconfigd_client as client;
use ecconfigd_client::{PushResult, TransferProgress};
use ecconfigd_git::protocol::AT;
use ecconfigd_worktree::{BOOT, Checkout, revisions, write_tree};
use git2::{ObjectType, Oid, Signature};

use super::draft::{DraftChange, DraftPart};
use super::joint::{boot_update, push_both};
use super::retry::{Retries, find_applied};
use super::{PushOutcome, PushedCommit, Submitter, schedule};
use crate::Error;
use crate::commit::next_step::ServerMessages;
use crate::outcome::CreatedProposal;
use crate::output::diagnostics::print_server_messages;
use crate::session::Session;

/// The commit of a change in one repository, which the server does not have yet.
#[derive(Clone, Copy)]
pub struct UnpushedCommit<'a> {
    pub checkout: &'a Checkout,
    /// The newest commit of the branch, on which it is based.
    pub parent: Option<Oid>,
    pub commit: Oid,
}

/// What one attempt has achieved.
enum Sent {
    Committed(Vec<PushResult>),
    Proposed(CreatedProposal),
}

impl<'a> PushedCommit<'a> {
    /// Pairs the parts of a draft with their commits, which have no revision numbers yet.
    fn of_parts(parts: Vec<DraftPart<'a>>, commits: &[UnpushedCommit<'_>]) -> Vec<Self> {
        let mut pushed = Vec::new();
        for (part, unpushed) in parts.into_iter().zip(commits) {
            pushed.push(Self {
                checkout: part.checkout,
                commit: unpushed.commit,
                base: part.before,
                revision: None,
            });
        }
        pushed
    }
}

impl Submitter<'_> {
    /// Commits the draft, pushes it and prints the new revisions. If the branch has moved, applies its recipe again.
    pub fn push<'a>(
        &mut self,
        mut draft: DraftChange<'a>,
        message: &str,
    ) -> Result<PushOutcome<'a>, Error> {
        self.lock()?;
        let checkouts = draft.recipe.checkouts.clone();
        let names = Vec::from_iter(checkouts.iter().map(|checkout| checkout.subcluster.as_str()));
        let mut retries = Retries::new(names.join(" or "));
        // An attempt also looks stale if it was applied, its response was lost, and somebody else has committed since.
        let mut stale_attempts = Vec::new();
        loop {
            let commits = self.create_commits(&draft, message)?;
            let attempt = PushedCommit::of_parts(draft.parts, &commits);
            let may_be_applied = match self.send(&commits) {
                Ok(Sent::Committed(results)) => return self.record_pushed(attempt, &results),
                Ok(Sent::Proposed(proposal)) => return Ok(PushOutcome::Proposed(proposal)),
                Err(Error::Remote(client::Error::Stale { may_be_applied, .. })) => may_be_applied,
                Err(error) => return Err(error),
            };

            // A joint push finds out by itself whether it was applied.
            if attempt.len() == 1 {
                stale_attempts.extend(attempt);
            }
            let heads = match retries.back_off().and_then(|()| self.fetch_heads(&checkouts)) {
                Err(_) if may_be_applied => return Err(self.remote.outcome_unknown().into()),
                heads => heads?,
            };
            for (checkout, head) in checkouts.iter().zip(&heads) {
                if let Some(newest) = *head
                    && let Some(earlier) = take_applied(checkout, newest, &mut stale_attempts)?
                {
                    let revision = revision_number(checkout, newest, earlier.commit)?;
                    return self.record_pushed(vec![earlier], &[PushResult { revision }]);
                }
            }
            draft = draft.recipe.apply(heads)?;
        }
    }

    /// Creates one commit for each repository that the draft changes.
    pub(super) fn create_commits<'a>(
        &self,
        draft: &DraftChange<'a>,
        message: &str,
    ) -> Result<Vec<UnpushedCommit<'a>>, Error> {
        let mut commits = Vec::new();
        for part in &draft.parts {
            let commit = create_commit(self.session, part, message)?;
            commits.push(UnpushedCommit { checkout: part.checkout, parent: part.parent, commit });
        }
        Ok(commits)
    }

    /// Prints and records that the server has these commits.
    fn record_pushed<'a>(
        &mut self,
        mut pushed: Vec<PushedCommit<'a>>,
        results: &[PushResult],
    ) -> Result<PushOutcome<'a>, Error> {
        // This precedes every local write, whose failure would otherwise hide a change that is rolling out.
        for (pushed, result) in pushed.iter_mut().zip(results) {
            pushed.revision = result.revision;
            pushed.print(self.session.output, &mut self.submission.result);
        }
        for pushed in &pushed {
            pushed.checkout.set_upstream(pushed.commit)?;
        }
        Ok(PushOutcome::Committed(pushed))
    }

    /// Pushes the commits together, as a proposal if they need approval.
    fn send(&mut self, commits: &[UnpushedCommit<'_>]) -> Result<Sent, Error> {
        let session = self.session;
        let Some(&first) = commits.first() else { return Ok(Sent::Committed(Vec::new())) };
        let both = <[UnpushedCommit<'_>; 2]>::try_from(commits).ok();
        if both.is_some() {
            self.remote.check_joint_push_access(&first.checkout.subcluster)?;
        }
        self.remote.push_options = self.push_options();
        if !self.proposes && self.submission.scheduled_at.is_none() {
            let pushed = match both {
                Some(both) => {
                    push_both(session, &mut self.remote, both, &mut self.messages).map(Vec::from)
                }
                None => self.push_one(BOOT, first).map(|result| vec![result]),
            };
            if !matches!(pushed, Err(client::Error::NeedsApproval(_))) {
                return Ok(Sent::Committed(pushed?));
            }
        }
        Ok(Sent::Proposed(self.propose(commits)?))
    }

    fn push_one(
        &mut self,
        branch: &str,
        unpushed: UnpushedCommit<'_>,
    ) -> Result<PushResult, client::Error> {
        let UnpushedCommit { checkout, parent, commit } = unpushed;
        let Checkout { subcluster, repository, .. } = checkout;
        with_progress(self.session, &mut self.messages, |progress| {
            timed(format_args!("send {commit} to {subcluster}"), || {
                self.remote.push(subcluster, repository, branch, parent, commit, progress)
            })
        })
    }

    /// Creates one proposal for the commits, of which there are one or two.
    fn propose(&mut self, commits: &[UnpushedCommit<'_>]) -> Result<CreatedProposal, Error> {
        let id = match commits {
            [own, global] => {
                let both = format!("{}{}", own.commit, global.commit);
                Oid::hash_object(ObjectType::Blob, both.as_bytes())?
            }
            _ => commits[0].commit,
        };
        let name = format!("{id:.7}");
        self.send_proposal(&name, commits)?;
        let targets = Vec::from_iter(commits.iter().map(|part| part.checkout.subcluster.as_str()));
        self.describe_proposal(&targets, name)
    }

    /// Prints the server's forecast for a proposal to `targets` that it has just stored, and looks up its approvals.
    pub(super) fn describe_proposal(
        &mut self,
        targets: &[&str],
        name: String,
    ) -> Result<CreatedProposal, Error> {
        let Self { session, options, .. } = *self;
        self.messages.print_next_steps(session.output);
        let at = self.submission.scheduled_at;
        let approvals = schedule::approvals(&mut self.remote, targets[0], &name, at)?;
        let force_invalid = options.deploy.force_invalid.clone();
        Ok(CreatedProposal { subcluster: targets.join(" and "), name, approvals, force_invalid })
    }

    fn send_proposal(&mut self, name: &str, commits: &[UnpushedCommit<'_>]) -> Result<(), Error> {
        let response = match <[_; 2]>::try_from(commits) {
            Ok(both) => with_progress(self.session, &mut self.messages, |progress| {
                self.remote.propose_joint(name, both.map(boot_update), progress)
            }),
            Err(_) => self.push_one(&format!("proposals/{name}"), commits[0]).map(drop),
        };
        match response {
            // Running the same command twice within a second produces the same commits.
            Err(client::Error::Stale { .. }) => Ok(()),
            other => Ok(other?),
        }
    }

    /// The options on the command line, with the time of `--at` and the acknowledgment.
    pub(super) fn push_options(&self) -> Vec<String> {
        let at =
            self.submission.scheduled_at.map(|at| format!("{AT}={}", format_utc("%FT%TZ", at)));
        let given = self.options.deploy.push_options().into_iter();
        given.chain(at).chain(self.restores.clone()).chain(self.acknowledgment.clone()).collect()
    }
}

/// Removes and returns the earlier attempt that is in the history of `newest`.
fn take_applied<'a>(
    checkout: &Checkout,
    newest: Oid,
    sent: &mut Vec<PushedCommit<'a>>,
) -> Result<Option<PushedCommit<'a>>, Error> {
    let own = sent.iter().filter(|sent| sent.checkout.subcluster == checkout.subcluster);
    let commits: Vec<Oid> = own.map(|sent| sent.commit).collect();
    let applied = find_applied(&checkout.repository, newest, &commits)?;
    let index = sent.iter().position(|sent| Some(sent.commit) == applied);
    Ok(index.map(|index| sent.swap_remove(index)))
}

/// The number of a commit among the revisions up to `newest`.
pub(super) fn revision_number(
    checkout: &Checkout,
    newest: Oid,
    commit: Oid,
) -> Result<Option<u64>, Error> {
    let newest_first = revisions(&checkout.repository, newest)?;
    Ok(newest_first.iter().rev().position(|id| *id == commit).map(|index| index as u64 + 1))
}

/// Shows the progress of a push, and then the server's messages.
pub(super) fn with_progress<T>(
    session: &Session,
    messages: &mut ServerMessages,
    push: impl FnOnce(&mut dyn FnMut(TransferProgress<'_>)) -> Result<T, client::Error>,
) -> Result<T, client::Error> {
    let mut display = session.output.progress();
    let mut server_output = String::new();
    let progress = &mut |progress: TransferProgress<'_>| match progress {
        // It is repeated in the user's time zone.
        TransferProgress::Server(line) if line.starts_with(ecconfigd_api::SCHEDULED_NOTICE) => {}
        TransferProgress::Server(line) => server_output.extend([line, "\n"]),
        other => display.update(other),
    };
    let pushed = push(progress);
    drop(display);
    print_server_messages(session, &server_output, &pushed, messages);
    pushed
}

/// Writes a commit without moving any reference.
fn create_commit(session: &Session, part: &DraftPart<'_>, message: &str) -> Result<Oid, Error> {
    let repository = &part.checkout.repository;
    let tree = repository.find_tree(write_tree(repository, &part.after)?)?;
    let parent = part.parent.map(|id| repository.find_commit(id)).transpose()?;
    let author = signature(session.author())?;
    Ok(repository.commit(None, &author, &author, message, &tree, &Vec::from_iter(&parent))?)
}

/// The author with this machine's host name and the current time.
fn signature(author: &str) -> Result<Signature<'static>, Error> {
    let host = nix::unistd::gethostname().unwrap_or_else(|_| "localhost".into());
    Ok(Signature::now(author, &format!("{author}@{}", host.to_string_lossy()))?)
}
