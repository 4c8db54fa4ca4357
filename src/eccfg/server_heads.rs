//! Asks the server for its newest revisions, and tells it with the same request which revision this
//! node has.

use std::time::Duration;

use ecconfigd_momentum::Address;
use git2::Oid;

use super::logging::timed;
use super::node_status::{is_of_node, known_name, status_parameters};
use super::noted_commits::is_noted;
use super::remote::{HeadsAnswer, HeadsQuery, Remote, SubclusterHead};
use super::session::Session;
use super::working_copy::{Checkout, WorkingCopy};
use super::{Error, remote};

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
        HeadsAnswer::Unchanged { .. } => Err(Error::Refused(format!(
            "{} says that nothing is newer than what it was not told: it is no ecconfigd",
            remote.address()
        ))),
    }
}

/// Asks for the newest revisions of these subclusters, without telling the server about this node.
pub fn request_heads(
    remote: &mut Remote,
    names: &[&str],
) -> Result<Vec<SubclusterHead>, remote::Error> {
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
    /// See [`ServerRevisions::attempts`].
    attempts: Vec<u32>,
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
                return Err(remote::Error::Connection(format!("{server}: {why}")));
            }
            head.and_then(|head| head.commit).ok_or_else(|| {
                let text = format!("the subcluster {name} has no revision yet at {server}");
                remote::Error::NotFound(text)
            })
        };
        let checkouts = working_copy.checkouts.iter();
        let commits = checkouts.map(|checkout| commit_of(&checkout.subcluster));
        let mut commits: Vec<Oid> = commits.collect::<Result<_, _>>()?;
        let present = working_copy.heads()?;
        let (mut is_withdrawn, mut attempts) = (false, Vec::new());
        // What a person has fetched to correct it is not taken away meanwhile.
        let is_kept = is_noted(working_copy, &working_copy.paths.fetched_early())?;
        for ((checkout, commit), present) in
            working_copy.checkouts.iter().zip(&mut commits).zip(present)
        {
            let head = heads.iter().find(|head| head.name == checkout.subcluster);
            attempts.push(head.map_or(0, |head| head.attempt));
            let (Some(head), Some(present)) = (head, present) else { continue };
            let leaves = !is_kept && head.withdrawn.contains(&present);
            is_withdrawn |= leaves;
            if head.in_waves && !leaves && is_ahead(checkout, head, present) {
                *commit = present;
            }
        }
        Ok(Self { heads, commits, is_withdrawn, attempts })
    }

    /// How often each of these revisions has begun to go out again.
    pub fn attempts(&self) -> Vec<u32> {
        self.attempts.clone()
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
    head.commit.is_some_and(|meant| is_newer(meant).unwrap_or(false))
}
