//! Asks the server which revisions this node is to run, with its report in the same request, and fetches them.

use std::time::Duration;

use ecconfigd_base::time::timed;
use ecconfigd_client as client;
use ecconfigd_client::{
    HeadsAnswer, HeadsQuery, Remote, ServerRefusalKind, SubclusterHead, TransferProgress,
};
use ecconfigd_momentum::Address;
use ecconfigd_worktree::{Checkout, WorkingCopy};
use git2::Oid;

use super::report::{is_of_node, known_name, status_parameters};
use super::revert::{RolloutCourse, RolloutPosition};
use super::state::{AgentState, checked_out};
use crate::Error;
use crate::session::Session;

/// Asks for the newest revisions of the working copy's subclusters. The server waits with its
/// answer up to `wait` for one that is newer than the answer with this ETag.
pub fn poll_heads(
    session: &Session,
    remote: &mut Remote,
    working_copy: &WorkingCopy,
    etag: Option<&str>,
    wait: Duration,
) -> Result<HeadsAnswer, Error> {
    let names = working_copy.subclusters();
    let mut node_status = status_parameters(session, working_copy)?;
    if let Some(node) = name_in_waves(session, working_copy)? {
        let separator = if node_status.is_empty() { "" } else { "&" };
        node_status.push_str(&format!("{separator}rollouts={node}"));
    }
    let query = HeadsQuery { names: &names, etag, wait, node_status: &node_status };
    timed(format_args!("ask for {}", names.join(" and ")), || Ok(remote.poll_heads(&query)?))
}

/// The name of the node whose turn counts for this working copy. None if it takes the newest revision.
pub fn name_in_waves(
    session: &Session,
    working_copy: &WorkingCopy,
) -> Result<Option<String>, Error> {
    match !session.skips_waves.get() && is_of_node(session, working_copy)? {
        true => known_name(session),
        false => Ok(None),
    }
}

/// Asks for the newest revisions of the working copy's subclusters, and gets them at once.
pub fn newest_heads(
    session: &Session,
    remote: &mut Remote,
    working_copy: &WorkingCopy,
) -> Result<Vec<SubclusterHead>, Error> {
    match poll_heads(session, remote, working_copy, None, Duration::ZERO)? {
        HeadsAnswer::Heads { heads, .. } => Ok(heads),
        HeadsAnswer::Unchanged { .. } => Err(Error::refused(
            format!(
                "{} says that nothing is newer than what it was not told: it is no ecconfigd",
                remote.address()
            ),
            [],
        )),
    }
}

/// Asks for the newest revisions of these subclusters, without telling the server about this node.
pub fn request_heads(
    remote: &mut Remote,
    names: &[&str],
) -> Result<Vec<SubclusterHead>, client::Error> {
    timed(format_args!("ask for {}", names.join(" and ")), || remote.subclusters(names))
}

/// The newest revisions at the server, for the subclusters of a working copy.
pub struct ServerRevisions {
    /// As the server reports them.
    pub heads: Vec<SubclusterHead>,
    /// Their commits, one for each checkout of the working copy.
    pub commits: Vec<Oid>,
    /// Whether the node has a revision that it is to leave, because others have failed with it.
    pub is_withdrawn: bool,
    /// How often each of these revisions has begun to go out again.
    pub attempts: Vec<u32>,
}

impl ServerRevisions {
    /// Finds the commits in `heads`, which `server` has reported. Fails if a subcluster of the working copy
    /// has none, or cannot be read at the server.
    pub fn new(
        working_copy: &WorkingCopy,
        server: &Address,
        heads: Vec<SubclusterHead>,
    ) -> Result<Self, Error> {
        let commit_of = |name: &String| {
            let head = heads.iter().find(|head| head.name == *name);
            if let Some(why) = head.and_then(|head| head.error.as_ref()) {
                return Err(ServerRefusalKind::Other.failure_of(server, why));
            }
            head.and_then(|head| head.commit).map(Oid::from).ok_or_else(|| {
                client::Error::NotFound(
                    ServerRefusalKind::NoRevision { subcluster: name.clone() }.by(server, ""),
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
            match position.course() {
                RolloutCourse::Follow => {}
                RolloutCourse::Stay => *commit = present,
                RolloutCourse::Revert => is_withdrawn = true,
            }
        }
        Ok(Self { heads, commits, is_withdrawn, attempts })
    }

    /// Whether the revisions are those that are meant for this node, as they go out in waves.
    pub fn are_in_waves(&self) -> bool {
        self.heads.iter().any(|head| head.in_waves)
    }

    /// Whether other nodes wait for what this one makes of them.
    pub fn are_watched(&self) -> bool {
        self.heads.iter().any(|head| head.watched)
    }
}

/// Whether the node has a newer revision than the one that is meant for it, such as one that was committed here.
fn is_ahead(checkout: &Checkout, head: &SubclusterHead, present: Oid) -> bool {
    let is_newer = |meant| checkout.repository.graph_descendant_of(present, meant);
    head.commit.is_some_and(|meant| is_newer(meant.into()).unwrap_or(false))
}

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
            if !may_go_back {
                return Err(Error::Older { server: server.clone(), subcluster: name.clone() });
            }
            warnings.push(format!(
                "{server} has an older revision of {name} than this node, or another history: the node goes back to that"
            ));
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
