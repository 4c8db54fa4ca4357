//! Polls the server for this node's revisions, sending the node's report in the same request, and fetches them.

use std::time::Duration;

use ecconfigd_base::time::timed;
use ecconfigd_client as client;
use ecconfigd_client::{
    HeadsQuery, HeadsResponse, Remote, ServerRejectionKind, SubclusterHead, TransferProgress,
};
use ecconfigd_momentum::Address;
use ecconfigd_worktree::{Checkout, WorkingCopy};
use git2::Oid;

use super::report::{is_node_working_copy, known_name, status_parameters};
use super::revert::{RolloutDecision, RolloutPosition};
use super::state::{AgentState, checked_out};
use crate::Error;
use crate::session::Session;

/// Requests the newest revisions of the working copy's subclusters. The server holds the request for up to `wait`
/// while its response would still match `etag`.
pub fn poll_heads(
    session: &Session,
    remote: &mut Remote,
    working_copy: &WorkingCopy,
    etag: Option<&str>,
    wait: Duration,
) -> Result<HeadsResponse, Error> {
    let names = working_copy.subclusters();
    let mut node_status = status_parameters(session, working_copy)?;
    if let Some(node) = rollout_node_name(session, working_copy)? {
        let separator = if node_status.is_empty() { "" } else { "&" };
        node_status.push_str(&format!("{separator}rollouts={node}"));
    }
    let query = HeadsQuery { names: &names, etag, wait, node_status: &node_status };
    timed(format_args!("poll {}", names.join(" and ")), || Ok(remote.poll_heads(&query)?))
}

/// The node name that determines this working copy's wave. `None` if it always gets the newest revision.
pub fn rollout_node_name(
    session: &Session,
    working_copy: &WorkingCopy,
) -> Result<Option<String>, Error> {
    match !session.skips_waves.get() && is_node_working_copy(session, working_copy)? {
        true => known_name(session),
        false => Ok(None),
    }
}

/// Like [`poll_heads`], but without waiting.
pub fn newest_heads(
    session: &Session,
    remote: &mut Remote,
    working_copy: &WorkingCopy,
) -> Result<Vec<SubclusterHead>, Error> {
    match poll_heads(session, remote, working_copy, None, Duration::ZERO)? {
        HeadsResponse::Heads { heads, .. } => Ok(heads),
        HeadsResponse::Unchanged { .. } => Err(Error::refused(
            format!(
                "unexpected response from {}: \"not modified\" instead of the latest revision\n\
                 note: the server does not appear to be an ecconfigd",
                remote.address()
            ),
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

/// The server's revisions for the subclusters of a working copy.
pub struct ServerRevisions {
    /// The heads as reported by the server.
    pub heads: Vec<SubclusterHead>,
    /// The target commit for each checkout.
    pub commits: Vec<Oid>,
    /// Whether the node must revert its revision because the rollout has stopped.
    pub is_withdrawn: bool,
    /// The number of times each revision's rollout has been retried.
    pub attempts: Vec<u32>,
}

impl ServerRevisions {
    /// Fails if `server` reports no revision, or an error, for a subcluster of the working copy.
    pub fn new(
        working_copy: &WorkingCopy,
        server: &Address,
        heads: Vec<SubclusterHead>,
    ) -> Result<Self, Error> {
        let commit_of = |name: &String| {
            let head = heads.iter().find(|head| head.name == *name);
            if let Some(reason) = head.and_then(|head| head.error.as_ref()) {
                return Err(ServerRejectionKind::Other.server_error(server, reason));
            }
            head.and_then(|head| head.commit).map(Oid::from).ok_or_else(|| {
                client::Error::NotFound(
                    ServerRejectionKind::NoRevision { subcluster: name.clone() }
                        .rejection(server, ""),
                )
            })
        };
        let checkouts = working_copy.checkouts.iter();
        let commits = checkouts.map(|checkout| commit_of(&checkout.subcluster));
        let mut commits: Vec<Oid> = commits.collect::<Result<_, _>>()?;
        let present = working_copy.heads()?;
        let (mut is_withdrawn, mut attempts) = (false, Vec::new());
        let was_fetched_early =
            AgentState::load(&working_copy.paths.state).fetched_early == checked_out(working_copy)?;
        for ((checkout, commit), present) in
            working_copy.checkouts.iter().zip(&mut commits).zip(present)
        {
            let head = heads.iter().find(|head| head.name == checkout.subcluster);
            attempts.push(head.map_or(0, |head| head.attempt));
            let (Some(head), Some(present)) = (head, present) else { continue };
            let position = RolloutPosition {
                is_withdrawn: head.withdrawn.contains(&present.into()),
                was_fetched_early,
                is_ahead_of_wave: head.in_waves && is_ahead(checkout, head, present),
            };
            match position.decide() {
                RolloutDecision::Follow => {}
                RolloutDecision::Stay => *commit = present,
                RolloutDecision::Revert => is_withdrawn = true,
            }
        }
        Ok(Self { heads, commits, is_withdrawn, attempts })
    }

    /// Whether any of the revisions was assigned by a rollout or a hold.
    pub fn are_in_waves(&self) -> bool {
        self.heads.iter().any(|head| head.in_waves)
    }

    /// Whether a rollout is waiting for this node's result.
    pub fn are_watched(&self) -> bool {
        self.heads.iter().any(|head| head.watched)
    }
}

/// Whether the node has a newer revision than its assigned one, for example after a local commit.
fn is_ahead(checkout: &Checkout, head: &SubclusterHead, present: Oid) -> bool {
    let is_newer = |assigned| checkout.repository.graph_descendant_of(present, assigned);
    head.commit.is_some_and(|assigned| is_newer(assigned.into()).unwrap_or(false))
}

/// Fetches a commit and its history, unless it is already present.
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

/// Fetches one commit for each checkout. Returns a warning for each that is older than the node's revision.
///
/// # Errors
/// [`Error::Older`] for an older revision, unless `accepts_older` is set.
pub fn fetch_upstream(
    session: &Session,
    remote: &mut Remote,
    working_copy: &WorkingCopy,
    commits: &[Oid],
    accepts_older: bool,
) -> Result<Vec<String>, Error> {
    let mut warnings = Vec::new();
    for (checkout, &commit) in working_copy.checkouts.iter().zip(commits) {
        fetch_commit(session, remote, checkout, commit)?;
        if !working_copy.is_fast_forward(checkout, commit)? {
            let (server, name) = (remote.address(), &checkout.subcluster);
            if !accepts_older {
                return Err(Error::Older { server: server.clone(), subcluster: name.clone() });
            }
            warnings.push(format!(
                "switching to an older or unrelated revision of {name} from {server}"
            ));
        }
        // The move may still fail, and the commit belongs to the other subcluster.
        if !working_copy.is_moving() {
            checkout.set_upstream(commit)?;
        }
    }
    Ok(warnings)
}

/// Fetches the newest revisions and returns one commit for each checkout.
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
