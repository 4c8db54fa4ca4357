//! Polls the server for this node's revisions, sending the node's report in the same request, and fetches them.

use std::time::Duration;

use ecconfigd_api::{NumberedCommit, Release};
use ecconfigd_base::message::Message;
use ecconfigd_base::time::timed;
use ecconfigd_client as client;
use ecconfigd_client::{
    HeadsQuery, HeadsResponse, Remote, ServerRejectionKind, SubclusterHead, WaveEntry,
};
use ecconfigd_momentum::Address;
use ecconfigd_worktree::{Checkout, WorkingCopy};
use git2::Oid;

use super::assignment::commits_of;
use super::report::{node_report, own_name};
use crate::{Context, Error};

/// Sends the node's report and requests its assignment. The server holds the request for up to `wait` while its
/// response would still match `etag`.
pub fn poll_heads(
    context: Context<'_>,
    remote: &mut Remote,
    working_copy: &WorkingCopy,
    etag: Option<&str>,
    wait: Duration,
    entry: WaveEntry,
) -> Result<HeadsResponse, Error> {
    let names = working_copy.subclusters();
    let node = own_name(context, working_copy)?;
    let report = match &node {
        Some(node) => node_report(context, working_copy, node)?,
        None => None,
    };
    let query = HeadsQuery {
        names: &names,
        etag,
        wait,
        report: report.as_ref(),
        node: node.as_deref(),
        entry,
    };
    timed(format_args!("poll {}", names.join(" and ")), || Ok(remote.poll_heads(&query)?))
}

/// Requests the node's assignment from a server that must first confirm with a majority that it is up to date.
pub fn confirmed_heads(
    context: Context<'_>,
    remote: &mut Remote,
    working_copy: &WorkingCopy,
    entry: WaveEntry,
) -> Result<Vec<SubclusterHead>, Error> {
    let names = working_copy.subclusters();
    Ok(match own_name(context, working_copy)? {
        Some(node) => remote.confirmed_assignment(&names, &node, entry)?,
        None => remote.confirmed_subclusters(&names)?,
    })
}

/// Like [`poll_heads`], but without waiting.
pub fn newest_heads(
    context: Context<'_>,
    remote: &mut Remote,
    working_copy: &WorkingCopy,
    entry: WaveEntry,
) -> Result<Vec<SubclusterHead>, Error> {
    match poll_heads(context, remote, working_copy, None, Duration::ZERO, entry)? {
        HeadsResponse::Heads { heads, .. } => Ok(heads),
        HeadsResponse::Unchanged { .. } => Err(Error::refused(
            Message::new(format!(
                "unexpected response from {}: \"not modified\" instead of the latest revision",
                remote.address()
            ))
            .note("the server does not appear to be an ecconfigd"),
            [],
        )),
    }
}

/// Requests the newest revisions of these subclusters without sending the node's report.
pub fn request_heads(
    remote: &mut Remote,
    names: &[&str],
) -> Result<Vec<SubclusterHead>, client::Error> {
    timed(format_args!("poll {}", names.join(" and ")), || remote.subclusters(names))
}

/// The release that the heads of a response describe.
///
/// # Errors
/// If `server` reports no revision, or an error, for a subcluster of the working copy.
pub fn head_release(
    working_copy: &WorkingCopy,
    server: &Address,
    heads: &[SubclusterHead],
) -> Result<Release, Error> {
    let commit_of = |checkout: &Checkout| {
        let head = heads.iter().find(|head| head.name == checkout.subcluster);
        if let Some(reason) = head.and_then(|head| head.error.as_ref()) {
            return Err(ServerRejectionKind::Other.server_error(server, reason));
        }
        let numbered = |head: &SubclusterHead| {
            Some(NumberedCommit { commit: head.commit?, revision: head.revision.unwrap_or(0) })
        };
        head.and_then(numbered).ok_or_else(|| {
            let kind = ServerRejectionKind::NoRevision { subcluster: checkout.subcluster.clone() };
            client::Error::NotFound(kind.rejection(server, ""))
        })
    };
    let own = commit_of(working_copy.own_checkout())?;
    // A working copy of `global` itself has no second checkout.
    let global = match working_copy.checkouts.get(1) {
        Some(global) => commit_of(global)?,
        None => own,
    };
    Ok(Release { own, global })
}

/// Fetches a commit and its history, unless it is already present.
pub fn fetch_commit(
    context: Context<'_>,
    remote: &mut Remote,
    checkout: &Checkout,
    commit: Oid,
) -> Result<(), Error> {
    context.host.authorize_checkout(checkout)?;
    if checkout.repository.find_commit(commit).is_ok() {
        return Ok(());
    }
    let have: Vec<Oid> = checkout.upstream().into_iter().collect();
    let progress = &mut *context.host.show_transfer();
    let name = &checkout.subcluster;
    timed(format_args!("fetch {name}"), || {
        Ok(remote.fetch(name, &checkout.repository, commit, &have, progress)?)
    })
}

/// Fetches one commit for each checkout, and records them as the server's.
///
/// # Errors
/// [`Error::Older`] if a commit is older than the node's revision.
pub fn fetch_upstream(
    context: Context<'_>,
    remote: &mut Remote,
    working_copy: &WorkingCopy,
    commits: &[Oid],
) -> Result<(), Error> {
    for (checkout, &commit) in working_copy.checkouts.iter().zip(commits) {
        fetch_commit(context, remote, checkout, commit)?;
        if !working_copy.is_fast_forward(checkout, commit)? {
            let server = remote.address().clone();
            let subcluster = checkout.subcluster.clone();
            return Err(Error::Older { server, subcluster });
        }
        checkout.set_upstream(commit)?;
    }
    Ok(())
}

/// Fetches the newest revisions and returns one commit for each checkout.
///
/// # Errors
/// [`Error::Older`] if the server has older revisions than the node.
pub fn fetch_newest(
    context: Context<'_>,
    remote: &mut Remote,
    working_copy: &WorkingCopy,
) -> Result<Vec<Oid>, Error> {
    let heads = request_heads(remote, &working_copy.subclusters())?;
    let commits =
        commits_of(working_copy, head_release(working_copy, remote.address(), &heads)?.id());
    fetch_upstream(context, remote, working_copy, &commits)?;
    Ok(commits)
}
