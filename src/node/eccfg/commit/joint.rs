//! Commits to a subcluster and to `global` atomically, so that no node gets half of the change.

use ecconfigd_agent::fetch_commit;
use ecconfigd_base::time::timed;
use ecconfigd_client as client;
use ecconfigd_client::{BootUpdate, ConnectionError, PushResult, Remote};
use ecconfigd_worktree::Checkout;
use git2::Oid;

use super::push::{UnpushedCommit, revision_number, with_progress};
use crate::Error;
use crate::commit::next_step::ServerMessages;
use crate::session::Session;

pub(super) fn boot_update(half: UnpushedCommit<'_>) -> BootUpdate<'_> {
    let Checkout { subcluster, repository, .. } = half.checkout;
    BootUpdate {
        subcluster,
        repository,
        old: half.parent.unwrap_or(Oid::ZERO_SHA1),
        new: half.commit,
    }
}

/// Pushes a commit to a subcluster and one to `global`, in that order. The server applies both or neither. If
/// the response is lost, this finds out which.
///
/// # Errors
/// [`client::Error::Stale`] if a branch is no longer at its commit's parent, [`client::Error::NeedsApproval`], or
/// another error from the server.
pub fn push_both(
    session: &Session,
    remote: &mut Remote,
    commits: [UnpushedCommit<'_>; 2],
    messages: &mut ServerMessages,
) -> Result<[PushResult; 2], client::Error> {
    let updates = commits.map(boot_update);
    let [own, global] = updates.map(|update| update.subcluster);
    let mut send = |remote: &mut Remote| {
        with_progress(session, messages, |progress| {
            timed(format_args!("send to {own} and {global}"), || {
                remote.push_joint(updates, progress)
            })
        })
    };
    let unknown = match send(remote) {
        Err(error) if is_outcome_unknown(&error) => error,
        result => return result,
    };
    match find_committed(session, remote, commits) {
        Ok(Some(results)) => return Ok(results),
        Ok(None) => {}
        Err(_) => return Err(unknown),
    }
    // The first request may still be running. Both expect the same parents, so at most one of them is applied.
    let second_error = match send(remote) {
        Ok(results) => return Ok(results),
        Err(error) => error,
    };
    match find_committed(session, remote, commits) {
        Ok(Some(results)) => Ok(results),
        // Another commit has moved a branch, so the first request can no longer be applied.
        Ok(None) if matches!(second_error, client::Error::Stale { .. }) => Err(second_error),
        _ => Err(unknown),
    }
}

fn is_outcome_unknown(error: &client::Error) -> bool {
    matches!(error, client::Error::Connection(reason) if matches!(**reason, ConnectionError::OutcomeUnknown(_)))
}

/// The results of a joint push, if the server's histories contain both commits. Others may have committed since.
fn find_committed(
    session: &Session,
    remote: &mut Remote,
    commits: [UnpushedCommit<'_>; 2],
) -> Result<Option<[PushResult; 2]>, Error> {
    let names = commits.map(|half| half.checkout.subcluster.as_str());
    let heads = remote.confirmed_subclusters(&names)?;
    let mut results = Vec::new();
    for UnpushedCommit { checkout, commit, .. } in commits {
        let head = heads.iter().find(|head| head.name == checkout.subcluster);
        let Some(newest) = head.and_then(|head| head.commit).map(Oid::from) else { continue };
        fetch_commit(session.agent(), remote, checkout, newest)?;
        let revision = revision_number(checkout, newest, commit)?;
        if revision.is_some() {
            results.push(PushResult { revision });
        }
    }
    Ok(results.try_into().ok())
}
