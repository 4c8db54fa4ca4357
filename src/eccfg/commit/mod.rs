//! Creates a commit on top of the server's latest one and pushes it.

pub mod joint;
pub mod message;
pub mod next_step;
mod retry;
pub mod saved;
pub mod schedule;
pub mod signer;

use ecconfigd_agent::{fetch_commit, request_heads};
use ecconfigd_base::json;
use ecconfigd_base::time::timed;
use ecconfigd_client as client;
use ecconfigd_client::{PushResult, Remote, TransferProgress};
use ecconfigd_worktree::{BOOT, Checkout, TreeFiles, revisions, write_tree};
use git2::{Oid, Signature};

use self::joint::UnpushedCommit;
use self::retry::{Retries, find_applied};
use self::saved::with_saved_copy;
use crate::Error;
use crate::error::CreatedProposal;
use crate::output::Output;
use crate::output::diagnostics::print_server_messages;
use crate::session::Session;

/// The branch that holds the saved running configurations.
pub const RUNNING: &str = "running";

/// The target and message of a commit.
pub struct NewCommit<'a> {
    pub checkout: &'a Checkout,
    /// [`BOOT`] or [`RUNNING`].
    pub branch: &'a str,
    pub message: &'a str,
}

/// A commit that the server has accepted.
pub struct PushedCommit {
    pub commit: Oid,
    /// The branch's files before this commit.
    pub before: TreeFiles,
    /// The revision number. Only commits on [`BOOT`] have one.
    pub revision: Option<u64>,
}

/// Calls `edit` with the latest files, commits the result and pushes it. Retries if the branch has moved. Returns
/// `None` if `edit` changes nothing.
///
/// # Errors
/// An error from `edit` or the server, or [`Error::Refused`] after too many retries.
pub fn commit_and_push(
    session: &Session,
    remote: &mut Remote,
    new: &NewCommit<'_>,
    mut edit: impl FnMut(&TreeFiles) -> Result<TreeFiles, Error>,
) -> Result<Option<PushedCommit>, Error> {
    let checkout = new.checkout;
    let mut retries = Retries::new(checkout.subcluster.clone());
    let mut sent: Vec<PushedCommit> = Vec::new();
    let mut pushed = loop {
        let parent = fetch_branch(session, remote, new)?;
        if let Some(newest) = parent {
            let commits: Vec<Oid> = sent.iter().map(|sent| sent.commit).collect();
            let applied = find_applied(&checkout.repository, newest, &commits)?;
            if let Some(index) = sent.iter().position(|sent| Some(sent.commit) == applied) {
                let revision = revision_number(checkout, newest, commits[index])?;
                break PushedCommit { revision, ..sent.swap_remove(index) };
            }
        }
        let before = checkout.files(parent)?;
        let files = edit(&before)?;
        if files == before {
            return Ok(None);
        }
        let commit = create_commit(session, new, parent, &files)?;
        match push_commit(session, remote, new, parent, commit) {
            Ok(PushResult { revision }) => break PushedCommit { commit, before, revision },
            Err(Error::Remote(client::Error::Stale { .. })) => retries.back_off()?,
            Err(error) => return Err(error),
        }
        sent.push(PushedCommit { commit, before, revision: None });
    };
    if new.branch == BOOT {
        checkout.set_upstream(pushed.commit)?;
    } else {
        pushed.revision = None;
    }
    Ok(Some(pushed))
}

/// The number of a commit among the revisions up to `newest`.
fn revision_number(checkout: &Checkout, newest: Oid, commit: Oid) -> Result<Option<u64>, Error> {
    let newest_first = revisions(&checkout.repository, newest)?;
    Ok(newest_first.iter().rev().position(|id| *id == commit).map(|index| index as u64 + 1))
}

