//! Fetches revisions from the server into the repositories of the working copy.

use git2::Oid;

use super::Error;
use super::logging::timed;
use super::remote::{Remote, TransferProgress};
use super::server_heads::{ServerRevisions, request_heads};
use super::session::Session;
use super::working_copy::{Checkout, WorkingCopy};

/// Fetches a commit and everything that it needs, unless it is there already.
pub fn fetch_commit(
    session: &Session,
    remote: &mut Remote,
    checkout: &Checkout,
    commit: Oid,
) -> Result<(), Error> {
    if checkout.repository.find_commit(commit).is_ok() {
        return Ok(());
    }
    let have: Vec<Oid> = checkout.upstream().into_iter().collect();
    let mut display = session.output.progress();
    let progress = &mut |progress: TransferProgress<'_>| display.update(progress);
    let name = &checkout.subcluster;
    timed(format_args!("fetch {name}"), || {
        Ok(remote.fetch(name, &checkout.repository, commit, &have, progress)?)
    })
}

/// Fetches the newest revisions of the server: one commit for each checkout. Returns a warning for each that goes back.
///
/// # Errors
/// [`Error::Older`] if the node would go back, unless `may_go_back` is set.
pub fn fetch_upstream(
    session: &Session,
    remote: &mut Remote,
    working_copy: &WorkingCopy,
    commits: &[Oid],
    may_go_back: bool,
) -> Result<Vec<String>, Error> {
    let mut warnings = Vec::new();
    for (checkout, &commit) in working_copy.checkouts.iter().zip(commits) {
        fetch_commit(session, remote, checkout, commit)?;
        if !working_copy.is_progress(checkout, commit)? {
            let (server, name) = (remote.address(), &checkout.subcluster);
            let what = format!(
                "{server} has an older revision of {name} than this node, or another history"
            );
            if !may_go_back {
                return Err(Error::Older(format!(
                    "{what}: the node keeps what it has; if going back is meant, as after a backup was \
                     restored, use eccfg pull --allow-older"
                )));
            }
            warnings.push(format!("{what}: the node goes back to that"));
        }
        // The newest commit of another subcluster says nothing about this one, if the node stays.
        if !working_copy.is_moving() {
            checkout.set_upstream(commit)?;
        }
    }
    Ok(warnings)
}

/// Asks for the newest revisions, fetches them, and returns their commits, one for each checkout.
///
/// # Errors
/// [`Error::Older`] if the server has older revisions than the node.
pub fn fetch_newest(
    session: &Session,
    remote: &mut Remote,
    working_copy: &WorkingCopy,
) -> Result<Vec<Oid>, Error> {
    let heads = request_heads(remote, &working_copy.subclusters())?;
    let commits = ServerRevisions::new(working_copy, remote.address(), heads)?.commits;
    fetch_upstream(session, remote, working_copy, &commits, false)?;
    Ok(commits)
}