/// Pushes a commit whose parent is `parent`, as a proposal if it needs approval.
///
/// # Errors
/// [`client::Error::Stale`] if the branch is no longer at `parent`, [`Error::Proposed`] if the commit became a
/// proposal, or another error from the server.
pub fn push_commit(
    session: &Session,
    remote: &mut Remote,
    new: &NewCommit<'_>,
    parent: Option<Oid>,
    commit: Oid,
) -> Result<PushResult, Error> {
    if !must_propose(session) {
        match push(session, remote, new, parent, commit) {
            Err(client::Error::NeedsApproval(_)) => {}
            pushed => return Ok(pushed?),
        }
    }
    schedule::prepare(session, remote);
    let name = format!("{commit:.7}");
    let proposal = NewCommit { branch: &format!("proposals/{name}"), ..*new };
    let sent = UnpushedCommit { checkout: new.checkout, parent: parent.unwrap_or(commit), commit };
    with_saved_copy(session, &name, &[sent], || {
        match push(session, remote, &proposal, None, commit) {
            // Running the same command twice within a second produces the same commit.
            Ok(_) | Err(client::Error::Stale { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    })?;
    let subcluster = new.checkout.subcluster.clone();
    let approvals = schedule::approvals(session, remote, (&subcluster, &name))?;
    let proposals = vec![CreatedProposal { subcluster, name, approvals }];
    Err(Error::Proposed { proposals, options: String::new() })
}

/// Whether commits must stay off `boot`, even if they need no approval.
pub fn must_propose(session: &Session) -> bool {
    session.proposes.get() || session.scheduled_at.get().is_some()
}

fn push(
    session: &Session,
    remote: &mut Remote,
    new: &NewCommit<'_>,
    parent: Option<Oid>,
    commit: Oid,
) -> Result<PushResult, client::Error> {
    let (name, repository) = (&new.checkout.subcluster, &new.checkout.repository);
    with_progress(session, |progress| {
        timed(format_args!("send {commit} to {name}"), || {
            remote.push(name, repository, new.branch, parent, commit, progress)
        })
    })
}

/// Shows the progress of a push, and then the server's messages.
fn with_progress<T>(
    session: &Session,
    push: impl FnOnce(&mut dyn FnMut(TransferProgress<'_>)) -> Result<T, client::Error>,
) -> Result<T, client::Error> {
    let (mut display, mut server_output) = (session.output.progress(), String::new());
    let progress = &mut |progress: TransferProgress<'_>| match progress {
        // It is repeated in the user's time zone.
        TransferProgress::Server(line) if line.starts_with(ecconfigd_api::SCHEDULED_NOTICE) => {}
        TransferProgress::Server(line) => server_output.extend([line, "\n"]),
        other => display.update(other),
    };
    let pushed = push(progress);
    drop(display);
    print_server_messages(session, &server_output, &pushed);
    pushed
}

/// Prints the new revision or commit, if any.
pub fn print_result(output: Output, checkout: &Checkout, pushed: Option<&PushedCommit>) {
    match pushed {
        None => output.info("Nothing to commit"),
        Some(PushedCommit { revision: Some(revision), .. }) => {
            print_revision(output, checkout, *revision);
        }
        Some(PushedCommit { commit, .. }) => print_commit(output, commit),
    }
}

pub fn print_revision(output: Output, checkout: &Checkout, revision: u64) {
    let of = if checkout.prefix.is_empty() { "" } else { " of global" };
    output.info(format_args!("Committed revision {revision}{of}."));
    record_revision(&checkout.subcluster, revision);
}

/// Prints a new commit that has no revision number.
pub fn print_commit(output: Output, commit: impl std::fmt::Display) {
    output.info(format_args!("Committed {commit:.12}."));
    json::changed(true);
    json::set("commit", commit.to_string());
}

/// Records a new revision for `--format json`.
pub fn record_revision(subcluster: &str, revision: u64) {
    json::changed(true);
    json::push("revisions", serde_json::json!({ "subcluster": subcluster, "revision": revision }));
    let is_global = subcluster == ecconfigd_worktree::GLOBAL;
    json::set(if is_global { "global_revision" } else { "revision" }, revision);
}

/// Fetches the branch's latest commit. Returns `None` if the branch does not exist yet.
fn fetch_branch(
    session: &Session,
    remote: &mut Remote,
    new: &NewCommit<'_>,
) -> Result<Option<Oid>, Error> {
    let heads = request_heads(remote, &[&new.checkout.subcluster])?;
    let head = heads.first();
    let newest = match new.branch {
        RUNNING => head.and_then(|head| head.running),
        _ => head.and_then(|head| head.commit),
    }
    .map(Oid::from);
    if let Some(newest) = newest {
        fetch_commit(session.agent(), remote, new.checkout, newest)?;
    }
    Ok(newest)
}

/// Writes a commit with these files to the working copy's repository.
///
/// # Errors
/// [`Error::Worktree`] if it cannot be written, [`Error::Refused`] if it cannot be signed.
pub fn create_commit(
    session: &Session,
    new: &NewCommit<'_>,
    parent: Option<Oid>,
    files: &TreeFiles,
) -> Result<Oid, Error> {
    let repository = &new.checkout.repository;
    let tree = repository.find_tree(write_tree(repository, files)?)?;
    let parent = parent.map(|id| repository.find_commit(id)).transpose()?;
    let author = signature(session.author())?;
    let parents: Vec<_> = parent.iter().collect();
    let Some(signer) = &mut *session.signer.borrow_mut() else {
        return Ok(repository.commit(None, &author, &author, new.message, &tree, &parents)?);
    };
    let commit = repository.commit_create_buffer(&author, &author, new.message, &tree, &parents)?;
    let commit = String::from_utf8_lossy(&commit);
    Ok(repository.commit_signed(&commit, &signer.sign(&commit)?, None)?)
}

/// The author with this machine's host name and the current time.
fn signature(author: &str) -> Result<Signature<'static>, Error> {
    let host = nix::unistd::gethostname().unwrap_or_else(|_| "localhost".into());
    Ok(Signature::now(author, &format!("{author}@{}", host.to_string_lossy()))?)
}
